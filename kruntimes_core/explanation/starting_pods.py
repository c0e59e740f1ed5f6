"""The Pods that are starting already, which nobody should be advised to add again.

A Pod of a rollout is one of them. It replaces another Pod, but it starts idle, and so takes waiting Runs too.
"""

from dataclasses import replace

from kruntimes_core.explanation.backlog import Backlog
from kruntimes_core.explanation.changes import AddPod, Situation, after_warm_up
from kruntimes_core.explanation.node_loads import joining_its_node
from kruntimes_core.explanation.replay import QueueTooLongError, Replay, Replays
from kruntimes_core.explanation.survey import in_time
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.model.pod import has_broken_down, is_leaving
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.steps import Steps

_LONGEST_START_SECONDS = 600
"""A Pod that is not ready at this age counts as broken. The alert NoPodReady fires soon afterwards."""


def starting_pods(snapshot: Snapshot) -> list[str]:
    """Return the sorted names of the young, idle Pods that only have to become ready for the first time."""
    return sorted(
        pod.name
        for pod in snapshot.pods.values()
        if not (pod.available or has_broken_down(pod) or is_leaving(pod) or pod.drained or pod.usage)
        and pod.created is not None
        and (snapshot.now - pod.created).total_seconds() < _LONGEST_START_SECONDS
    )


def after_start(snapshot: Snapshot, new: AddPod) -> Snapshot:
    """Return the snapshot as it is by the time that `new` takes Runs: the starting Pods are ready and warm.

    A Pod that has no Node yet gets that of `new`.
    """
    node = snapshot.pods[new.like].node if new.like else None
    pods = snapshot.pods.detached()
    for name in starting_pods(snapshot):
        pod = pods[name]
        ready = replace(pod, unavailable=None, node=pod.node or node)
        pods = pods.replacing(name, joining_its_node(ready, pods))
    return after_warm_up(replace(snapshot, pods=pods), new)


def still_to_add(
    replays: Replays, situation: Situation, backlog: Backlog, new: AddPod, again: bool
) -> Steps[int]:
    """Return how many of the Pods of `new` the Run needs besides the starting Pods.

    This takes a replay, because a starting Pod may have another size, or be on a Node that a filter rejects.
    If the replay fails, each starting Pod counts as one of the new Pods.

    again: see `Backlog.including`.
    """
    snapshot = situation.snapshot
    replay = Replay.of(replays, replace(situation, snapshot=after_start(snapshot, new)), backlog, again)
    model = new.pod_for(snapshot)
    estimate = max(new.count - len(starting_pods(snapshot)), 0)
    added = 0
    try:
        yield from replay.settle()
        while replay.own_pod is None and added < new.count:
            yield from replay.start(model)
            added += 1
    except QueueTooLongError:
        return estimate
    except PluginError as error:
        in_time(error)
        return estimate
    return added
