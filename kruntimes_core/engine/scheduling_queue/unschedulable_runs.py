"""Unschedulable Runs, and what wakes them: a change wakes the Runs whose last results depend on it.

Changes are noted as they happen and turned into queue entries when the next work is taken, so a hundred
changes of one Runtime's Pods wake a class once at most (docs/design/scheduling.md).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.counters import Counters, WakeupSource
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.capacity_offer import CapacityOffer
from kruntimes_core.engine.scheduling_queue.dependency_index import DependencyIndex, UsageIndex, discard
from kruntimes_core.engine.scheduling_queue.equivalence_class import (
    ClassKey,
    EquivalenceClass,
    HoldTurn,
    WakesAt,
    class_key,
)
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.hold_search import HoldSearch
from kruntimes_core.engine.scheduling_queue.holds import Holds
from kruntimes_core.engine.scheduling_queue.need_index import Need
from kruntimes_core.engine.scheduling_queue.pace import Paces
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.engine.scheduling_queue.waiting_classes import WaitingClasses
from kruntimes_core.framework.runtime import NO_PODS, HoldsView, Unschedulable
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.model.targets import Targets
from kruntimes_core.model.usage import Usage

_OF_THE_POD_ITSELF = (WakeupSource.RUNTIME_POD, WakeupSource.TIMER)
"""With any other cause, only the Runs on a Pod have changed."""


class _WaitingRuntime:
    """The classes of one Runtime, and the changes of its Pods that have not reached them yet."""

    def __init__(self, key: ClassKey, groups: Groups, holds: bool) -> None:
        self.key = (key.namespace, key.runtime)
        self.classes: dict[EquivalenceClass, None] = {}
        self.woken_by_any_change: dict[EquivalenceClass, None] = {}
        self.order = WaitingClasses(groups)
        self.offer = CapacityOffer(self.order)
        self.search = HoldSearch(self.order) if holds else None
        self.changes = 0
        """How often its Pods and holds have changed."""
        self.pod_changed: WakeupSource | None = None
        """The cause of a change of a Pod itself, which wakes all classes."""
        self.anything_changed: WakeupSource | None = None


class UnschedulableRuns:
    """All unschedulable Runs: their classes, and indexes by what their last results depend on.

    It handles the events of the cache (`cache.CacheEventHandler`).
    """

    def __init__(
        self, active: ActiveQueue, groups: Groups, holds: Holds, clock: EngineClock, counters: Counters
    ) -> None:
        self._active = active
        self._groups = groups
        self._holds = holds
        self._clock = clock
        self._counters = counters
        self.pods_of: Callable[[str, str], Pods] = lambda namespace, runtime: Pods()
        """Gives the present Pods of a namespace and Runtime."""
        self.keeps_reasons_current = True
        """False where nobody reads why Runs wait. Then no class is woken for a Pod that it does not fit."""
        self.paces = Paces(clock)
        self._classes: dict[ClassKey, EquivalenceClass] = {}
        self._runtimes: dict[tuple[str, str], _WaitingRuntime] = {}
        self._any_change: dict[str, dict[EquivalenceClass, None]] = {}
        """By namespace."""
        self._reading_usage = UsageIndex()
        self._reading_watched: dict[str, dict[EquivalenceClass, None]] = {}
        """By profile."""
        self._dependencies = DependencyIndex()
        self._changed_runtimes: dict[_WaitingRuntime, None] = {}
        """The Runtimes in which `flush_changes` may find a class to wake."""
        self._changed_namespaces: dict[str, WakeupSource] = {}

    # Waiting

    def add(
        self,
        entry: RunEntry,
        profile: str,
        outcome: Unschedulable,
        dependencies: ProfileDependencies,
        current: bool,
        view: HoldsView | None,
    ) -> EquivalenceClass:
        """Add a Run to its class, or keep it there. view: the holds that its plan saw.

        current: whether the plan has seen all changes so far. Only then does the class go to sleep.
        """
        waiting, state = entry.equivalence_class, outcome.prefilter_state
        if not isinstance(waiting, EquivalenceClass) or (waiting.key.holder is not None) != entry.holder:
            self.remove(entry)
            key = class_key(entry, profile, state.class_key, dependencies)
            waiting = self._classes.get(key) or self._new_class(key, entry, dependencies, outcome)
            waiting.add(entry)
            self._dependencies.add(entry, state)
            if not current:
                self._wake(waiting, None)
            elif waiting.awake and not waiting.in_cycle and waiting.first() is entry:
                self._active.push_class(waiting)
        elif entry.prefilter_state is not None and entry.prefilter_state is not state:
            self._dependencies.remove(entry, entry.prefilter_state)
            self._dependencies.add(entry, state)
        if entry.prefilter_state is not state:
            entry.answered_from(state)
        runtime = self._runtimes[waiting.key[:2]]
        runtime.order.moved(waiting)
        self._changed_runtimes[runtime] = None
        self._answered(runtime, waiting, outcome)
        if outcome.held:
            self._barred(runtime, waiting, entry, outcome)
        elif current:
            waiting.tried(runtime.changes)
        # A hold may bind a later Run and not the first, and only the first is asked to begin one.
        if not dependencies.holds or waiting.first() is entry:
            self._first_answered(runtime, waiting, entry, outcome, view if current else None)
            if current:
                waiting.sleep()
        return waiting

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out of its class and of every index; nothing happens if it does not wait."""
        waiting, state = entry.equivalence_class, entry.prefilter_state
        if not isinstance(waiting, EquivalenceClass) or state is None:
            return
        self._dependencies.remove(entry, state)
        waiting.remove(entry)
        self._tidy(waiting)

    def begin_cycle(self, waiting: EquivalenceClass) -> RunEntry | None:
        """Take the first Run of a class to try it; no other one is tried until `end_cycle`."""
        entry = waiting.first()
        if entry is None:
            return None
        waiting.begin_cycle(entry)
        self.remove(entry)
        return entry

    def end_cycle(self, waiting: EquivalenceClass) -> None:
        """The first Run was tried: go on with the next one unless the class sleeps."""
        waiting.end_cycle()
        if waiting.awake:
            self._active.push_class(waiting)
        self._tidy(waiting)

    def may_hold(self, waiting: EquivalenceClass) -> frozenset[str] | None:
        """The Pods on which the first Run of a class may begin a hold now; None for all."""
        runtime = self._runtimes.get(waiting.key[:2])
        return runtime.search.may_hold(waiting) if runtime and runtime.search else NO_PODS

    def is_offered_capacity(self, waiting: EquivalenceClass) -> bool:
        """Whether an offer that is under way in its Runtime may still wake a class."""
        runtime = self._runtimes.get(waiting.key[:2])
        return runtime is not None and bool(runtime.offer)

    def ends_offer(self, waiting: EquivalenceClass) -> bool:
        """Whether an offer has woken this class last, so that sleeping classes may come next."""
        runtime = self._runtimes.get(waiting.key[:2])
        return runtime is not None and runtime.offer.goes_on_behind(waiting)

    def classes(self) -> list[EquivalenceClass]:
        """All classes."""
        return list(self._classes.values())

    def __len__(self) -> int:
        return sum(waiting.size for waiting in self._classes.values())

    def close(self) -> None:
        """See `SchedulingQueue.close`."""
        for waiting in self._classes.values():
            for entry in waiting.members():
                entry.stop_waiting()
        for runtime in self._runtimes.values():
            if runtime.search is not None:
                runtime.search.restart()

    # Events of the cache, the holds and the groups

    def pod_changed(
        self, namespace: str, runtime: str, name: str, pod: RuntimePod | None, cause: WakeupSource
    ) -> None:
        """Note which classes of the Runtime are to be tried again."""
        if pod is not None:
            self._holds.follow(pod)
        self._namespace_changed(namespace, cause)
        waiting = self._runtimes.get((namespace, runtime))
        if waiting is None:
            return
        self._offer(waiting, name, cause)
        waiting.anything_changed = waiting.anything_changed or cause
        if cause in _OF_THE_POD_ITSELF and self.keeps_reasons_current:
            waiting.pod_changed = waiting.pod_changed or cause
        if cause in _OF_THE_POD_ITSELF and waiting.search is not None:
            waiting.search.sizes_changed(all_classes_woken=self.keeps_reasons_current)
        if (holder := self._holds.holder_of(namespace, runtime, name)) is not None:
            self.wake_class_of(holder, cause)

    def hold_changed(self, pod: RuntimePod, renewed: bool) -> None:
        """A hold began or ended on a Pod, or was renewed and allows other Runs than before."""
        waiting = self._runtimes.get((pod.namespace, pod.runtime))
        if waiting is not None:
            self._offer(waiting, pod.name, WakeupSource.RESERVATION_RELEASED)
            if not renewed:
                waiting.anything_changed = waiting.anything_changed or WakeupSource.RESERVATION_RELEASED

    def rerank(self, group: Group) -> None:
        """The rank of a group has changed."""
        if (runtime := self._runtimes.get((group.namespace, group.runtime))) is not None:
            runtime.order.rerank(group)
            self._changed_runtimes[runtime] = None

    def targets_changed(
        self, namespace: str, labels: LabelSet, before: Targets, after: Targets, cause: WakeupSource
    ) -> None:
        """Requeue the Runs whose prefilters would now get a different answer from the targets."""
        self._namespace_changed(namespace, cause)
        for entry in self._dependencies.answered_otherwise(namespace, labels, before, after):
            self.activate(entry, WakeupSource.TARGET)

    def usage_changed(self, namespace: str, labels: LabelSet, usage: Usage, cause: WakeupSource) -> None:
        """Wake the classes for which `admit` would now read something else."""
        for waiting in self._reading_usage.reading(namespace, labels):
            if waiting.usage_reads is not None and not waiting.usage_reads.hold(usage):
                self._wake(waiting, cause)

    def workspace_changed(self, namespace: str, name: str) -> None:
        """Requeue the Runs that name the workspace."""
        self._namespace_changed(namespace, WakeupSource.WORKSPACE)
        for entry in self._dependencies.naming_workspace(namespace, name):
            self.activate(entry, WakeupSource.WORKSPACE)

    def watched_changed(self, profile: str, keys: Sequence[ReadKey]) -> None:
        """Requeue the Runs whose prefilters read one of these keys, and wake classes for later hooks."""
        for entry in self._dependencies.reading_watched(keys):
            if (
                isinstance(waiting := entry.equivalence_class, EquivalenceClass)
                and waiting.key.profile == profile
            ):
                self.activate(entry, WakeupSource.WATCH)
        for waiting in self._reading_watched.get(profile, {}):
            if any(key in reads for reads in waiting.watch_reads for key in keys):
                self._wake(waiting, WakeupSource.WATCH)

    # Waking

    def flush_changes(self) -> None:
        """Turn the changes noted so far into queue entries."""
        while self._changed_namespaces:
            namespaces, self._changed_namespaces = self._changed_namespaces, {}
            for namespace, cause in namespaces.items():
                for waiting in list(self._any_change.get(namespace, ())):
                    self._wake_for_any_change(waiting, cause)
        if not self._changed_runtimes:
            return
        for runtime in list(self._changed_runtimes):
            self._wake_classes_of(runtime)
            if not runtime.offer.awaits_a_run:
                self._changed_runtimes.pop(runtime, None)

    def wake(self, waiting: EquivalenceClass, cause: WakeupSource) -> None:
        """Try one class again, if it still exists."""
        if self._classes.get(waiting.key) is waiting:
            self._wake(waiting, cause)

    def wake_class_of(self, entry: RunEntry, cause: WakeupSource) -> None:
        """Try the class of a Run again, if the Run waits in one."""
        if isinstance(entry.equivalence_class, EquivalenceClass):
            self._wake(entry.equivalence_class, cause)

    def activate(self, entry: RunEntry, cause: WakeupSource | None) -> None:
        """Queue one Run by itself, whether it waits or not."""
        self.remove(entry)
        entry.wake(cause)
        self._active.push(entry)
        self._counters.woken(cause)

    def activate_profile(self, profile: str) -> None:
        """Queue the waiting Runs of a profile: the objects that it watches have come, or are lost."""
        for waiting in self.classes():
            for entry in waiting.members() if waiting.key.profile == profile else ():
                self.activate(entry, WakeupSource.WATCH)

    def activate_all(self, cause: WakeupSource) -> None:
        """Queue every waiting Run by itself: its profile, or the right to read workspaces, has changed.

        A class whose first Run is being scheduled is dropped too, so that no Run joins a class with the
        dependencies of the old profile.
        """
        for waiting in self.classes():
            for entry in waiting.members():
                self.activate(entry, cause)
            self._drop(waiting)

    # Inside

    def _new_class(
        self, key: ClassKey, entry: RunEntry, dependencies: ProfileDependencies, outcome: Unschedulable
    ) -> EquivalenceClass:
        need = Need(dict(key.request.items())).of(entry.run)
        pace = self.paces.class_created(key.without_holder)
        waiting = EquivalenceClass(key, dependencies, outcome.waiting_message, need, pace)
        self._classes[key] = waiting
        if key[:2] not in self._runtimes:
            self._runtimes[key[:2]] = _WaitingRuntime(key, self._groups, dependencies.holds)
        self._runtimes[key[:2]].classes[waiting] = None
        if dependencies.any_change:
            self._any_change.setdefault(key.namespace, {})[waiting] = None
        return waiting

    def _answered(self, runtime: _WaitingRuntime, waiting: EquivalenceClass, outcome: Unschedulable) -> None:
        """Keep the result of a plan with the class, and index the class by what that result depends on."""
        self._reading_usage.remove(waiting)
        waiting.answered(outcome, self._wakes_at(waiting, outcome))
        self._reading_usage.add(waiting)
        if outcome.watch_reads:
            self._reading_watched.setdefault(waiting.key.profile, {})[waiting] = None
        if waiting.wakes_at is WakesAt.ANY_CHANGE:
            runtime.woken_by_any_change[waiting] = None
        else:
            runtime.woken_by_any_change.pop(waiting, None)

    def _barred(
        self, runtime: _WaitingRuntime, waiting: EquivalenceClass, entry: RunEntry, outcome: Unschedulable
    ) -> None:
        """Only holds keep a Run waiting, so a Run of its class with a shorter timeout may still pass."""
        if waiting.size > 1 and (waiting.awake or waiting.swept):
            waiting.tried(-1)
            runtime.offer.add(outcome.held, WakeupSource.RESERVATION_RELEASED)
        runtime.offer.barred(entry)

    def _first_answered(
        self,
        runtime: _WaitingRuntime,
        waiting: EquivalenceClass,
        entry: RunEntry,
        outcome: Unschedulable,
        view: HoldsView | None,
    ) -> None:
        turn, former_turn = None, waiting.hold_turn
        if view is not None and view.asked and outcome.postfilter is not None:
            turn = HoldTurn(entry.arrival, runtime.changes, view.may_hold, outcome.postfilter.left)
        waiting.first_answered(outcome, turn)
        if former_turn is not None and waiting.hold_turn is None and runtime.search is not None:
            runtime.search.restart()  # whatever woke the class may have changed which Pods it waits for

    def _wakes_at(self, waiting: EquivalenceClass, outcome: Unschedulable) -> WakesAt:
        message = outcome.waiting_message
        if message.limit is not None or message.broken:
            return WakesAt.POD_ITSELF
        if outcome.postfilter is not None and outcome.postfilter.read_candidates:
            return WakesAt.ANY_CHANGE
        lacks_capacity = message.plugin is None or message.plugin in waiting.dependencies.capacity_plugins
        return (
            WakesAt.ENOUGH_CAPACITY
            if lacks_capacity or not self.keeps_reasons_current
            else WakesAt.ANY_CHANGE
        )

    def _offer(self, runtime: _WaitingRuntime, pod: str, cause: WakeupSource) -> None:
        runtime.changes += 1
        runtime.offer.changed(pod, cause)
        if runtime.search is not None:
            runtime.search.pod_changed(pod, runtime.changes)
        self._changed_runtimes[runtime] = None

    def _wake_classes_of(self, runtime: _WaitingRuntime) -> None:
        """Wake the classes that the changes concern, and those whose turn it is to be placed or to hold."""
        if (cause := runtime.pod_changed or runtime.anything_changed) is not None:
            for waiting in runtime.classes if runtime.pod_changed else runtime.woken_by_any_change:
                self._wake(waiting, cause)
            runtime.pod_changed = runtime.anything_changed = None
        if not (runtime.offer or runtime.search):
            return
        pods, changes = self.pods_of(*runtime.key), runtime.changes
        self._groups.advance(*runtime.key)
        if runtime.offer:
            holds = self._holds.of_runtime(*runtime.key)
            shares = self._groups.of_runtime(*runtime.key)
            groups = shares.groups if shares is not None else {}
            for one in runtime.offer.next_candidates(pods, holds, groups, changes, self._clock.now.wall):
                if isinstance(one, RunEntry):
                    self.activate(one, runtime.offer.cause)
                else:
                    self._wake(one, runtime.offer.cause)
        if runtime.search is not None and (asked := runtime.search.next_class(pods, changes)) is not None:
            self._wake(asked, runtime.offer.cause if changes else None)

    def _tidy(self, waiting: EquivalenceClass) -> None:
        """Note that a class may have another first Run, and forget it if it has none."""
        if not waiting.size and not waiting.in_cycle:
            self._drop(waiting)
        elif (runtime := self._runtimes.get(waiting.key[:2])) is not None and waiting in runtime.classes:
            runtime.order.moved(waiting)
            self._changed_runtimes[runtime] = None

    def _drop(self, waiting: EquivalenceClass) -> None:
        key = waiting.key
        if self._classes.get(key) is not waiting:
            return
        waiting.void()
        del self._classes[key]
        self.paces.class_dropped(key.without_holder, waiting.pace)
        discard(self._any_change, key.namespace, waiting)
        discard(self._reading_watched, key.profile, waiting)
        self._reading_usage.remove(waiting)
        runtime = self._runtimes[key[:2]]
        del runtime.classes[waiting]
        runtime.woken_by_any_change.pop(waiting, None)
        runtime.order.remove(waiting)
        self._changed_runtimes[runtime] = None
        if not runtime.classes:
            del self._runtimes[runtime.key], self._changed_runtimes[runtime]
            if runtime.search is not None:
                runtime.search.restart()  # a paused search refers to itself

    def _wake(self, waiting: EquivalenceClass, cause: WakeupSource | None) -> None:
        if waiting.awake:
            return
        waiting.wake(cause)
        if not waiting.in_cycle:
            self._active.push_class(waiting)
        self._counters.woken(cause)

    def _wake_for_any_change(self, waiting: EquivalenceClass, cause: WakeupSource) -> None:
        if not waiting.dependencies.prefilter_again:
            self._wake(waiting, cause)
            return
        for entry in waiting.members():
            self.activate(entry, cause)

    def _namespace_changed(self, namespace: str, cause: WakeupSource) -> None:
        if namespace in self._any_change:
            self._changed_namespaces.setdefault(namespace, cause)
