"""The search for the next holder: a Run may begin a hold only on a Pod that no Run before it waits for.

A Run *waits for* a Pod if it could hold it: it has no hold yet, and lacks only capacity that will be freed
there. After each change, the search goes through the classes of the Runtime in the order of the queue. It has
the first Run of each class planned with the Pods that are left as its candidates, and the plan says which
Pods are left after that Run. The search stops when none is, which is usually after the first class.

For example, the first Run needs a GPU, and waits for the one Pod that has some. The second Run may then hold
any other Pod. It waits for all of them, whether or not the plugin gives it a hold, so the third Run is not
asked.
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
    """The search in one Runtime. A set of Pods is None if it stands for all Pods."""

    def __init__(self, classes: WaitingClasses) -> None:
        self._classes = classes
        self._changed_at: dict[str, int] = {}
        """For each Pod whose Runs or hold changed, the count of the Runtime's changes at that time."""
        self._all_sizes: set[Capacity] | None = None
        self._order_version = -1
        self._remaining: Iterator[EquivalenceClass] | None = None
        """The classes that the search has not reached; None if it has to begin again."""
        self._asked: EquivalenceClass | None = None
        self._left: frozenset[str] | None = None
        self._sizes: set[Capacity] | None = None
        """The capacities of the Pods that are left; None as long as the first class may well be the last."""

    def may_hold(self, waiting: EquivalenceClass) -> frozenset[str] | None:
        """The Pods on which the first Run of a class may begin a hold now."""
        return self._left if waiting is self._asked else NO_PODS

    def restart(self) -> None:
        """Begin again with the first class."""
        self._remaining = self._asked = None

    def pod_changed(self, pod: str, changes: int) -> None:
        """The Runs or the hold on a Pod have changed."""
        self._changed_at[pod] = changes
        self.restart()

    def sizes_changed(self, all_classes_woken: bool) -> None:
        """A Pod has come, gone or changed itself."""
        self._all_sizes = None
        if all_classes_woken:  # no earlier turn counts any more, so the names of former Pods can go
            self._changed_at = {}

    def next_class(self, pods: Pods, changes: int) -> EquivalenceClass | None:
        """The class whose first Run has to be planned next; None if the search is over."""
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
        """Go past a class, if its last turn still says which Pods it waits for."""
        turn, first, left = waiting.hold_turn, waiting.first(), self._left
        # Not by the key of the class: a Run whose hold has ended stays in its class until its next plan.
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
