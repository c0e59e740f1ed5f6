"""Holds: room on a Pod that is kept for a waiting Run, as a mask on the plans of later Runs.

A plugin's `postfilter` decides who holds which Pod. Like an assumption, a hold is never written to the API
(docs/design/scheduling.md).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import timedelta
from math import inf

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.runs import Order, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, Group, SchedulingQueue
from kruntimes_core.framework.runtime import NO_HOLDS, HoldsView
from kruntimes_core.model.bounded import KIB, MIB, BoundedCache
from kruntimes_core.model.hold import Hold

_Runtime = tuple[str, str]
"""(namespace, name)."""
_LEVELS_BYTES = 16 * MIB


@dataclass(slots=True, eq=False)
class Held:
    """A hold, and who was before its Run in the queue when it was made."""

    hold: Hold
    last_arrival: int
    order: Order
    group: str | None
    ahead: frozenset[int]
    """Of other groups, by `arrival`: only the first Run of each class, as each placement reorders groups."""

    def ignored_by(self, arrival: int, order: Order, group: str | None) -> bool:
        """Whether a Run of this group was waiting, and before the holder, when the hold was made."""
        if group != self.group:
            return arrival in self.ahead
        return arrival <= self.last_arrival and order < self.order


class Holds:
    """The holds of all Runtimes."""

    def __init__(self, clock: EngineClock, cache: Cache, queue: SchedulingQueue) -> None:
        self._clock = clock
        self._cache = cache
        self._queue = queue
        self._held: dict[_Runtime, dict[RunEntry, Held]] = {}
        self._passed: dict[_Runtime, dict[RunEntry, None]] = {}
        """Runs whose group had its turn, which went to a later Run; in the order in which that happened."""
        self._levels: BoundedCache[_Runtime, float] = BoundedCache(_LEVELS_BYTES, KIB)
        """The key that the group of the last placed Run had: the groups before it did not take that room."""
        self._first_rank: tuple[float, float] | None = None
        """Of the first group that waits, for the Runtime and moment of the last view."""
        self.version = 0
        """Grows when a hold begins, moves or ends."""

    # Reading

    def __len__(self) -> int:
        return sum(map(len, self._held.values()))

    def all(self) -> list[Hold]:
        """Every hold, with its Pod and its start as they are now."""
        return [self._current(held) for holds in self._held.values() for held in holds.values()]

    def of_runtime(self, namespace: str, runtime: str) -> tuple[tuple[Held, ...], tuple[str, ...]]:
        """For a replay: copies of a Runtime's holds, and the UIDs of the Runs that were passed, in order."""
        holds, passed = self._held.get((namespace, runtime), {}), self._passed.get((namespace, runtime), {})
        return tuple(map(replace, holds.values())), tuple([entry.run.uid for entry in passed])

    def level(self, namespace: str, runtime: str) -> float:
        """The greatest key with which a group may begin a hold while others wait before it."""
        level = self._levels.get((namespace, runtime))
        return -inf if level is None else level

    def view(self, entry: RunEntry, again: bool = False) -> HoldsView:
        """The holds of a Run's Runtime, as they are for this Run now.

        again: the last view was of the same Runtime, and nothing has changed since.
        """
        if not again:
            self._first_rank = None
        runtime = (entry.run.namespace, entry.run.runtime)
        holds, passed = self._held.get(runtime), entry in self._passed.get(runtime, ())
        in_turn = self._in_turn(entry)
        if holds is None:
            return NO_HOLDS if in_turn and not passed else HoldsView(passed=passed, in_turn=in_turn)
        own, others, barred = None, [], {}
        for holder, held in holds.items():
            hold = self._current(held)
            if holder is entry:
                own = hold
                continue
            others.append(hold)
            if self._bars(held, entry):
                barred[hold.pod.name] = hold
        return HoldsView(own, tuple(others), barred, passed, in_turn)

    def first_passing(self, waiting: EquivalenceClass, pods: Collection[str]) -> RunEntry | None:
        """The first Run of a class that may use one of these held Pods."""
        holds = [held for held in self._held.get(waiting.key[:2], {}).values() if held.hold.pod.name in pods]
        starts = [start for held in holds if (start := self._current(held).start) is not None]
        longest = max(starts) - self._clock.now.wall if starts else timedelta.min
        first = waiting.first()
        if first is not None and any(first.arrival > held.last_arrival for held in holds):
            longest = timedelta.max  # a newcomer may have gone ahead of Runs that ignore the hold
        firsts = sorted(waiting.first_of_each_stay(longest), key=lambda entry: entry.order)
        return next((entry for entry in firsts if not all(self._bars(held, entry) for held in holds)), None)

    # Changing

    def set(self, entry: RunEntry, hold: Hold | None) -> None:
        """Give a Run a new hold, or none."""
        runtime = (entry.run.namespace, entry.run.runtime)
        self._drop(entry, runtime)
        if hold is not None:
            group = self._queue.groups.of(entry.run)
            ahead = self._ahead_of(group) if group is not None else frozenset()
            held = Held(hold, self._queue.arrivals, entry.order, group.name if group else None, ahead)
            self._held.setdefault(runtime, {})[entry] = held
            self._forget_passed(entry, runtime)
            entry.hold(True)
            self.version += 1

    def placed(self, entry: RunEntry) -> None:
        """A Run got a Pod. Note the Runs of its group that it has passed, and end its hold."""
        run = entry.run
        if (group := self._queue.groups.of(run)) is not None:
            self._levels.keep((run.namespace, run.runtime), group.key, KIB)
            for waiting in self._queue.unschedulable.classes_of(run.namespace, run.runtime):
                first = waiting.first() if waiting.group == group.name else None
                if first is not None and first.order < entry.order and not first.holder:
                    self._passed.setdefault((run.namespace, run.runtime), {}).setdefault(first)
        self.end(entry)

    def end(self, entry: RunEntry) -> None:
        """A Run does not wait for room any more."""
        if not (entry.holder or self._passed):
            return
        runtime = (entry.run.namespace, entry.run.runtime)
        self._forget_passed(entry, runtime)
        if entry.holder:
            self._drop(entry, runtime)
            self._offer(runtime)

    def clear(self) -> None:
        """End all holds. The caller has all Runs tried again."""
        for holds in self._held.values():
            for holder in holds:
                holder.hold(False)
        self._held, self._passed, self._levels = {}, {}, BoundedCache(_LEVELS_BYTES, KIB)
        self.version += 1

    # Inside

    def _current(self, held: Held) -> Hold:
        """The hold on its Pod as that is now. If the Pod is gone, the holder's next plan ends the hold."""
        was = held.hold.pod
        pod = self._cache.pods.get(was.namespace, was.name)
        if pod is not was and pod is not None and pod.uid == was.uid:
            held.hold = replace(held.hold, pod=pod)
        return held.hold

    def _bars(self, held: Held, entry: RunEntry) -> bool:
        hold, group = self._current(held), self._queue.groups.of(entry.run)
        if held.ignored_by(entry.arrival, entry.order, group.name if group is not None else None):
            return False
        return not hold.allows(entry.run, self._clock.now.wall)

    def _in_turn(self, entry: RunEntry) -> bool:
        """Whether no group waits before that of the Run, or those that do have lately left room to others."""
        group = self._queue.groups.of(entry.run)
        if group is None or group.key <= self.level(group.namespace, group.runtime):
            return True
        now = self._clock.now.ticks
        if self._first_rank is None:
            groups = self._queue.groups.of_runtime(group.namespace, group.runtime)
            names = {
                one.group or ""
                for one in self._queue.unschedulable.classes_of(group.namespace, group.runtime)
            }
            # A group that is not known any more uses nothing.
            ranks = [groups[name].rank(now) if name in groups else (-inf, 0.0) for name in names]
            self._first_rank = min(ranks, default=(inf, inf))
        return group.rank(now) <= self._first_rank

    def _ahead_of(self, group: Group) -> frozenset[int]:
        now, groups = self._clock.now.ticks, self._queue.groups.of_runtime(group.namespace, group.runtime)
        rank = group.rank(now)
        before = {name for name, other in groups.items() if other.key <= group.key and other.rank(now) < rank}
        classes = self._queue.unschedulable.classes_of(group.namespace, group.runtime) if before else []
        firsts = [waiting.first() for waiting in classes if waiting.group in before]
        return frozenset([first.arrival for first in firsts if first is not None])

    def _drop(self, entry: RunEntry, runtime: _Runtime) -> None:
        if not entry.holder:
            return
        entry.hold(False)
        del self._held[runtime][entry]
        if not self._held[runtime]:
            del self._held[runtime]
        self.version += 1
        self._queue.unschedulable.pod_changed(*runtime, WakeupSource.RESERVATION_RELEASED)

    def _offer(self, runtime: _Runtime) -> None:
        """Ask the Run that was passed longest ago first, whatever its group's key is.

        Else the small Runs of a group could keep its key above that of a group that takes every free hold,
        and its large Run would wait for ever.
        """
        passed = self._passed.get(runtime, {})
        entry = next(iter(passed), None)
        if entry is None:
            return
        passed[entry] = passed.pop(entry)  # last in line, until it has a hold
        if entry.stage is Stage.UNSCHEDULABLE:
            self._queue.unschedulable.activate_first(entry, WakeupSource.RESERVATION_RELEASED)

    def _forget_passed(self, entry: RunEntry, runtime: _Runtime) -> None:
        passed = self._passed.get(runtime, {})
        passed.pop(entry, None)
        if not passed:
            self._passed.pop(runtime, None)
