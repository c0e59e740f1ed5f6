"""Chooses the sleeping classes that a sweep tries.

A plan calls the filters for each Pod that has changed since the last plan of its class. To plan all classes
of a long queue would therefore cost their number times that of the Pods, in each sweep.

Most of these plans cannot place a Run, whatever wakeup was lost and whatever outside data says: no Pod has
capacity for the class, or a supplied plugin's limit is as full as it was. Such a class is *blocked*. A sweep
tries all classes that are not blocked, and only some of the blocked ones, in turn. Their plans keep the
waiting messages true.

Whether a class is blocked is computed from the cache and the holds alone. It relies on no record of changes
and on no index, because the sweep must recover from a defect in those.

Tests: `tests/engine/scheduling_queue/wakeups/test_sweep_of_long_queue.py`.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from fractions import Fraction
from operator import attrgetter

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass, WakesAt
from kruntimes_core.engine.scheduling_queue.holds import Holds
from kruntimes_core.framework.runtime import Held
from kruntimes_core.model.hold import cannot_delay
from kruntimes_core.model.pod import RuntimePod, offers_capacity
from kruntimes_core.model.snapshot import Pods

TRIES_PER_SWEEP = 500
"""How many classes of one Runtime a sweep tries even if they are blocked."""

_Amounts = Mapping[str, int | Fraction]


class Sweep:
    """Orders the classes of each sweep, and says which of them need no plan."""

    def __init__(self) -> None:
        self._skippable: dict[EquivalenceClass, _FreeCapacity] = {}
        """The classes that are skipped if they are blocked, with what was free when their sweep began."""

    def begin(
        self, sleeping: Iterable[EquivalenceClass], cache: Cache, holds: Holds, now: datetime
    ) -> list[EquivalenceClass]:
        """Exempt the classes that were skipped most often from skipping, and return all in their order."""
        by_runtime: dict[tuple[str, str], list[EquivalenceClass]] = {}
        for waiting in sleeping:
            by_runtime.setdefault(waiting.key.runtime_key, []).append(waiting)

        ordered = []
        for runtime, classes in by_runtime.items():
            classes.sort(key=attrgetter("skipped_sweeps"), reverse=True)
            others = classes[TRIES_PER_SWEEP:]
            if others:
                capacity = _FreeCapacity(cache.pods_of(*runtime), holds.of_runtime(*runtime), now)
                self._skippable.update(dict.fromkeys(others, capacity))
            # These are spread among the others, so that no long row of skipped classes blocks the engine.
            for index, waiting in enumerate(classes[:TRIES_PER_SWEEP]):
                self._skippable.pop(waiting, None)  # the last sweep may not have reached it
                ordered.append(waiting)
                ordered += others[index::TRIES_PER_SWEEP]
        return ordered

    def skips(self, waiting: EquivalenceClass, cache: Cache) -> bool:
        """Return whether the sweep skips a class that it has reached, and count that in the class."""
        capacity = self._skippable.pop(waiting, None)
        is_skipped = capacity is not None and _is_blocked(waiting, capacity, cache)
        waiting.skipped_sweeps = waiting.skipped_sweeps + 1 if is_skipped else 0
        return is_skipped


def _is_blocked(waiting: EquivalenceClass, capacity: _FreeCapacity, cache: Cache) -> bool:
    """Return whether a plan of the class could change nothing but its reason for waiting."""
    first = waiting.first()
    # A stateful plugin, or one that takes `snapshot`, may declare the Run invalid in any plan.
    if first is None or waiting.dependencies.read_anything:
        return False
    chance = waiting.hold_chance
    claims_pods = chance is not None and chance.left is not chance.given
    if first.holder or claims_pods:  # it keeps Pods from other Runs
        return False
    if first.observation.message != first.waiting_text:  # the write of its message may have failed
        return False
    if waiting.wakes_at is WakesAt.POD_ITSELF:
        # Such a class is offered no capacity. So it needs its plan even if the Pods are full just now.
        return _is_at_same_limit(waiting, cache)
    return not capacity.may_serve(waiting, first)


def _is_at_same_limit(waiting: EquivalenceClass, cache: Cache) -> bool:
    """Return whether a supplied plugin's `admit` has rejected the class for a usage that has not changed."""
    reads = waiting.usage_reads
    plugin = waiting.message.plugin
    if reads is None or plugin not in waiting.dependencies.admit_by_usage_alone:
        return False
    namespace = waiting.key.namespace
    if not reads.is_valid_for(namespace, cache.usage(namespace)):
        return False
    return all(scope is not None for scope, _, _ in reads) or reads.is_valid_for(None, cache.cluster_usage())


class _FreeCapacity:
    """What is free on the Pods of one Runtime, in a form that is quick to compare with many classes."""

    def __init__(self, pods: Pods, holds: Mapping[str, Held], now: datetime) -> None:
        self._now = now
        with_slot = [pod for pod in pods.values() if pod.available and pod.free("runs") >= 1]
        usable = [pod for pod in with_slot if offers_capacity(pod)]
        self._for_tied = _largest(with_slot)
        self._not_held = _largest(pod for pod in usable if pod.name not in holds)
        self._held = [(_free(pod), holds[pod.name]) for pod in usable if pod.name in holds]

    def may_serve(self, waiting: EquivalenceClass, first: RunEntry) -> bool:
        """Return False only if capacity and holds keep every Run of the class off every Pod."""
        need = waiting.need
        # A Run that is tied to a Pod may use it although it is held or retired.
        for free in self._for_tied if need.may_be_tied else self._not_held:
            if _covers(free, need.request):
                return True
        for free, held in self._held:
            if not _covers(free, need.request):
                continue
            if cannot_delay(held.hold, need, self._now) or not held.binds(waiting.group, first.order):
                return True
        return False


def _largest(pods: Iterable[RuntimePod]) -> list[_Amounts]:
    """Return what is free on these Pods, without the amounts that another Pod's amounts cover."""
    largest: list[_Amounts] = []
    for free in map(_free, pods):
        if not any(_covers(other, free) for other in largest):
            largest = [other for other in largest if not _covers(free, other)]
            largest.append(free)
    return largest


def _free(pod: RuntimePod) -> _Amounts:
    return {resource: pod.free(resource) for resource in pod.capacity}


def _covers(free: _Amounts, amounts: _Amounts) -> bool:
    for resource, amount in amounts.items():  # noqa: SIM110 - faster
        if amount > free.get(resource, 0):
            return False
    return True
