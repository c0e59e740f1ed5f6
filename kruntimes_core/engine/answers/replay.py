"""A replay: the waiting Runs of a Runtime take their turns on a changed snapshot, with the real plugins.

It follows the engine: the first Run that passes is placed, and a change wakes the Runs that it may help.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count

from kruntimes_core.engine.answers.backlog import Backlog, Line, Waiter
from kruntimes_core.engine.answers.changes import carried
from kruntimes_core.engine.answers.slices import Pausing
from kruntimes_core.engine.answers.survey import Surveyor, in_time
from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import PreFilterState, ScheduleResult, Unschedulable
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.snapshot import Pods, Snapshot

MOST_PLANS = 25_000
"""For one replay."""
_FREE_PLANS = 100
"""A replay may always make this many plans."""
_LOOKS_A_PLAN = 50
"""A plan takes as long as a look at this many Pods or lines, or this many calls of filters."""

_Turn = tuple[int, int, Line]
"""The place of a Run in the queue, which is unique, and its position in its line."""


class QueueTooLongError(Exception):
    """A replay has used up its plans."""


@dataclass(slots=True)
class Replays:
    """What the replays for one document share. hurried: whether the driver is short of time."""

    surveyor: Surveyor
    hurried: Callable[[], bool]
    plans_left: int = 3 * MOST_PLANS


class Replay:
    """One replay. It ends when the Run that a question is about finds a Pod."""

    def __init__(
        self, shared: Replays, snapshot: Snapshot, without: frozenset[str], backlog: Backlog, own: Run | None
    ) -> None:
        """without: the plugins that are not called. own: the Run that a question is about."""
        self._shared, self._own, self._plans = shared, own, 0
        self._runner = shared.surveyor.runner(without)
        self._wakes_all = ProfileDependencies.of(self._runner.profile).any_change
        self.snapshot = replace(snapshot, pods=snapshot.pods.detached())
        self.placed: list[tuple[Run, Allocation]] = []
        """The other Runs that got a Pod, in order."""
        self.own_pod: str | None = None
        lines = [line for line in backlog.lines if _competes(line[0][1], snapshot, without)]
        self._least = Request(backlog.least or {})
        self._awake: list[_Turn] = [(line[0][0], 0, line) for line in lines]
        heapq.heapify(self._awake)
        self._asleep: list[tuple[_Turn, PreFilterState]] = []
        self._open = Pods({name: pod for name, pod in snapshot.pods.items() if self._is_open(pod)})
        """The Pods that may take some Run. While there is none, no Run needs a plan."""
        hooks = (hook for plugin in self._runner.profile.plugins for hook in plugin.hooks.values())
        self._sees_all = any("snapshot" in hook.names for hook in hooks)
        self._names = self._new_names()
        shared.plans_left -= (len(lines) + len(snapshot.pods)) // _LOOKS_A_PLAN

    def settle(self) -> Pausing[None]:
        """Place Runs until none passes. Raises `QueueTooLongError`, and `PluginError` for the own Run."""
        while self._awake and self._open and self.own_pod is None:
            _, position, line = turn = heapq.heappop(self._awake)
            run = line[position][1].run
            calls, result = self._runner.calls, self._plan(run)
            self._spend(1 + (self._runner.calls - calls) // _LOOKS_A_PLAN)
            if isinstance(result, Unschedulable):
                self._asleep.append((turn, result.prefilter_state))
            elif result is not None and run is self._own:
                self.own_pod = result.pod.name
            else:
                if position + 1 < len(line):
                    heapq.heappush(self._awake, (line[position + 1][0], position + 1, line))
                if result is not None:
                    self._place(run, result.pod)
            yield

    def start(self, model: RuntimePod) -> Pausing[int]:
        """Start a copy of an idle Pod, and settle. Returns how many other Runs that places."""
        name, before = next(self._names), len(self.placed)
        pods = self.snapshot.pods.replacing(name, replace(model, name=name, uid=name))
        self._changed(replace(self.snapshot, pods=pods), name)
        yield from self.settle()
        return len(self.placed) - before

    def end(self, allocation: Allocation) -> Pausing[None]:
        """End a Run, and settle."""
        self._changed(carried(self.snapshot, allocation, -1), allocation.pod_name)
        yield
        yield from self.settle()

    def _plan(self, run: Run) -> ScheduleResult | Unschedulable | None:
        """None for a Run that leaves the queue: it is invalid, or a plugin fails for it."""
        excluded: set[str] = set()
        # Filters need not be asked about Pods that can take no Run, unless a plugin looks at all Pods.
        snapshot = self.snapshot if self._sees_all else replace(self.snapshot, pods=self._open)
        while True:
            try:
                result = self._runner.plan(run, snapshot, excluded)
            except PluginError as error:
                if run is self._own:
                    raise
                in_time(error)
                return None
            if not isinstance(result, ScheduleResult) or result.pod.fits(run.request):
                return result if isinstance(result, (ScheduleResult, Unschedulable)) else None
            excluded |= {name for name, pod in snapshot.pods.items() if not pod.fits(run.request)}

    def _place(self, run: Run, pod: RuntimePod) -> None:
        allocation = Allocation(run.namespace, pod.name, pod.uid, run.request, run.labels, run.name)
        self.placed.append((run, allocation))
        self._changed(carried(self.snapshot, allocation, 1), pod.name)

    def _changed(self, snapshot: Snapshot, name: str) -> None:
        """Go on with another snapshot, in which this Pod differs."""
        self.snapshot, pod = snapshot, snapshot.pods.get(name)
        is_open = pod is not None and self._is_open(pod)
        if is_open or name in self._open:
            self._open = self._open.replacing(name, pod if is_open else None)
        self._spend(len(self._asleep) // _LOOKS_A_PLAN)
        asleep, self._asleep = self._asleep, []
        for turn, state in asleep:
            has_room = pod is not None and is_open and pod.fits(turn[2][turn[1]][1].run.request)
            if has_room or self._wakes_all or not state.holds(snapshot.targets):
                heapq.heappush(self._awake, turn)
            else:
                self._asleep.append((turn, state))

    def _is_open(self, pod: RuntimePod) -> bool:
        return pod.unavailable is None and pod.fits(self._least)

    def _new_names(self) -> Iterator[str]:
        names = (f"{self.snapshot.runtime}-new-{number}" for number in count(1))
        return (name for name in names if name not in self.snapshot.pods)

    def _spend(self, plans: int) -> None:
        self._plans += plans
        self._shared.plans_left -= plans
        spent = self._plans > MOST_PLANS or self._shared.plans_left < 0 or self._shared.hurried()
        if spent and self._plans > _FREE_PLANS:
            raise QueueTooLongError


def _competes(waiter: Waiter, snapshot: Snapshot, without: frozenset[str]) -> bool:
    if waiter.failing:
        return waiter.held_by in without
    return waiter.due is None or waiter.due <= snapshot.now


def runs_text(runs: Sequence[str]) -> str:
    """The first of some Runs by name, and how many more there are."""
    return runs[0] + (f" and {counted(len(runs) - 1, 'other Run')}" if len(runs) > 1 else "")
