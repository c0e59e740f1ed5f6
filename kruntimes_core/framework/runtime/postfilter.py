"""PostFilter: a Run found no Pod, and a plugin chooses among the Pods on which room could be held for it."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import chain
from math import inf
from typing import Any
from weakref import WeakKeyDictionary

from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import plugin_calls
from kruntimes_core.framework.runtime.filter import FilterAnswers, Filters
from kruntimes_core.framework.runtime.pod_set import PodSet, members
from kruntimes_core.framework.runtime.result_cache import PlanInputs, ResultCache
from kruntimes_core.framework.runtime.waiting_message import ROOM_HELD
from kruntimes_core.model.bounded import KIB, MIB, BoundedCache
from kruntimes_core.model.frozen import FrozenMap
from kruntimes_core.model.hold import Hold, forecast
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Request
from kruntimes_core.model.snapshot import Pods

_RANKINGS_BYTES = 32 * MIB
_RANK_BYTES = 256
_OVERDUE_SECONDS = 60
"""A Run that is this far past its timeout may stay for ever, so its Pod is the last candidate."""
_IDLE: FrozenMap[str, int] = FrozenMap()


@dataclass(frozen=True, slots=True)
class HoldsView:
    """The holds of a Runtime, as they are for one Run."""

    own: Hold | None = None
    others: tuple[Hold, ...] = ()
    barred: Mapping[str, Hold] = field(default_factory=dict)
    """The Pods that the Run may not use, by name."""
    passed: bool = False
    """Whether the Run's group had its turn, which went to a later Run."""
    in_turn: bool = True
    """False while room is due to other groups: a new hold would take it from them."""


NO_HOLDS = HoldsView()


def held_rejection(hold: Hold) -> Reject:
    """What a record or an answer says of a Pod that a hold keeps from a Run."""
    return Reject(ROOM_HELD, f"held for {hold.run.name}")


class PostFilter:
    """The `postfilter` of one profile, with what it takes to find candidates without visiting each Pod."""

    def __init__(self, profile: Profile, reuse: bool = True) -> None:
        self.plugin = profile.implementing("postfilter")[0]
        self._call = plugin_calls.positional(self.plugin.hooks["postfilter"], plugin_calls.POSTFILTER)
        # A stateful filter is never asked about a Pod that does not exist.
        pure = Profile(plugins=tuple(replace(p, hooks={}) if p.stateful else p for p in profile.plugins))
        self._filters = Filters(pure, reuse)
        self._cache: ResultCache[FilterAnswers, Any] = ResultCache(self._filters.caches, ())
        self._groups = bool(profile.implementing("group_key"))
        self._idle: WeakKeyDictionary[PodSet, _IdlePods] = WeakKeyDictionary()
        self._rankings: BoundedCache[tuple[PodSet, Request, bool], _Ranking] = BoundedCache(
            _RANKINGS_BYTES, _RANKINGS_BYTES
        )

    def run(self, inputs: PlanInputs, view: HoldsView) -> tuple[Hold | None, datetime | None]:
        """The hold that the Run is to have, and when to ask again. Raises `PluginError`."""
        own = view.own if view.own is not None and self._can_hold(inputs, view.own.pod) else None
        candidates = _Candidates(self, inputs, view, own)
        try:
            answer = self._call(inputs.run, own, view.others, candidates, inputs.snapshot.now)
            name, retry_at = plugin_calls.check_nomination(self.plugin, answer)
        except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
            raise plugin_calls.plugin_error(self.plugin, "postfilter", error) from None
        if name is None:
            return None, retry_at
        if own is not None and name == own.pod.name:
            return own, retry_at
        pod = inputs.snapshot.pods.get(name)
        if pod is None or name in candidates.taken or not self._can_hold(inputs, pod):
            problem = f"nominated {plugin_calls.safe_repr(name)}; name the Pod of one of the candidates"
            raise self.plugin.error("postfilter", problem)
        return candidates.on(pod), retry_at

    def pods(self, inputs: PlanInputs, passed: bool) -> Iterator[RuntimePod]:
        """The Pods on which room could be held for the Run, the most promising first."""
        # The turn of a group is no help to a Run that its own smaller Runs pass on other Pods.
        by_shares = self._groups and not passed
        key = (inputs.pods, inputs.run.request, by_shares)
        ranking = self._rankings.get(key)
        if ranking is None or ranking.size != len(inputs.pods):
            ranking = ranking or _Ranking(by_shares)
            ranking.size = len(inputs.pods)
            self._rankings.keep(key, ranking, KIB + _RANK_BYTES * ranking.size)
        if not ranking.follow(inputs):
            return
        idle, passing = self._passing_idle(inputs)
        for pod in ranking.pods(inputs) if passing else ():
            if idle.named({pod.name}) & passing:
                yield pod

    def _can_hold(self, inputs: PlanInputs, pod: RuntimePod) -> bool:
        current = inputs.snapshot.pods.get(pod.name)
        if current is None or current.uid != pod.uid or not _lacks_only_room(current, inputs.run.request):
            return False
        return bool(self._passing_idle(inputs, pod.name)[1])

    def _passing_idle(self, inputs: PlanInputs, name: str | None = None) -> tuple[PodSet, int]:
        """The Pods without usage, and which of them pass the filters. name: ask about this one alone."""
        idle = self._idle.get(inputs.pods) or self._idle.setdefault(inputs.pods, _IdlePods())
        idle.follow(inputs.snapshot.pods)
        emptied = PlanInputs(inputs.run, replace(inputs.snapshot, pods=idle.pods), inputs.state, idle.set)
        among = idle.set.present if name is None else idle.set.named({name})
        passing = self._filters.run(emptied, self._cache.of(emptied).filters, among).feasible
        inputs.watch_reads += emptied.watch_reads
        return idle.set, passing


class _Candidates:
    """The argument `candidates`. Most calls do not look at it."""

    __slots__ = ("_inputs", "_own", "_postfilter", "_view")

    def __init__(self, postfilter: PostFilter, inputs: PlanInputs, view: HoldsView, own: Hold | None) -> None:
        self._postfilter, self._inputs, self._view, self._own = postfilter, inputs, view, own

    @property
    def taken(self) -> set[str]:
        """The Pods that other Runs hold."""
        return {other.pod.name for other in self._view.others}

    def on(self, pod: RuntimePod) -> Hold:
        """The hold that the Run would have on a Pod."""
        own, inputs = self._own, self._inputs
        if own is not None and own.pod.name == pod.name:
            return own
        return Hold(run=inputs.run, pod=pod, since=inputs.snapshot.now, moves=own.moves + 1 if own else 0)

    def __iter__(self) -> Iterator[Hold]:
        if self._own is None and not (self._view.in_turn or self._view.passed):
            return iter(())
        taken, pods = self.taken, self._postfilter.pods(self._inputs, self._view.passed)
        return (self.on(pod) for pod in pods if pod.name not in taken)


class _IdlePods:
    """A Runtime's Pods without usage. Targets stay: a hold keeps room, and does nothing for affinity."""

    def __init__(self) -> None:
        self.pods = Pods()
        self.set = PodSet()
        self._followed: Pods | None = None

    def follow(self, pods: Pods) -> None:
        """Make them match a snapshot's Pods."""
        changed = pods.changed_since(self._followed.mark) if self._followed is not None else None
        for name in dict.fromkeys(changed) if changed is not None else sorted({*pods, *self.pods}):
            if (pod := pods.get(name)) is not None:
                self.pods = self.pods.replacing(name, replace(pod, usage=_IDLE, latest_ends=()))
            elif name in self.pods:
                self.pods = self.pods.replacing(name, None)
        self._followed = pods
        self.set.follow(self.pods)


_Rank = tuple[float, float, str, int]
"""The start as a timestamp, the greatest share of a resource that is lacking, the name, and the position."""


class _Ranking:
    """The Pods that lack room for one request, by how soon they may have it."""

    def __init__(self, groups: bool) -> None:
        """groups: leave out Pods on which any end makes room. A hold would only override the shares there."""
        self._groups = groups
        self.size = 0
        """The number of Pods for which its memory is counted."""
        self._turn = 0
        self._ranks: dict[int, _Rank] = {}
        self._sorted: list[_Rank] = []

    def follow(self, inputs: PlanInputs) -> bool:
        """Rank the Pods again that have changed. Returns whether any Pod has a rank."""
        pods, ranks, request = inputs.pods, self._sorted, inputs.run.request
        for position in members(pods.changed_after(self._turn)):
            if (former := self._ranks.pop(position, None)) is not None:
                del ranks[bisect_left(ranks, former)]
            pod = pods.pod(position)
            if not (self._groups and _any_end_makes_room(pod, request)) and _lacks_only_room(pod, request):
                self._ranks[position] = rank = (*_prospect(pod, request), pod.name, position)
                insort(ranks, rank)
        self._turn = pods.turn
        return bool(ranks)

    def pods(self, inputs: PlanInputs) -> Iterator[RuntimePod]:
        """The Pods in order."""
        pods, ranks = inputs.pods, self._sorted
        overdue = bisect_left(ranks, (inputs.snapshot.now.timestamp() - _OVERDUE_SECONDS,))
        for place in chain(range(overdue, len(ranks)), range(overdue)):
            if (found := pods.pods[ranks[place][-1]]) is not None:  # a rank outlives its Pod
                yield found


def _lacks_only_room(pod: RuntimePod, request: Request) -> bool:
    large_enough = all(amount <= pod.capacity.get(resource, 0) for resource, amount in request.items())
    return pod.available and large_enough and not pod.fits(request)


def _any_end_makes_room(pod: RuntimePod, request: Request) -> bool:
    """Whether each Run on the Pod has at least the request's amount of each resource that is lacking."""
    for resource, amount in request.items():
        lacking = pod.usage.get(resource, 0) + amount - pod.capacity.get(resource, 0)
        if lacking > 0 and any(other.get(resource, 0) < amount for _, other in pod.latest_ends):
            return False
    return True


def _prospect(pod: RuntimePod, request: Request) -> tuple[float, float]:
    start, _ = forecast(pod, request)
    needed = [(pod.usage.get(name, 0) + amount) / pod.capacity[name] for name, amount in request.items()]
    return start.timestamp() if start is not None else inf, float(max(needed))
