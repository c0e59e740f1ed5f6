"""The backlog of a Runtime: the Pending Runs that compete for room on its Pods, in the order of the queue."""

from __future__ import annotations

import heapq
from collections.abc import Container, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from operator import attrgetter
from sys import maxsize
from typing import Any, NamedTuple

from kruntimes_core.engine.answers.slices import Pausing
from kruntimes_core.engine.clock import EngineClock, Now
from kruntimes_core.engine.decisions import Tier
from kruntimes_core.engine.runs import Order, Stage
from kruntimes_core.engine.scheduling_queue import BucketMember, PendingState
from kruntimes_core.model.run import Run


class Waiter(NamedTuple):
    """A Pending Run without a reservation, as values that any thread may read."""

    order: Order
    run: Run
    alike: Hashable
    """Equal for Runs that the plugins answer alike, also after other Runs were placed or have ended."""
    held_by: str | None
    """The plugin that gives the reason why it waits."""
    due: datetime | None
    """When its backoff ends."""
    failing: bool = False
    """Whether `held_by` fails for it. Then it takes no room unless that plugin is disabled."""


def waiters_of(members: Iterable[BucketMember], now: Now) -> list[Waiter]:
    """The Runs that a scheduler would try to place."""
    found, clock, cause_of = [], EngineClock(now), cache(attrgetter("cause"))
    for member in members:
        entry, bucket, seen = member.entry, member.bucket, member.entry.observation
        if bucket.key.state is PendingState.BINDING or seen.cancel_requested or seen.invalid is not None:
            continue
        cause = cause_of(bucket)
        failing = cause.tier is Tier.ERROR
        state, alike = entry.prefilter_state, (id(entry), 0)
        if entry.stage is Stage.UNSCHEDULABLE and state is not None:
            # Equal states may part when the targets change, unless they were made from the same arguments.
            alike = (id(bucket), id(state) if any(state.reads_by_plugin) else 0)
        due = None if member.until is None or failing else clock.wall_at(member.until)
        # A Run gets its key after all that have one.
        order = (2, entry.arrival) if entry.stage is Stage.AWAITING_QUEUE_KEY else entry.order
        found.append(Waiter(order, seen.run, alike, cause.plugin, due, failing))
    return found


Line = list[tuple[int, Waiter]]
"""Runs that are `alike`, each with its place in the queue, in that order."""


@dataclass(frozen=True, slots=True)
class Backlog:
    """Waiting Runs in lines. If the first Run of a line finds no Pod, the others need no plan."""

    lines: Sequence[Line] = ()
    own_place: int = 0
    """The place of the Run that a question is about, which is in no line."""
    least: Mapping[str, int] | None = None
    """What every one of the Runs requests at least."""

    def including(self, run: Run, last: bool = False) -> Backlog:
        """With the Run that the question is about: at its place, or last, as if it were created again."""
        line = [(maxsize if last else self.own_place, Waiter((), run, None, None, None))]
        return Backlog([*self.lines, line], self.own_place, _least(self.least, run))


def backlog_of(waiters: Sequence[Waiter], unasked: Container[str], own: str = "") -> Pausing[Backlog]:
    """Sort the Runs. own: the UID of the Run that a question is about.

    unasked: plugins that are not called. A Run that one of them holds back is taken to stay behind.
    """
    heap: list[tuple[Any, ...]] = []
    own_due = next((one.due for one in waiters if one.run.uid == own), None)
    for number, one in enumerate(waiters):
        if one.run.uid == own or one.held_by not in unasked:
            # A Run in backoff only counts if time passes. Then it is back before those that wait for longer.
            early = one.due is not None and (own_due is None or one.due < own_due)
            heapq.heappush(heap, (0, one.due, one.order, number) if early else (1, one.order, number))
        yield
    lines: dict[Hashable, Line] = {}
    own_place, least = len(heap), None
    for place in range(len(heap)):
        waiter = waiters[heapq.heappop(heap)[-1]]
        if waiter.run.uid == own:
            own_place = place
        else:
            lines.setdefault(waiter.alike, []).append((place, waiter))
            least = _least(least, waiter.run)
        yield
    return Backlog(list(lines.values()), own_place, least)


def _least(amounts: Mapping[str, int] | None, run: Run) -> Mapping[str, int]:
    asked = run.request
    if amounts is None:
        return asked
    return {name: min(amount, asked[name]) for name, amount in amounts.items() if name in asked}
