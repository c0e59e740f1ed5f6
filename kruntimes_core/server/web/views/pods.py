"""The view Pods: the state and the load of each Runtime Pod."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import ClassVar

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.cache.pods import CachedPod
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.explanation.paused_pods import ABOUT_REPLACING, replace_command
from kruntimes_core.model.pod import RuntimePod, failures_of, is_paused
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.server.web.views.view import FIELDS_WITH_POD, Rows, Values, View, qualified, searchable

_RunsByPod = dict[tuple[str, str], list[str]]
"""Names of Runs, by the namespace and the name of their Pod."""
_URGENCY: Mapping[str, float] = {"unavailable": 3, "paused": 2, "drained": 1}


class PodsView(View):
    """The Runtime Pods as the cache has them, assumed Runs included."""

    name = "pods"
    path = "/ui/pods"
    title = "Pods"
    fields: ClassVar = FIELDS_WITH_POD
    choices: ClassVar = {
        "state": ("unavailable", "paused", "full", "busy", "idle", "drained"),
        "sort": ("load",),
    }

    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the Pods and their allocations from the cache."""
        cache = self._scheduler.engine.cache
        return partial(self._values, cache.runtimes(), cache.pods.lookup(now), cache.all_allocations())

    def _values(
        self,
        runtimes: Mapping[tuple[str, str], Pods],
        cached: Callable[[str, str], CachedPod],
        allocations: Sequence[Allocation],
    ) -> Values:
        pods = [pod for key in sorted(runtimes) if self._in_scope(*key) for pod in _by_name(runtimes[key])]
        if self.filters["pod"]:
            pods = [pod for pod in pods if pod.name == self.filters["pod"]]
        search = searchable(self.filters["search"])
        found = _found_pods(pods, allocations, search) if search else pods
        # These lists have plain values, as an object for each of 5,000 Pods would set off the garbage
        # collector.
        loads = _loads(found)
        states = list(map(_state, found, loads, strict=True))
        by_state = _indexes_by_state(found, states)
        wanted = by_state.get(self.filters["state"], []) if self.filters["state"] else range(len(found))
        counts = Counter({state: len(indexes) for state, indexes in by_state.items()})
        urgency = loads if self.filters["sort"] else [_URGENCY.get(state, 0) for state in states]
        rows = Rows(sorted(wanted, key=urgency.__getitem__, reverse=True), self.page)
        page = [(found[index], states[index]) for index in rows.shown]
        runs = _runs_by_pod([pod for pod, _ in page], allocations)
        shown = [
            _pod_row(pod, state, cached(pod.namespace, pod.name), _found_first(pod, runs, search))
            for pod, state in page
        ]
        return {"counts": counts, "rows": rows, "pods": shown, "about_replacing": ABOUT_REPLACING}


def _runs_by_pod(pods: Iterable[RuntimePod], allocations: Iterable[Allocation]) -> _RunsByPod:
    """Return the names of the Runs on each of these Pods that has any."""
    by_key = {(pod.namespace, pod.name): pod for pod in pods}
    runs: _RunsByPod = {}
    for allocation in allocations:
        key = (allocation.namespace, allocation.pod_name)
        if key in by_key and allocation.is_on(by_key[key]):
            runs.setdefault(key, []).append(allocation.run_name)
    return runs


def _found_pods(pods: list[RuntimePod], allocations: Iterable[Allocation], search: str) -> list[RuntimePod]:
    """Return the Pods that have the search in their text, or in the name of one of their Runs."""
    matches = [one for one in allocations if search in f"{one.namespace}/{one.run_name}".lower()]
    runs = _runs_by_pod(pods, matches) if matches else {}
    return [pod for pod in pods if search in _text_of_pod(pod).lower() or (pod.namespace, pod.name) in runs]


def _text_of_pod(pod: RuntimePod) -> str:
    namespace = pod.namespace
    return f"{namespace}/{pod.runtime}\n{namespace}/{pod.name}\n{pod.node or ''}\n{pod.unavailable or ''}"


def _found_first(pod: RuntimePod, runs: _RunsByPod, search: str) -> list[str]:
    """List a Pod's Runs by name, but begin with the one that the search names, and then those it finds."""

    def rank(name: str) -> tuple[bool, bool, str]:
        whole = searchable(*qualified(pod.namespace, name))
        return search not in (name, whole), search not in whole, name

    return sorted(runs.get((pod.namespace, pod.name), ()), key=rank)


def _pod_row(pod: RuntimePod, state: str, cached: CachedPod, run_names: list[str]) -> Values:
    return {
        "pod": pod,
        "state": state,
        "drained": pod.drained,
        "failures": failures_of(pod),
        "replace": replace_command(pod.namespace, pod.name) if is_paused(pod) else None,
        "ended": cached.observation.ended,
        "heartbeat": max(cached.heartbeat_age, 0) / SECOND if cached.observation.probed_at else None,
        "runs": pod.targets.total(),
        "run_names": run_names,
        "resources": _resources(pod),
    }


def _loads(pods: Iterable[RuntimePod]) -> list[float]:
    """Compute the load of each Pod, which is the used share of its fullest resource.

    Requests are whole numbers, so a Pod that uses 8 of 8.5 is full.
    """
    loads = []
    capacity = None
    offered = {}
    for pod in pods:
        if pod.capacity is not capacity:  # the Pods of a Runtime mostly share one
            capacity = pod.capacity
            offered = {name: int(amount) for name, amount in pod.capacity.items()}
        load = 0.0
        for resource, used in pod.usage.items():
            share = used / (offered.get(resource) or 1)
            if share > load:
                load = share
        loads.append(load)
    return loads


def _state(pod: RuntimePod, load: float) -> str:
    if pod.unavailable:
        return "unavailable"
    if pod.drained:
        return "drained"
    if is_paused(pod):
        return "paused"
    if load >= 1:
        return "full"
    return "busy" if load else "idle"


def _indexes_by_state(pods: Sequence[RuntimePod], states: Sequence[str]) -> dict[str, list[int]]:
    """Group the Pods by state. A drained or paused Pod also counts as such while it shows another state."""
    by_state = {
        "drained": [index for index, pod in enumerate(pods) if pod.drained],
        "paused": [index for index, pod in enumerate(pods) if is_paused(pod)],
    }
    for index, state in enumerate(states):
        if state not in ("drained", "paused"):
            by_state.setdefault(state, []).append(index)
    return by_state


def _resources(pod: RuntimePod) -> list[str]:
    """List the resources that the Pod offers, starting with `runs`, which every Pod has."""
    return sorted(pod.capacity, key=lambda resource: (resource != "runs", resource))


def _by_name(pods: Pods) -> list[RuntimePod]:
    """Sort the Pods by name, with shorter names first, so that `py-2` comes before `py-10`."""
    return [pods[name] for name in sorted(sorted(pods), key=len)]
