"""The search for the next holder: a Run may begin a hold only on a Pod that no Run ahead of it waits for.

A Run *waits for* a Pod if it could hold that Pod: it has no hold yet, and it lacks only capacity that will be
freed there. After each change, the search goes through the classes of the Runtime in queue order. It gives
each class a *turn*, in which the first Run is planned with the remaining Pods as its candidates. The plan
reports which of these Pods the Run does not wait for, and those remain for the next class. The search stops
when no Pod remains, which is usually after the first class.

For example, the first Run needs a GPU and waits for the only Pod that has one. The second Run may then hold
any other Pod. It waits for all of them, whether or not the plugin gives it a hold, so the third Run gets no
turn.
"""

from __future__ import annotations

from collections.abc import Iterator

from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass, HoldTurn
from kruntimes_core.engine.scheduling_queue.need_index import Need
from kruntimes_core.engine.scheduling_queue.waiting_classes import WaitingClasses
from kruntimes_core.framework.runtime import NO_PODS
from kruntimes_core.model.pod import Capacity, fits
from kruntimes_core.model.snapshot import Pods


class HoldSearch:
    """The state of the search in one Runtime. Where a set of Pods is expected, None stands for all Pods."""

    def __init__(self, classes: WaitingClasses) -> None:
        self._classes = classes
        self._changed_at: dict[str, int] = {}
        """For each Pod that has changed, the value of `WaitingRuntime.changes` at its last change."""
        self._all_sizes: set[Capacity] | None = None
        self._order_version = -1
        self._remaining: Iterator[EquivalenceClass] | None = None
        """The classes that the search has not reached yet. None if the search has to begin again."""
        self._asked: EquivalenceClass | None = None
        """The class whose turn it is."""
        self._left: frozenset[str] | None = None
        """The Pods that no class so far waits for."""
        self._sizes: set[Capacity] | None = None
        """The capacities of the Pods in `_left`. Computed late, as the first class is often the last."""

    def may_hold(self, waiting: EquivalenceClass) -> frozenset[str] | None:
        """Return the Pods on which the first Run of a class may begin a hold now, or None for all Pods.

        The set is empty unless it is the turn of this class.
        """
        return self._left if waiting is self._asked else NO_PODS

    def restart(self) -> None:
        """Make the next call of `next_class` begin with the first class. Until then, no class has a turn."""
        self._remaining = self._asked = None

    def pod_changed(self, pod: str, changes: int) -> None:
        """Record that a Pod, its Runs or its hold changed, and restart the search."""
        self._changed_at[pod] = changes
        self.restart()

    def sizes_changed(self, all_classes_woken: bool) -> None:
        """Forget the cached Pod capacities, after a Pod was added, removed or changed.

        all_classes_woken: whether the change wakes every class. If so, the recorded changes of Pods are
        forgotten too.
        """
        self._all_sizes = None
        if all_classes_woken:  # all earlier turns are outdated, so the names of deleted Pods can be dropped
            self._changed_at = {}

    def next_class(self, pods: Pods, changes: int) -> EquivalenceClass | None:
        """Advance the search, and return the class whose turn it is now, or None if the search is over.

        The caller must wake that class. The same class is returned until its first Run has been planned.
        Classes that are too large for the remaining Pods, or whose last turn is still valid, are skipped.
        """
        self._classes.refresh()
        if self._remaining is None or self._order_version != self._classes.version:
            self._order_version, self._asked = self._classes.version, None
            self._left = self._sizes = None
            self._remaining = self._classes.matching(self._large_enough)
        waiting = self._asked or self._following()
        while waiting is not None and self._pass(waiting, pods, changes):
            waiting = self._following()
        self._asked = waiting
        return waiting

    def _following(self) -> EquivalenceClass | None:
        return next(self._remaining, None) if self._remaining and self._left != NO_PODS else None

    def _pass(self, waiting: EquivalenceClass, pods: Pods, changes: int) -> bool:
        """Return whether the search can skip a class without planning its first Run.

        It can if the class is empty, if that Run has a hold, or if its last turn still shows which Pods it
        waits for. Those Pods are then removed from `_left`.
        """
        turn, first, left = waiting.hold_turn, waiting.first(), self._left
        # Check the Run and not `key.holder`: after its hold ends, a Run keeps its class until its next plan.
        if first is None or first.holder:
            return True
        if turn is None or turn.arrival != first.arrival or waiting.awake:
            return False
        if turn.changes == changes and turn.given == left:
            if turn.left is not left or self._sizes is None:
                self._left, self._sizes = turn.left, self._sizes_of(turn.left, pods)
            return True
        return left is not None and self._waits_for_none(turn, left)

    def _waits_for_none(self, turn: HoldTurn, left: frozenset[str]) -> bool:
        """Return whether a turn showed that its Run waits for none of `left`, and none has changed since."""
        if turn.left is not None and not left <= turn.left:
            return False
        return all(self._changed_at.get(pod, 0) <= turn.changes for pod in left)

    def _sizes_of(self, names: frozenset[str] | None, pods: Pods) -> set[Capacity]:
        if names is not None:
            return {pods[name].capacity for name in names if name in pods}
        if self._all_sizes is None:
            self._all_sizes = {pod.capacity for pod in pods.values()}
        return self._all_sizes

    def _large_enough(self, need: Need) -> bool:
        return self._sizes is None or any(fits(size, {}, need.request) for size in self._sizes)
