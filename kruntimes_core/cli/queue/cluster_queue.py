"""Gets the queue of a cluster from its leader's page `/queue`, or from a plan on the live objects."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from time import sleep
from typing import cast

from kruntimes_core.cli.cluster_access import ClusterAccess, PageError, SchedulerUnreachableError, both_failed
from kruntimes_core.cli.live_planner import LivePlanner
from kruntimes_core.cli.scheduler_configuration import unasked_error
from kruntimes_core.engine.pending_runs import PendingState
from kruntimes_core.explanation.queue_document import QUEUE_API_VERSION
from kruntimes_core.explanation.queue_format import GroupDocument, QueueDocument, QueuedRunDocument
from kruntimes_core.model.messages import InputError, wrong_format
from kruntimes_core.output.screen import has_no_reader, own_output, print_note
from kruntimes_core.planner.last_word_documents import last_word_notes, reported_groups

_POLL_SECONDS = 2.0
# Poll less often when it is costly: a plan lists all Runs and Pods, and listing Runs visits each one.
_SLOW_POLL_SECONDS = 15.0
_MANY_RUNS = 10_000


@dataclass(frozen=True, slots=True)
class ClusterQueue:
    """Reads the queue of a namespace, or of all for None, and lists its first `runs` Runs."""

    access: ClusterAccess
    planner: LivePlanner
    namespace: str | None
    runs: int

    def by_scheduler(self) -> QueueDocument:
        """Ask the leader for its queue, and fall back to a plan. Raise `InputError` if both fail."""
        try:
            document = self.access.get("/queue", {"namespace": self.namespace or "", "runs": str(self.runs)})
        except (SchedulerUnreachableError, PageError) as error:
            self.access.disconnect()  # another scheduler may lead by the next time
            return self._fall_back_to_plan(f"the scheduler gave no queue: {error}", error)
        if problem := wrong_format(document, QUEUE_API_VERSION, QueueDocument.__required_keys__):
            return self._fall_back_to_plan(problem)
        return cast("QueueDocument", document)

    def by_plan(self, unreachable: InputError | None = None) -> QueueDocument:
        """Compute the queue from a plan with the local plugins, and from the scheduler's last words.

        unreachable: see `SetupChoice.for_cluster`.
        Raises: `InputError` if the plugins cannot be built or the cluster cannot be read.
        """
        world = self.access.read(self.namespace).world
        planner, last_words, setup = self.planner.planned(
            self.access, world, self.namespace, unreachable=unreachable
        )
        document = self.planner.calls.call(
            lambda: planner.queue(self.runs, reported_groups(last_words.left_out))
        )
        if setup.problem:
            document["basis"]["configurationProblem"] = setup.problem
        notes = document["basis"]["notes"]
        placed = {decision["uid"] for decision in planner.decision_documents() if decision["pod"]}
        notes += [*last_word_notes(last_words.differing(placed)), *last_words.events_note()]
        notes.extend(setup.warnings)
        if document["states"][PendingState.QUEUED]:
            notes.append("the queued Runs fit now: if they stay Pending, check that a scheduler is running")
        notes.extend(planner.skipped_reserves)
        notes.extend(error.with_place for error in planner.plugin_errors)
        return document

    def _fall_back_to_plan(self, problem: str, scheduler_error: Exception | None = None) -> QueueDocument:
        """Compute the queue by a plan, and add a note that says why the scheduler did not give it."""
        unreachable = unasked_error() if isinstance(scheduler_error, SchedulerUnreachableError) else None
        try:
            document = self.by_plan(unreachable)
        except InputError as error:
            raise both_failed(error, problem, scheduler_error) from error
        document["basis"]["notes"].insert(0, problem)
        return document


def changes(read: Callable[[], QueueDocument]) -> Iterator[QueueDocument]:
    """Poll the queue, and yield it at once and after each change, while the output has a reader.

    Only the first read raises `InputError`. Later failures become notes, so that the watch outlasts an
    outage.
    """
    document = read()
    problem = ""
    yield document
    while not has_no_reader(own_output()):
        sleep(_SLOW_POLL_SECONDS if problem or _was_costly(document) else _POLL_SECONDS)
        before = document
        try:
            document = read()
        except InputError as error:
            if str(error) != problem:
                print_note(f"warning: {error}; trying again")
            problem = str(error)
            continue
        if problem or _without_times(document) != _without_times(before):
            problem = ""
            yield document


def _was_costly(document: QueueDocument) -> bool:
    """Return whether the document took a plan, or made the scheduler visit many Runs."""
    looked_at = sum(document["states"].values()) if document["runs"] else 0
    return document["basis"]["source"] != "host" or looked_at > _MANY_RUNS


def _without_times(queue: QueueDocument) -> object:
    """Return what the queue says, without the values that change merely because time passes."""
    groups: list[GroupDocument] = [
        {**group, "since": "", "ageSeconds": 0, "nextTry": None, "lastExpectedStartSeconds": None}
        for group in queue["groups"]
    ]
    runs: list[QueuedRunDocument] = [
        {**run, "nextTry": None, "expectedStartSeconds": None} for run in queue["runs"]
    ]
    missing = [entry["text"] for entry in queue["missingPods"]]
    holds = [(hold["run"], hold["pod"]) for hold in queue["holds"]]
    pauses = [paused["text"] for paused in queue["pausedPods"]]
    return queue["basis"]["source"], groups, runs, missing, pauses, holds, queue["shares"], queue["limits"]
