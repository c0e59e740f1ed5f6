"""How many more Pods would place the Runs that wait for a Runtime: a replay that starts Pod after Pod."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import dropwhile
from typing import Any

from kruntimes_core.engine.decisions import Tier
from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.explanation.backlog import RUNS_A_STEP, Backlog, Standing, Waiter, backlog_of
from kruntimes_core.explanation.changes import AddPod
from kruntimes_core.explanation.pod_to_copy import pod_to_copy
from kruntimes_core.explanation.replay import QueueTooLongError, Replay, Replays
from kruntimes_core.explanation.slices import Pausing, Sliced
from kruntimes_core.explanation.survey import Surveyor, holding_back_unasked, stateful_plugins
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.times import format_time

MissingPodsDocument = dict[str, Any]


def waiting_runtimes(groups: Iterable[PendingGroup]) -> list[tuple[str, str]]:
    """The namespaces and Runtimes in which Runs have found no Pod."""
    waiting = (group for group in groups if group.tier in (Tier.NOW, Tier.NEVER))
    return list(dict.fromkeys((group.namespace, group.runtime) for group in waiting))


@dataclass(eq=False)
class MissingPods(Sliced):
    """The count for one Runtime in one namespace, from values that any thread may read."""

    profile: Profile
    snapshot: Snapshot
    waiters: Sequence[Waiter]
    standing: Standing

    def _compute(self, instances: Profile) -> Pausing[MissingPodsDocument]:
        stateful = frozenset(stateful_plugins(instances))
        backlog = yield from backlog_of(
            self.waiters, self.standing, holding_back_unasked(instances, stateful)
        )
        shared = Replays(Surveyor(instances), lambda: self.hurried)
        waiting = yield from waiting_now(self.waiters, self.snapshot)
        return (yield from count_missing_pods(shared, self.snapshot, stateful, backlog, waiting))


def waiting_now(waiters: Sequence[Waiter], snapshot: Snapshot) -> Pausing[int]:
    """How many of the Runs are not in a retry delay."""
    waiting = 0
    for start in range(0, len(waiters), RUNS_A_STEP):
        some = waiters[start : start + RUNS_A_STEP]
        waiting += sum([one.due is None or one.due <= snapshot.now for one in some])
        yield
    return waiting


def count_missing_pods(
    shared: Replays, snapshot: Snapshot, without: frozenset[str], backlog: Backlog, waiting: int
) -> Pausing[MissingPodsDocument]:
    """Start Pods until one places no Run. waiting: how many Runs wait, also outside the backlog."""
    like = yield from pod_to_copy(shared.surveyor, snapshot, without, backlog)
    # Nothing tells what the first Pod of a Runtime offers: assume that each Run fits on it.
    largest: dict[str, int] = {}
    for line in () if like else backlog.lines:
        largest |= {name: n for name, n in line[0][1].run.request.items() if n > largest.get(name, 0)}
    model = AddPod(like, largest).pod_for(snapshot)
    replay = Replay(shared, snapshot, without, backlog)
    complete = yield from _start_pods(replay, model, like is None)
    placed = replay.placed
    holding = {plugin.name for plugin in shared.surveyor.profile.implementing("postfilter")} - without
    if like and holding and not complete:
        # Holds take a plan of each class for each Pod, and change the count little: go on without them.
        replay = Replay(shared, replay.snapshot, without | holding, replay.rest())
        yield from _start_pods(replay, model, False)
        placed = placed + replay.placed
    # Runs that were only queued take the room that is there.
    helped = [one.pod_name for one in dropwhile(lambda one: one.pod_name in snapshot.pods, placed)]
    pods, runs = len(set(helped).difference(snapshot.pods)), len(helped)
    document = {
        "namespace": snapshot.namespace,
        "runtime": snapshot.runtime,
        "at": format_time(snapshot.now),
        "pods": pods,
        "like": like,
        "runs": runs,
        "notHelped": waiting - len(placed) if complete else None,
        "complete": complete,
    }
    return document | {"text": _text(document)}


def _start_pods(replay: Replay, model: RuntimePod, only_one: bool) -> Pausing[bool]:
    """Returns whether the last Pod placed no Run."""
    try:
        yield from replay.settle()
        while (yield from replay.start(model)):
            if only_one:
                return False
    except QueueTooLongError:
        return False
    return True


def _text(found: MissingPodsDocument) -> str:
    """Returns the count in words, to follow the name of the Runtime."""
    pods, like, left = found["pods"], found["like"], found["notHelped"]
    if like is None:
        return "it has no Pods, " + ("and needs at least 1" if pods else "and a Pod alone would start no Run")
    more = f"{counted(pods, 'more Pod')} like {like} would start {counted(found['runs'], 'waiting Run')}"
    if not found["complete"]:
        return f"{more}; this is an estimate, because the queue is very long"
    if not pods:
        return f"adding Pods like {like} does not help the waiting Runs" if left else "it needs no more Pods"
    return more + (f"; {counted(left, 'other Run')} would still wait for something else" if left else "")
