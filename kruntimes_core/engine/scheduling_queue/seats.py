"""Between namespaces, a freed seat of a limit on `cluster_usage` goes to the Run that has waited longest.

The order of the active queue is not enough for that. The oldest Run may be behind one that needs no seat or
fits no Pod, and its profile may be busy. So the rule is checked just before a Pod is reserved.

A Run has a *claim* if `admit` has rejected it, a sum that `admit` read has fallen since, and the Run is about
to be tried again. A Run that has found a Pod *gives way* if it would add to such a sum, and the claim is that
of an older Run in another namespace. It returns to the queue, and its namespace is skipped until that claim
has ended. It is now known to be next in its namespace and to fit, so it has the only claim there.

A namespace thus waits only for an older Run than its own, and no namespaces can wait for each other.
"""

from __future__ import annotations

from collections.abc import Set

from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.dependency_index import UsageIndex
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.queue_sort import seniority
from kruntimes_core.framework.runtime.admission import UsageReads
from kruntimes_core.model.usage import NO_USAGE, Usage

_ABOUT_TO_BE_TRIED = (Stage.QUEUED, Stage.SCHEDULING)


class Seats:
    """The claims to freed seats, and the namespaces that give way to them."""

    def __init__(self, active: ActiveQueue, clock: EngineClock) -> None:
        self._giving_way = active.giving_way
        self._clock = clock
        self.usage: Usage = NO_USAGE
        """The usage of the cluster after its latest change."""
        self.paused: Set[str] = frozenset()
        """The namespaces that get no cycle, and so have no claims."""
        self.rejected = UsageIndex()
        """The classes whose latest result is a rejection by `admit`, whether they are asleep or awake."""
        self.outside: dict[RunEntry, UsageReads] = {}
        """What `admit` read for the Runs that have left such a class to be tried, or have given way."""
        self._next: dict[str, RunEntry] = {}
        """The Run that has given way in each namespace, until it has been tried again."""

    def tried(self, entry: RunEntry, reads: UsageReads) -> None:
        """Let a Run keep its claim, although it leaves its class for a cycle and may be queued by itself."""
        if _reads_the_cluster(reads):
            self.outside[entry] = reads

    def give_way(self, entry: RunEntry, reads: UsageReads) -> bool:
        """Return whether a Run that has found a Pod must give way. If so, the caller must queue it again."""
        if not _reads_the_cluster(reads):
            return False
        rival = self._rival_of(entry)
        if rival is None:
            return False
        self.outside[entry] = reads
        self._next[entry.run.namespace] = entry
        self._giving_way[entry.run.namespace] = rival
        return True

    def forget(self, entry: RunEntry) -> None:
        """End the claim of a Run that is in `outside`, and let its namespace go on if it has given way."""
        del self.outside[entry]
        namespace = entry.run.namespace
        if self._next.get(namespace) is entry:
            del self._next[namespace]
            self._giving_way.pop(namespace, None)

    def update(self) -> None:
        """Forget the Runs that have been tried, and let the namespaces go on that have nobody to wait for."""
        for entry in [entry for entry in self.outside if entry.stage not in _ABOUT_TO_BE_TRIED]:
            self.forget(entry)
        for namespace, rival in list(self._giving_way.items()):
            entry = self._next[namespace]
            if self._goes_before(rival, entry):
                continue
            next_rival = self._rival_of(entry)
            if next_rival is None:
                del self._giving_way[namespace]
            else:
                self._giving_way[namespace] = next_rival

    def _rival_of(self, entry: RunEntry) -> RunEntry | None:
        """Return the oldest Run to which this one must give way, or None."""
        classes = self.rejected.reading(None, entry.run.labels)
        firsts = [waiting.first() for waiting in classes if waiting.key.namespace != entry.run.namespace]
        rivals = [one for one in (*firsts, *self.outside) if one and self._goes_before(one, entry)]
        return min(rivals, key=lambda rival: seniority(rival, self._clock.now), default=None)

    def _goes_before(self, rival: RunEntry, entry: RunEntry) -> bool:
        """Return whether `rival` is older, is in another namespace, and claims what `entry` would use."""
        namespace = rival.run.namespace
        if namespace == entry.run.namespace or namespace in self.paused:
            return False
        next_there = self._next.get(namespace)
        if next_there not in (None, rival):
            return False
        if seniority(rival, self._clock.now) > seniority(entry, self._clock.now):
            return False
        reads = self._reads_of(rival)
        sums = [(label, value) for scope, label, value in reads if scope is None]
        shared = [(label, value) for label, value in sums if entry.run.labels.get(label, "") == value]
        if next_there is rival:
            return bool(shared)
        return any(self._has_fallen(reads, label, value) for label, value in shared)

    def _reads_of(self, entry: RunEntry) -> UsageReads:
        """Return what `admit` read for a Run that is about to be tried again. For any other, it is empty."""
        waiting = entry.equivalence_class
        reads = None
        if isinstance(waiting, EquivalenceClass):
            if waiting.awake and waiting.message.limit is not None:
                reads = waiting.usage_reads
        elif entry.stage in _ABOUT_TO_BE_TRIED:
            reads = self.outside.get(entry)
        return reads or UsageReads()

    def _has_fallen(self, reads: UsageReads, label: str, value: str) -> bool:
        """Return whether some amount of a sum is smaller now than `admit` saw it, or was unknown then."""
        seen = reads[None, label, value]
        current = self.usage.of(label, value)
        return seen is None or any(current.get(resource, 0) < amount for resource, amount in seen.items())


def _reads_the_cluster(reads: UsageReads) -> bool:
    return any(namespace is None for namespace, _, _ in reads)
