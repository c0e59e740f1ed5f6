"""Whose turn it is in a replay, and who holds room: the engine's queue, groups and holds, for one moment."""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import replace
from math import inf
from sys import maxsize
from typing import NamedTuple

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.holds import Held
from kruntimes_core.explanation.backlog import Backlog, GroupUse, Line, Standing, Waiter
from kruntimes_core.explanation.survey import in_time
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import HoldsView, PreFilterState, Unschedulable, plugin_calls
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.pod import Capacity, RuntimePod
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.usage import added

_NO_USE = GroupUse({}, 0.0)


class Turn(NamedTuple):
    """The first Run of a line that still waits."""

    place: int
    """Unique, so that no later field is compared."""
    position: int
    line: Line

    @property
    def waiter(self) -> Waiter:
        """The Run."""
        return self.line[self.position][1]


class Turns:
    """The lines of a backlog, awake or asleep, in the order of groups and of the queue."""

    def __init__(
        self, profile: Profile, snapshot: Snapshot, lines: Iterable[Line], standing: Standing
    ) -> None:
        self.needs = needs = ProfileDependencies.of(profile)
        self._grouping = next(iter(profile.implementing("group_key")), None)
        self._groups = dict(standing.groups)
        self._ranks: dict[str | None, tuple[float, float]] = {}
        self._capacity: Counter[str] = Counter()
        self._awake: defaultdict[str | None, list[Turn]] = defaultdict(list)
        self._asleep: list[tuple[Turn, Unschedulable]] = []
        self._offered: list[Turn] = []
        self._held = {held.hold.run.uid: held for held in standing.holds if needs.holds}
        self._passed = dict.fromkeys(standing.passed)
        self._level = standing.level
        self._states: dict[Hashable, PreFilterState] = {}
        """Of the last plan of each line that found no Pod."""
        self._snapshot = snapshot
        self.looks = 0
        """How many lines, groups and Pods were visited."""
        for line in lines:
            self._push(Turn(line[0][0], 0, line))
        for pod in snapshot.pods.values() if self._grouping else ():
            self.offer(pod)
        for uid in self._held.keys() - {turn.waiter.run.uid for turn in self._all() if self._held}:
            self._stop_waiting(uid)

    def rest(self, backlog: Backlog, own: str) -> Backlog:
        """What is left of the backlog, without the line of the Run with the UID `own`."""
        lines = [turn.line[turn.position :] for turn in self._all() if turn.waiter.run.uid != own]
        standing = Standing(tuple(self._held.values()), tuple(self._passed), dict(self._groups), self._level)
        return replace(backlog, lines=lines, standing=standing)

    # The queue

    def pop(self) -> Turn | None:
        """The next turn; None if all lines sleep. Raises `PluginError` if `group_key` timed out."""
        if self._offered:
            return self._offered.pop()
        self.looks += len(self._awake)
        known = self._ranks.get
        firsts = [
            (known(one) or self._rank(one), heap[0].place, heap) for one, heap in self._awake.items() if heap
        ]
        return heapq.heappop(min(firsts)[-1]) if firsts else None

    def sleep(self, turn: Turn, outcome: Unschedulable) -> None:
        """The Run found no Pod. Its plan may have begun, moved or ended its hold."""
        uid = turn.waiter.run.uid
        self._states[turn.waiter.alike] = outcome.prefilter_state
        if outcome.hold is not (self._held[uid].hold if uid in self._held else None):
            if self._held.pop(uid, None):
                self.wake(self._snapshot, lambda *_: True)
            if outcome.hold is not None:
                self._held[uid] = self._new_hold(turn.waiter, outcome.hold)
                self._passed.pop(uid, None)
                self._go_on(turn)  # a holder waits alone
                turn = Turn(turn.place, 0, [turn.line[turn.position]])
        self._asleep.append((turn, outcome))

    def placing(self, run: Run) -> None:
        """Call before a Run counts in what its group uses."""
        self._level = self._rank(self.needs.group_of(run))[0]

    def leave(self, turn: Turn) -> None:
        """The Run is placed, or gets no further try."""
        self._go_on(turn)
        if self.needs.holds and (group := self.needs.group_of(turn.waiter.run)) is not None:
            passed = [one.waiter.run.uid for one in self._firsts({group}) if one.place < turn.place]
            self._passed.update(dict.fromkeys(uid for uid in passed if uid not in self._held))
        self._stop_waiting(turn.waiter.run.uid)

    def wake(self, snapshot: Snapshot, wanted: Callable[[Waiter, Unschedulable], bool]) -> None:
        """Wake the lines that a change may help. snapshot: after that change."""
        self._snapshot = snapshot
        self.looks += len(self._asleep)
        asleep, self._asleep = self._asleep, []
        for turn, outcome in asleep:
            if wanted(turn.waiter, outcome):
                self._push(turn)
            else:
                self._asleep.append((turn, outcome))

    def _push(self, turn: Turn) -> None:
        heapq.heappush(self._awake[self.needs.group_of(turn.waiter.run)], turn)

    def _go_on(self, turn: Turn) -> None:
        if (following := turn.position + 1) < len(turn.line):
            self._push(Turn(turn.line[following][0], following, turn.line))

    def _all(self) -> Iterator[Turn]:
        for turns in (self._offered, *self._awake.values(), [turn for turn, _ in self._asleep]):
            self.looks += len(turns)
            yield from turns

    def _firsts(self, groups: set[str]) -> Iterable[Turn]:
        """The first Run of each equivalence class of these groups."""
        firsts: dict[Hashable, Turn] = {}
        for turn in sorted(one for one in self._all() if self.needs.group_of(one.waiter.run) in groups):
            uid = turn.waiter.run.uid
            if self._in_class(turn.waiter):
                firsts.setdefault(uid if uid in self._held else turn.waiter.alike[0], turn)
        return firsts.values()

    def _in_class(self, waiter: Waiter) -> bool:
        """A Run leaves its class, until its next plan, when its prefilters would read other targets."""
        state = self._states.get(waiter.alike, waiter.state)
        return state is not None and state.holds(self._snapshot)

    # Groups

    def use(self, allocation: Allocation, sign: int) -> None:
        """A Run of the Runtime has started (`sign` 1) or ended (-1)."""
        if (label := self.needs.group_label) is not None:
            group = allocation.labels.get(label, "")
            used, accumulated = self._groups.get(group, _NO_USE)
            self._groups[group] = GroupUse(added(used, allocation.request, sign), accumulated)
            self._ranks.pop(group, None)

    def offer(self, pod: RuntimePod) -> None:
        """The Runtime has one more Pod."""
        if self._grouping is not None and pod.available:
            self._capacity.update(dict(pod.capacity.items()))
            self._ranks.clear()

    def _rank(self, group: str | None) -> tuple[float, float]:
        if group is None or (plugin := self._grouping) is None:
            return 0.0, 0.0
        used, accumulated = self._groups.get(group, _NO_USE)
        if group not in self._ranks:
            self.looks += 5
            call = plugin_calls.positional(plugin.hooks["group_key"], plugin_calls.GROUP_KEY)
            try:
                key = plugin_calls.check_group_key(plugin, call(group, dict(used), Capacity(self._capacity)))
            except BaseException as error:  # noqa: BLE001 - as in the engine, a group without a key goes last
                in_time(plugin_calls.plugin_error(plugin, "group_key", error))
                key = inf
            self._ranks[group] = key, accumulated
        return self._ranks[group]

    # Holds

    def view(self, waiter: Waiter, snapshot: Snapshot) -> HoldsView | None:
        """The holds as they are for a Run now; None if no plugin holds room."""
        if not self.needs.holds:
            return None
        own, others, barred = None, [], {}
        for uid, held in self._held.items():
            hold, pod = held.hold, snapshot.pods.get(held.hold.pod.name)
            if pod is not None and pod is not hold.pod and pod.uid == hold.pod.uid:
                self._held[uid] = replace(held, hold=(hold := replace(hold, pod=pod)))
            if uid == waiter.run.uid:
                own = hold
                continue
            others.append(hold)
            ignored = held.ignored_by(waiter.arrival, waiter.order, self.needs.group_of(waiter.run))
            if not ignored and not hold.allows(waiter.run, snapshot.now):
                barred[hold.pod.name] = hold
        return HoldsView(own, tuple(others), barred, waiter.run.uid in self._passed, self._in_turn(waiter))

    def _in_turn(self, waiter: Waiter) -> bool:
        group = self.needs.group_of(waiter.run)
        if group is None or (rank := self._rank(group))[0] <= self._level:
            return True
        # The groups before this one had their turns, so their lines sleep.
        return not any(self._rank(self.needs.group_of(turn.waiter.run)) < rank for turn, _ in self._asleep)

    def _new_hold(self, waiter: Waiter, hold: Hold) -> Held:
        group = self.needs.group_of(waiter.run)
        rank = self._rank(group)
        before = {name for name in self._awake if name is not None and self._rank(name) < rank}
        ahead = frozenset(turn.waiter.arrival for turn in self._firsts(before)) if before else frozenset()
        return Held(hold, maxsize, waiter.order, group, ahead)

    def _stop_waiting(self, uid: str) -> None:
        """End a Run's hold, and ask the Run that was passed longest ago first."""
        self._passed.pop(uid, None)
        if self._held.pop(uid, None) is None:
            return
        self.wake(self._snapshot, lambda *_: True)
        if (first := next(iter(self._passed), None)) is not None:
            self._passed[first] = self._passed.pop(first)
            for heap in self._awake.values() if first not in self._held else ():
                for turn in [
                    one for one in heap if one.waiter.run.uid == first and self._in_class(one.waiter)
                ]:
                    heap.remove(turn)
                    heapq.heapify(heap)
                    self._offered.append(turn)
