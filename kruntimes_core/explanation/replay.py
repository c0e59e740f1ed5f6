"""A replay: the waiting Runs of a Runtime take their turns on a changed snapshot, with the real plugins.

It follows the engine: the first Run that passes is placed, and a change wakes the Runs that it may help.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import count

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.explanation.backlog import Backlog, Waiter
from kruntimes_core.explanation.changes import Situation, carried
from kruntimes_core.explanation.slices import Pausing
from kruntimes_core.explanation.survey import Surveyor, in_time
from kruntimes_core.explanation.turns import Turns
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import ScheduleResult, Unschedulable
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.snapshot import Pods, Snapshot
from kruntimes_core.model.times import after

MOST_PLANS = 25_000
"""For one replay."""
_FREE_PLANS = 100
"""A replay may always make this many plans."""
_LOOKS_A_PLAN = 50
"""A plan takes as long as a look at this many Pods or lines, or this many calls of filters."""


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
        self,
        shared: Replays,
        snapshot: Snapshot,
        without: frozenset[str],
        backlog: Backlog,
        own: Run | None = None,
        started: Iterable[Allocation] = (),
    ) -> None:
        """without: the plugins that are not called. own: the Run that a question is about.

        started: Runs that are in the snapshot, but not yet in what the backlog's groups use.
        """
        self._shared, self._backlog, self._own = shared, backlog, own
        self._plans = self._steps = 0
        self._runner = shared.surveyor.runner(without)
        self.snapshot = replace(snapshot, pods=snapshot.pods.detached())
        self.placed: list[Allocation] = []
        """The other Runs that got a Pod, in order."""
        self.own_pod: str | None = None
        self._later = [line for line in backlog.lines if not _competes(line[0][1], snapshot, without)]
        lines = [line for line in backlog.lines if _competes(line[0][1], snapshot, without)]
        self._turns = Turns(self._runner.profile, snapshot, lines, backlog.standing)
        for allocation in started:
            self._turns.use(allocation, 1)
        self._least = Request(backlog.least or {})
        self._open = Pods({name: pod for name, pod in snapshot.pods.items() if self._is_open(pod)})
        """The Pods that may take some Run. Only these are planned on, unless a plugin looks at all."""
        hooks = (hook for plugin in self._runner.profile.plugins for hook in plugin.hooks.values())
        self._sees_all = self._turns.needs.holds or any("snapshot" in hook.names for hook in hooks)
        self._names = self._new_names()
        self._turns.looks += len(lines) + len(snapshot.pods)

    @classmethod
    def of(cls, shared: Replays, situation: Situation, backlog: Backlog, again: bool = False) -> Replay:
        """A replay for the Run of a situation. again: see `Backlog.including`."""
        run, backlog = situation.run, backlog.including(situation.run, again)
        return cls(shared, situation.snapshot, situation.without, backlog, run, situation.started)

    def rest(self) -> Backlog:
        """The other Runs that still wait."""
        rest = self._turns.rest(self._backlog, self._own.uid if self._own else "")
        return replace(rest, lines=[*rest.lines, *self._later])

    def settle(self) -> Pausing[None]:
        """Place Runs until none passes. Raises `QueueTooLongError`, and `PluginError` for the own Run."""
        turns = self._turns
        while self.own_pod is None and (self._open or turns.needs.holds):
            self._spend()
            if (turn := turns.pop()) is None:
                break
            calls, result = self._runner.calls, self._plan(turn.waiter)
            turns.looks += self._runner.calls - calls
            if isinstance(result, Unschedulable):
                turns.sleep(turn, result)
            elif result is not None and turn.waiter.run is self._own:
                self.own_pod = result.pod.name
            else:
                if result is not None:
                    self._place(turn.waiter.run, result.pod)
                turns.leave(turn)
            yield

    def start(self, model: RuntimePod) -> Pausing[int]:
        """Start a copy of an idle Pod, and settle. Returns how many other Runs that places."""
        name, before = next(self._names), len(self.placed)
        pods = self.snapshot.pods.replacing(name, replace(model, name=name, uid=name))
        self._turns.offer(model)
        self._changed(replace(self.snapshot, pods=pods), name)
        yield from self.settle()
        return len(self.placed) - before

    def end(self, allocation: Allocation) -> Pausing[None]:
        """End a Run, and settle."""
        self._carry(allocation, -1)
        yield
        yield from self.settle()

    def _plan(self, waiter: Waiter) -> ScheduleResult | Unschedulable | None:
        """None for a Run that leaves the queue: it is invalid, or a plugin fails for it."""
        excluded: set[str] = set()
        run, holds = waiter.run, self._turns.view(waiter, self.snapshot)
        snapshot = self.snapshot if self._sees_all else replace(self.snapshot, pods=self._open)
        while True:
            try:
                result = self._runner.plan(run, snapshot, excluded, holds=holds)
            except PluginError as error:
                if run is self._own:
                    raise
                in_time(error)
                return None
            if not isinstance(result, ScheduleResult) or result.pod.fits(run.request):
                return result if isinstance(result, (ScheduleResult, Unschedulable)) else None
            excluded |= {name for name, pod in snapshot.pods.items() if not pod.fits(run.request)}

    def _place(self, run: Run, pod: RuntimePod) -> None:
        end = after(self.snapshot.now, run.longest_stay or timedelta.max) if self._turns.needs.holds else None
        self.placed.append(
            Allocation(run.namespace, pod.name, pod.uid, run.request, run.labels, run.name, run.runtime, end)
        )
        self._turns.placing(run)
        self._carry(self.placed[-1], 1)

    def _carry(self, allocation: Allocation, sign: int) -> None:
        if allocation.runtime == self.snapshot.runtime:
            self._turns.use(allocation, sign)
        self._changed(carried(self.snapshot, allocation, sign), allocation.pod_name)

    def _changed(self, snapshot: Snapshot, name: str) -> None:
        """Go on with another snapshot, in which this Pod differs."""
        self.snapshot, pod = snapshot, snapshot.pods.get(name)
        is_open = pod is not None and self._is_open(pod)
        if is_open or name in self._open:
            self._open = self._open.replacing(name, pod if is_open else None)
        wakes_all = self._turns.needs.any_change or (self._turns.needs.holds and pod is not None)

        def helps(waiter: Waiter, outcome: Unschedulable) -> bool:
            if wakes_all or (pod is not None and is_open and pod.fits(waiter.run.request)):
                return True
            used_alike = outcome.usage_reads is None or outcome.usage_reads.hold(snapshot.usage)
            return not (used_alike and outcome.prefilter_state.holds(snapshot))

        self._turns.wake(snapshot, helps)

    def _is_open(self, pod: RuntimePod) -> bool:
        return pod.unavailable is None and pod.fits(self._least)

    def _new_names(self) -> Iterator[str]:
        names = (f"{self.snapshot.runtime}-new-{number}" for number in count(1))
        return (name for name in names if name not in self.snapshot.pods)

    def _spend(self) -> None:
        plans, self._turns.looks = divmod(self._turns.looks + _LOOKS_A_PLAN, _LOOKS_A_PLAN)
        self._plans += plans
        self._shared.plans_left -= plans
        spent = self._plans > MOST_PLANS or self._shared.plans_left < 0 or self._shared.hurried()
        self._steps += 1
        if spent and self._steps > _FREE_PLANS:
            raise QueueTooLongError


def _competes(waiter: Waiter, snapshot: Snapshot, without: frozenset[str]) -> bool:
    if waiter.failing:
        return waiter.held_by in without
    return waiter.due is None or waiter.due <= snapshot.now


def runs_text(runs: Sequence[str]) -> str:
    """The first of some Runs by name, and how many more there are."""
    return runs[0] + (f" and {counted(len(runs) - 1, 'other Run')}" if len(runs) > 1 else "")
