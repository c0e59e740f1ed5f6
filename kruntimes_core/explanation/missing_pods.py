"""Counts how many more Pods would place a Runtime's waiting Runs, by adding Pods to a replay."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import dropwhile

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.decisions import Tier
from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.explanation.backlog import RUNS_PER_STEP, Backlog, Standing, Waiter, backlog_of
from kruntimes_core.explanation.changes import AddPod, Situation
from kruntimes_core.explanation.pod_to_copy import pod_to_copy
from kruntimes_core.explanation.queue_format import MissingPodsDocument
from kruntimes_core.explanation.replay import QueueTooLongError, Replay, Replays
from kruntimes_core.explanation.slices import Sliced
from kruntimes_core.explanation.survey import Surveyor, stateful_plugins, unasked_blockers
from kruntimes_core.explanation.unequal_pods import UnequalPods, unequal_pods
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.messages import counted
from kruntimes_core.model.metadata import can_be_advertised
from kruntimes_core.model.pausing import Pausing
from kruntimes_core.model.pod import RuntimePod, Unavailability
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.times import format_time

_MOST_COMPARED_LINES = 5
"""The Pods are compared for at most this many lines of the backlog, because each costs as much as a plan."""


def waiting_runtimes(groups: Iterable[PendingGroup]) -> list[tuple[str, str]]:
    """Return the namespace and name of each Runtime in which Runs wait because they found no Pod."""
    waiting = (group for group in groups if group.tier in (Tier.NOW, Tier.NEVER))
    return list(dict.fromkeys((group.namespace, group.runtime) for group in waiting))


def all_heartbeats_stale(pods: Iterable[RuntimePod]) -> bool:
    """Return whether a Runtime has ready Pods, and none of them has a fresh heartbeat.

    The Pods then probably share the cause, such as the scheduler's clock, and a new Pod would have it too.
    """
    any_is_stale = False
    for pod in pods:
        if pod.unavailable is None:
            return False
        if pod.unavailable is Unavailability.HEARTBEAT_STALE:
            any_is_stale = True
    return any_is_stale


@dataclass(eq=False)
class MissingPods(Sliced[MissingPodsDocument]):
    """The computation of the count for one Runtime. It has only values that any thread may read."""

    profile: Profile
    snapshot: Snapshot
    waiters: Sequence[Waiter]
    standing: Standing

    def _compute(self, instances: Profile) -> Pausing[MissingPodsDocument]:
        stateful = frozenset(stateful_plugins(instances))
        backlog = yield from backlog_of(self.waiters, self.standing, unasked_blockers(instances, stateful))
        replays = Replays(Surveyor(instances), lambda: self.hurried)
        waiting = yield from waiting_now(self.waiters, self.snapshot)
        return (yield from count_missing_pods(replays, self.snapshot, stateful, backlog, waiting))


def waiting_now(waiters: Sequence[Waiter], snapshot: Snapshot) -> Pausing[int]:
    """Return how many of the Runs are not in a retry delay at the time of the snapshot."""
    waiting = 0
    for start in range(0, len(waiters), RUNS_PER_STEP):
        batch = waiters[start : start + RUNS_PER_STEP]
        waiting += sum([waiter.due is None or waiter.due <= snapshot.now for waiter in batch])
        yield
    return waiting


def count_missing_pods(
    replays: Replays, snapshot: Snapshot, without: frozenset[str], backlog: Backlog, waiting: int
) -> Pausing[MissingPodsDocument]:
    """Add Pods to a replay until a new Pod places no Run, and return the document of the count.

    For a Runtime without Pods, only one Pod is added. If the replay gets too long, it continues without
    holds, and the document says that it is not `complete`. If all heartbeats are stale, no Pod is added.

    without: the plugins that are not called.
    waiting: how many Runs wait, including those that are not in the backlog.
    """
    like = yield from pod_to_copy(replays.surveyor, snapshot, without, backlog)
    if all_heartbeats_stale(snapshot.pods.values()):
        return {
            "namespace": snapshot.namespace,
            "runtime": snapshot.runtime,
            "at": format_time(snapshot.now),
            "pods": 0,
            "like": like,
            "runs": 0,
            "notHelped": waiting,
            "complete": True,
            "text": "no Pod has a fresh heartbeat, so more Pods are not expected to help",
        }
    # The capacity of a Runtime's first Pod is unknown, so assume that each Run fits on it.
    largest: dict[str, int] = {}
    if not like:
        for line in backlog.lines:
            _, waiter = line[0]
            for name, amount in waiter.run.request.items():
                if amount > largest.get(name, 0):
                    largest[name] = amount
    capacity = {name: amount for name, amount in largest.items() if can_be_advertised(name)}
    model = AddPod(like, capacity).pod_for(snapshot)
    replay = Replay(replays, snapshot, without, backlog)
    complete = yield from _start_pods(replay, model, only_one=like is None)
    placed = replay.placed
    holding = {plugin.name for plugin in replays.surveyor.profile.implementing("postfilter")} - without
    if like and holding and not complete:
        # With holds, each new Pod costs a plan for each class. They change the count little, so drop them.
        replay = Replay(replays, replay.snapshot, without | holding, replay.rest())
        yield from _start_pods(replay, model, only_one=False)
        placed = placed + replay.placed
    # Runs that are placed before any new Pod is used were only waiting for their turn, so they do not count.
    since_first_new_pod = dropwhile(lambda allocation: allocation.pod_name in snapshot.pods, placed)
    helped = [allocation.pod_name for allocation in since_first_new_pod]
    pods = len(set(helped).difference(snapshot.pods))
    runs = len(helped)
    document: MissingPodsDocument = {
        "namespace": snapshot.namespace,
        "runtime": snapshot.runtime,
        "at": format_time(snapshot.now),
        "pods": pods,
        "like": like,
        "runs": runs,
        "notHelped": waiting - len(placed) if complete else None,
        "complete": complete,
        "text": "",
    }
    document["text"] = _count_text(document)
    if like and pods:
        situations = _situations_of_placed_runs(snapshot, without, backlog, placed)
        unequal = yield from _first_unequal(replays.surveyor, situations, like)
        if unequal:
            rejection = f"the plugin {unequal.plugin} would reject a new Pod like {unequal.rejected.name}"
            document["text"] += f"; {rejection} for some or all of the waiting Runs"
    return document


def _situations_of_placed_runs(
    snapshot: Snapshot, without: frozenset[str], backlog: Backlog, placed: Sequence[Allocation]
) -> list[Situation]:
    """Return a situation for the first Run of each of the longest lines, if the replay has placed it."""
    names = {allocation.run_name for allocation in placed}
    situations = []
    for line in heapq.nlargest(_MOST_COMPARED_LINES, backlog.lines, key=len):
        _, first_waiter = line[0]
        if first_waiter.run.name in names:
            situations.append(Situation(first_waiter.run, snapshot, without))
    return situations


def _first_unequal(
    surveyor: Surveyor, situations: Iterable[Situation], like: str
) -> Pausing[UnequalPods | None]:
    """Return the first result of `unequal_pods` for these situations, or None if there is none."""
    for situation in situations:
        unequal = yield from unequal_pods(surveyor, situation, like)
        if unequal:
            return unequal
    return None


def _start_pods(replay: Replay, model: RuntimePod, only_one: bool) -> Pausing[bool]:
    """Start copies of `model` until one places no Run, and then return True.

    Return False if the replay gets too long, or if `only_one` is set and the first copy places a Run.
    """
    try:
        yield from replay.settle()
        while (yield from replay.start(model)):
            if only_one:
                return False
    except QueueTooLongError:
        return False
    return True


def _count_text(document: MissingPodsDocument) -> str:
    """Return the count in words, to follow the name of the Runtime."""
    pods = document["pods"]
    like = document["like"]
    not_helped = document["notHelped"]
    if like is None:
        return "it has no Pods, " + ("and needs at least 1" if pods else "and a Pod alone would start no Run")
    more = f"{counted(pods, 'more Pod')} like {like} would start {counted(document['runs'], 'waiting Run')}"
    if not document["complete"]:
        return f"{more}; this is an estimate, because the queue is very long"
    if not pods:
        return (
            f"adding Pods like {like} does not help the waiting Runs"
            if not_helped
            else "it needs no more Pods"
        )
    return more + (
        f"; {counted(not_helped, 'other Run')} would still wait for something else" if not_helped else ""
    )
