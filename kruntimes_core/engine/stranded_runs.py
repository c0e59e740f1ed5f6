"""Stranded Runs: a Scheduled Run whose Pod is gone has never run, and nothing else would move it on.

The engine takes such a bind back in three steps: it looks the Pod up, reads the Run, and sends one guarded
patch to Pending. The cache only makes a Run a suspect, because the watch of Pods may lag, and reports a Pod
that lost its label as deleted. If a step fails, all three are repeated after a backoff.

The lookup is a consistent list of the Pods of that name, without the label selector, and serves all Runs of
the Pod. A Run is stranded if no Pod has its `assignedPodUID`, or if that Pod is Succeeded or Failed. If the
Run has no UID, the name decides. A Pod that has only lost its label is looked up again, with backoff, for as
long as it has Scheduled Runs. The patch removes `assignedPod` and `assignedPodUID`, and leaves `attempt` as
it is.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from kruntimes_core.engine.api_calls import (
    Applied,
    CallPriority,
    CallQueue,
    Found,
    OutcomeUnknown,
    PendingTakeBack,
    Read,
    ReadAnswer,
    Write,
    WriteAnswer,
)
from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import Timers
from kruntimes_core.engine.runs import RunEntry, Runs
from kruntimes_core.engine.scheduling_queue import RunBackoff
from kruntimes_core.model.run import Phase, RunObservation

_PodKey = tuple[str, str]
"""(namespace, name)."""
_Placement = tuple[str | None, str | None, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class PodLookup:
    """A consistent list of the Pods of one name, whatever their labels."""

    namespace: str
    name: str
    placements: Mapping[RunEntry, _Placement]
    """The Runs that were on this Pod before the list began; it is no evidence about a later bind."""

    priority = CallPriority.OTHER


@dataclass(frozen=True, slots=True)
class PodFound:
    """The Pod that bears the name. ended: whether its phase is Succeeded or Failed."""

    uid: str
    ended: bool


@dataclass(frozen=True, slots=True)
class PodNotFound:
    """No Pod bears the name."""


LookupAnswer = PodFound | PodNotFound | OutcomeUnknown


class _Step(Enum):
    LOOKUP = auto()
    READ = auto()
    WRITE = auto()


@dataclass(slots=True, eq=False)
class _Suspect:
    """A Scheduled Run whose Pod the cache does not show alive."""

    step: _Step = _Step.LOOKUP
    gone: _Placement | None = None
    """The placement whose Pod the last lookup showed to be gone."""
    unanswered: Write | None = None
    """A take-back with an unknown outcome. It counts once the Run is seen as Pending."""


@dataclass(slots=True, eq=False)
class _AssignedPod:
    """The Scheduled Runs that are assigned to one Pod name."""

    key: _PodKey
    living_uid: str | None
    """Of the Pod that bears the name in the cache, unless it has ended."""
    runs: dict[RunEntry, _Suspect | None] = field(default_factory=dict)
    lookups: int = 0
    """Since a Run last became a suspect; they lengthen the backoff."""
    sent: PodLookup | None = None
    resting: bool = False
    """The next lookup waits for its backoff."""


class StrandedRuns:
    """Finds stranded Runs and takes them back. A Scheduled Run on a living Pod causes no request."""

    def __init__(
        self, runs: Runs, cache: Cache, calls: CallQueue, timers: Timers, backoff: RunBackoff
    ) -> None:
        self.taken_back = 0
        self.listeners: list[Callable[[Write], None]] = []
        """Called with each take-back that was applied."""
        self._runs = runs
        self._cache = cache
        self._calls = calls
        self._timers = timers
        self._backoff = backoff
        self._pods: dict[_PodKey, _AssignedPod] = {}
        self._pod_of: dict[RunEntry, _AssignedPod] = {}
        self._due: dict[_AssignedPod, None] = {}
        """The Pods whose lookup waits for its turn, in order."""

    def __len__(self) -> int:
        return len(self._pod_of) + len(self._pods) + len(self._due)

    # What makes a Run a suspect

    def run_changed(self, entry: RunEntry) -> None:
        """A Run is new, has a new version, or was removed."""
        seen, pod = entry.observation, self._pod_of.get(entry)
        scheduled = seen.phase is Phase.SCHEDULED and self._runs.get(entry.key) is entry
        name = seen.assigned_pod if scheduled else None
        if pod is not None and pod.key[1] != name:
            self._leave(pod, entry)
            pod = None
        if name is None:
            return
        if pod is None:
            key = (seen.run.namespace, name)
            pod = self._pods.get(key) or _AssignedPod(key, self._cache.pods.living_uid(*key))
            self._pod_of[entry] = self._pods[key] = pod
        suspect = pod.runs.setdefault(entry, None)
        if suspect is not None and suspect.step is _Step.WRITE:
            # The patch repeats the conditions of the version that was read.
            self._repeat(pod, entry, suspect)
        self._judge(pod, entry)

    def pod_changed(self, namespace: str, name: str) -> None:
        """The cache has news about a Pod."""
        pod = self._pods.get((namespace, name))
        if pod is not None and (uid := self._cache.pods.living_uid(namespace, name)) != pod.living_uid:
            pod.living_uid = uid
            for entry in pod.runs:
                self._judge(pod, entry)

    def pods_listed(self) -> None:
        """The cache has news about any Pod."""
        for key in self._pods:
            self.pod_changed(*key)

    def stand_down(self) -> None:
        """Discard all evidence: it may be old by the time the engine decides again."""
        for entry, pod in self._pod_of.items():
            if (suspect := pod.runs[entry]) is not None:
                self._repeat(pod, entry, suspect)

    # The three steps

    @property
    def lookup_waits(self) -> bool:
        """Whether a lookup may be waiting for its turn."""
        return bool(self._due)

    def next_lookup(self) -> PodLookup | None:
        """The next lookup; one serves all suspects of a Pod. From then on it counts as sent."""
        while self._due:
            pod = next(iter(self._due))
            del self._due[pod]
            placements = {entry: _placement(entry.observation) for entry in _awaiting_lookup(pod)}
            if placements and pod.sent is None:
                pod.lookups += 1
                pod.sent = PodLookup(namespace=pod.key[0], name=pod.key[1], placements=placements)
                return pod.sent
        return None

    def looked_up(self, lookup: PodLookup, answer: LookupAnswer) -> None:
        """Read the Runs whose Pod is gone."""
        pod = self._pods.get((lookup.namespace, lookup.name))
        if pod is None or pod.sent is not lookup:
            return
        pod.sent = None
        for entry, placement in lookup.placements.items():
            suspect = pod.runs.get(entry)
            if suspect is not None and _shows_gone(answer, uid=placement[1]):
                suspect.step, suspect.gone = _Step.READ, placement
                self._calls.read(entry)
        # No watch tells when a living Pod without the label goes, so such a Pod is looked up again and again.
        if _awaiting_lookup(pod):
            self._rest(pod, answer.retry_after if isinstance(answer, OutcomeUnknown) else None)

    def read(self, read: Read, answer: ReadAnswer) -> None:
        """Queue the take-back of a Run that is still where it was. The cache has the answer already."""
        found = self._find(read.namespace, read.uid)
        if found is None or found[2].step is not _Step.READ:
            return
        pod, entry, suspect = found
        seen = entry.observation
        if not isinstance(answer, Found):
            # The engine repeats a read that failed, but by then the evidence is old.
            suspect.gone = None
        elif (
            answer.conditions is not None
            and answer.observation.version == seen.version
            and _placement(seen) == suspect.gone
        ):
            suspect.step = _Step.WRITE
            self._calls.put(entry, PendingTakeBack(answer.conditions, pod.key[1]))
        else:
            self._repeat(pod, entry, suspect)

    def written(self, write: Write, answer: WriteAnswer) -> None:
        """Handle the answer to a take-back. The Run is queued when it is seen as Pending, like any other."""
        entry = self._runs.get((write.namespace, write.uid))
        if entry is not None and self._calls.in_flight(entry) is write:
            self._calls.answered(entry)
        pending = entry is not None and entry.observation.phase is Phase.PENDING
        if isinstance(answer, Applied) or (isinstance(answer, OutcomeUnknown) and pending):
            self._count(write)
        found = self._find(write.namespace, write.uid)
        if found is None:
            return
        pod, entry, suspect = found
        if isinstance(answer, Applied | OutcomeUnknown):
            suspect.unanswered = write if isinstance(answer, OutcomeUnknown) else None
        # Also after a success: if the watch does not show the Run before the backoff ends, a read does.
        self._repeat(pod, entry, suspect, None if isinstance(answer, Applied) else answer.retry_after)

    # Inside

    def _find(self, namespace: str, uid: str) -> tuple[_AssignedPod, RunEntry, _Suspect] | None:
        entry = self._runs.get((namespace, uid))
        if entry is None or (pod := self._pod_of.get(entry)) is None:
            return None
        suspect = pod.runs[entry]
        return (pod, entry, suspect) if suspect is not None else None

    def _judge(self, pod: _AssignedPod, entry: RunEntry) -> None:
        """Make the Run a suspect, or clear it, by what the cache shows."""
        alive = pod.living_uid is not None and entry.observation.assigned_pod_uid in (None, pod.living_uid)
        suspect = pod.runs[entry]
        if alive and suspect is not None:
            pod.runs[entry] = None
            self._drop_write(entry)
        elif not alive and suspect is None:
            pod.runs[entry] = _Suspect()
            pod.lookups = 0
            self._due[pod] = None

    def _leave(self, pod: _AssignedPod, entry: RunEntry) -> None:
        """The Run is not Scheduled on this Pod any more."""
        del self._pod_of[entry]
        suspect = pod.runs.pop(entry)
        if not pod.runs:
            del self._pods[pod.key]
            self._due.pop(pod, None)
        if suspect is not None:
            self._drop_write(entry)
            if suspect.unanswered is not None and entry.observation.phase is Phase.PENDING:
                self._count(suspect.unanswered)

    def _repeat(
        self, pod: _AssignedPod, entry: RunEntry, suspect: _Suspect, at_least: float | None = None
    ) -> None:
        """Begin again with the lookup, after a backoff. at_least: seconds that the API server asked for."""
        suspect.step = _Step.LOOKUP
        self._drop_write(entry)
        self._rest(pod, at_least)

    def _rest(self, pod: _AssignedPod, at_least: float | None) -> None:
        def end() -> None:
            pod.resting = False
            self._due[pod] = None

        if not pod.resting:
            pod.resting = True
            self._timers.at(self._backoff.until(pod.lookups, at_least), lambda: bool(pod.runs), end)

    def _drop_write(self, entry: RunEntry) -> None:
        if isinstance(self._calls.pending(entry), PendingTakeBack):
            self._calls.drop(entry)

    def _count(self, write: Write) -> None:
        self.taken_back += 1
        for listener in self.listeners:
            listener(write)


def _awaiting_lookup(pod: _AssignedPod) -> list[RunEntry]:
    return [entry for entry, one in pod.runs.items() if one is not None and one.step is _Step.LOOKUP]


def _placement(seen: RunObservation) -> _Placement:
    """What a lookup is evidence about. A UID never comes back. A name may, and the Run may have been bound to
    it anew, so without a UID the evidence holds for one version of the Run only.
    """
    return seen.assigned_pod, seen.assigned_pod_uid, "" if seen.assigned_pod_uid else seen.version


def _shows_gone(answer: LookupAnswer, uid: str | None) -> bool:
    if isinstance(answer, PodFound):
        return answer.ended or uid not in (None, answer.uid)
    return isinstance(answer, PodNotFound)
