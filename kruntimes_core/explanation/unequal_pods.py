"""Finds out whether it matters to a Run what a new Pod of its Runtime is like.

Whoever scales a Runtime chooses neither the Node nor the labels of the new Pod, so it may be like any of the
present Pods. More replicas are therefore sure to help only if the filters accept a copy of each of them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from kruntimes_core.explanation.changes import AddPod, Situation
from kruntimes_core.explanation.survey import Surveyor, in_time
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import PreFilterState
from kruntimes_core.model.pausing import Pausing
from kruntimes_core.model.pod import RuntimePod, Unavailability, typical_pods
from kruntimes_core.model.snapshot import Pods


class UnequalPods(NamedTuple):
    """A plugin accepts a new Pod that is like `accepted`, and rejects one that is like `rejected`."""

    plugin: str
    accepted: RuntimePod
    rejected: RuntimePod


def unequal_pods(surveyor: Surveyor, situation: Situation, like: str) -> Pausing[UnequalPods | None]:
    """Return the first Pod whose copy a filter rejects although it accepts a copy of `like`, or else None."""
    try:
        state = surveyor.prefilter(situation)
    except PluginError as error:  # Such a Run gets no Pod, whatever the Pod is like.
        in_time(error)
        return None
    if not isinstance(state, PreFilterState):
        return None
    snapshot = situation.snapshot
    model = snapshot.pods[like]
    rejecting_model = surveyor.rejecting_filters(situation, state, AddPod(like).pod_for(snapshot))
    for pod in _other_examples(snapshot.pods, model):
        copy = AddPod(pod.name).pod_for(snapshot)
        for plugin in surveyor.rejecting_filters(situation, state, copy):
            if plugin not in rejecting_model:
                return UnequalPods(plugin, model, pod)
        yield
    return None


def _other_examples(pods: Pods, model: RuntimePod) -> Iterator[RuntimePod]:
    """Yield the other Pods that show what a new Pod can be like, in the order of their names."""
    # A Pod that is drained or being deleted may come from an older template.
    typical = typical_pods(pods.values())
    for pod in sorted(typical, key=lambda pod: pod.name):
        awaits_node = pod.node is None and model.node is not None
        if pod.name != model.name and pod.unavailable is not Unavailability.TERMINATING and not awaits_node:
            yield pod
