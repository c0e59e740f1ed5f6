"""Causes that keep Runs waiting for a long time. Runs with the same Runtime and cause share an Event.

Runs that wait for a Pod come from the engine, summed up in rows. A failure is tracked for each Run, as a
condition, because only a failure that repeats is worth an Event.
"""

import heapq
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum

from kruntimes_core.cluster.event_recorder.event import (
    EventContent,
    EventReason,
    reference_to_run,
    shared_note,
)
from kruntimes_core.engine.cache import RunKey
from kruntimes_core.engine.clock import Now
from kruntimes_core.engine.decisions import Tier
from kruntimes_core.engine.pending_runs import PendingGroup, PendingRuns
from kruntimes_core.model.steps import Steps

_MOST_CONDITIONS = 20_000
# Rounds per `EventSettings.after`. A round over 20,000 conditions takes about 0.1 s.
_ROUNDS_AT_LEAST = 4
_ROUNDS_AT_MOST = 20
_REASON_BY_TIER = {Tier.NOW: EventReason.FAILED_SCHEDULING, Tier.NEVER: EventReason.NEVER_FITS}


class ConditionKind(Enum):
    """What blocks a Run. A dropped condition is counted under this value as its reason."""

    BROKEN = EventReason.PLUGIN_ERROR
    UNWRITTEN = EventReason.FAILED_UPDATE_STATUS


class NoEvent(Enum):
    """Why a condition that is looked at makes no Event."""

    OVER = "over"
    """The Run is no longer blocked."""
    EARLY = "early"
    """The Run is blocked, but the next try may well place it."""


@dataclass(frozen=True, slots=True)
class PendingCause:
    """Why Runs of one Runtime are blocked, in the words of their Event."""

    namespace: str
    runtime: str
    reason: EventReason
    note: str


@dataclass(slots=True, eq=False)
class PendingCondition:
    """A failure that blocks one Run. Only `PendingConditions` changes it."""

    key: RunKey
    name: str
    kind: ConditionKind
    since: int
    """When the condition took on this kind, in ticks."""
    last: int
    """When it was observed last."""
    refusal: str = ""
    """UNWRITTEN only: the result of the last write."""
    server_message: str = ""
    """The API server's words for it. They often name the Run, so they are no part of a shared cause."""
    arrival: int = 0
    """The Run's position in the order of arrival. It is set together with the cause."""
    shares: SharedCause | None = None
    """Its cause when it was looked at last."""


@dataclass(slots=True)
class WaitingRows:
    """The rows of waiting Runs that have one cause, summed up so that no reader visits them all."""

    count: int = 0
    """The number of Runs."""
    blocked_since: int = 0
    """The earliest `blocked_since` of the rows that were added."""
    _heap: list[tuple[datetime, int, int, PendingGroup]] = field(default_factory=list)

    @property
    def oldest(self) -> PendingGroup:
        """The row with the oldest Run. There must be a row."""
        return self._heap[0][-1]

    def add(self, group: PendingGroup) -> None:
        """Add a row."""
        if not self._heap or group.blocked_since < self.blocked_since:
            self.blocked_since = group.blocked_since
        self.count += group.count
        # A Run that has moved to another row can be the oldest of both, and rows have no order.
        heapq.heappush(self._heap, (group.since, group.arrival, id(group), group))

    def replace_oldest(self, group: PendingGroup | None) -> None:
        """Remove the row with the oldest Run, and add this one unless it is None."""
        self.count -= heapq.heappop(self._heap)[-1].count
        if group is not None:
            self.add(group)


@dataclass(slots=True, eq=False)
class SharedCause:
    """The Runs that one cause blocks, and their Event. Only `PendingConditions` changes it."""

    cause: PendingCause
    conditions: dict[RunKey, PendingCondition] = field(default_factory=dict)
    rows: WaitingRows = field(default_factory=WaitingRows)
    """The rows of waiting Runs that the last round found. A cause has either rows or conditions."""
    found_at: int = 0
    """When a round last found Runs with this cause, in ticks."""
    next_at: int = 0
    """The earliest time to record it again, in ticks."""

    @property
    def count(self) -> int:
        """The number of Runs that this cause blocks."""
        return len(self.conditions) + self.rows.count

    def due_at(self, after: int) -> int:
        """Return the tick at which the Event is due.

        after: the ticks for which one of the Runs must have been blocked.
        """
        since = min(
            (condition.since for condition in self.conditions.values()), default=self.rows.blocked_since
        )
        return max(self.next_at, since + after)

    def content(self) -> EventContent:
        """Return an Event regarding the oldest of the Runs."""
        run = reference_to_run(self.cause.namespace, *self.oldest())
        condition = self.conditions.get((run.namespace, run.uid))
        note = self.cause.note
        if condition and condition.server_message:
            note = f"{note}: {condition.server_message}"
        return EventContent(self.cause.reason, run, shared_note(note, self.count - 1))

    def oldest(self) -> tuple[str, str]:
        """Return the name and the UID of the oldest Run."""
        if self.rows.count:
            run = self.rows.oldest.oldest
            return run.name, run.uid
        condition = min(self.conditions.values(), key=lambda condition: condition.arrival)
        return condition.name, condition.key[1]


_DueCauses = list[tuple[bool, int, int, SharedCause]]
"""A heap that has outages first, and then the most overdue causes."""


class PendingConditions:
    """Keeps at most one condition for each Run. At intervals, a round looks at each of them in turn.

    A round gives a nearly consistent view of the causes and of how many Runs share each. At its end, the
    causes that are due to be recorded are queued. The engine goes on between the steps of a round and while
    a cause is queued, so the Run that an Event regards is checked again just before the Event is made.
    """

    def __init__(self, after: int, repeat: int, pending: PendingRuns, most: int = _MOST_CONDITIONS) -> None:
        """Begin with no conditions.

        after: the ticks for which a Run must be blocked before its cause is recorded.
        repeat: the ticks after which a cause is recorded again.
        pending: has the Runs that wait for a Pod.
        most: the largest number of conditions that are kept at a time.
        """
        self._after = after
        self._repeat = repeat
        self._pending = pending
        self._most = most
        self._conditions: dict[RunKey, PendingCondition] = {}
        self._causes: dict[PendingCause, SharedCause] = {}
        self._with_rows: set[SharedCause] = set()
        self._round: Steps[int] | None = None
        """The remaining steps of this round; None between two rounds."""
        self._round_at = 0
        """When the next round is due, in ticks."""
        self._urgent: _DueCauses = []
        self._others: _DueCauses = []

    def __len__(self) -> int:
        return len(self._conditions) + sum(shared.rows.count for shared in self._with_rows)

    # What is observed

    def observe(
        self,
        key: RunKey,
        name: str,
        kind: ConditionKind,
        now: int,
        refusal: str = "",
        server_message: str = "",
    ) -> bool:
        """Record that a Run is blocked.

        Return False, and record nothing, if there are too many conditions.
        """
        condition = self._conditions.get(key)
        if condition is None:
            if len(self._conditions) >= self._most:
                return False
            condition = PendingCondition(key, name, kind, now, now)
            self._conditions[key] = condition
        elif condition.kind is not kind:
            condition.kind = kind
            condition.since = now
        condition.last = now
        condition.refusal = refusal
        condition.server_message = server_message
        return True

    def end(self, key: RunKey) -> None:
        """Record that a Run is no longer blocked, or is gone."""
        condition = self._conditions.pop(key, None)
        if condition is not None:
            self.early(condition)

    def of(self, key: RunKey) -> PendingCondition | None:
        """Return the condition of a Run, or None if it has none."""
        return self._conditions.get(key)

    # Evaluating the conditions

    def next_at(self, now: int) -> int:
        """Return the tick at which there is something to look at or to record.

        Its cause may be gone by then.
        """
        if self._urgent or self._others or self._round:
            return now
        return self._round_at

    def step(self, now: Now, look_at: Callable[[PendingCondition], None]) -> bool:
        """Do one short step of a round, or towards the next Event. Return False if `take` is next.

        look_at: passes a condition to `blocks`, `early` or `end`.
        """
        if self._round is None and now.ticks >= self._round_at:
            self._round = self._round_steps(now, look_at)
        if self._round is None:
            return self._update_firsts()
        try:
            next(self._round)
        except StopIteration as end:
            # The pause counts from the end of the round, or long rounds would leave no time for Events.
            longest = self._after // _ROUNDS_AT_LEAST
            shortest = self._after // _ROUNDS_AT_MOST
            self._round = None
            self._round_at = now.ticks + max(shortest, min(longest, end.value - now.ticks))
        return self._round is not None

    def abandon_round(self) -> None:
        """Discard the round, the rows and the queued causes. A later round finds those that still last."""
        self._round = None
        self._urgent = []
        self._others = []
        while self._with_rows:
            self._with_rows.pop().rows = WaitingRows()

    def early(self, condition: PendingCondition) -> None:
        """Remove a condition from its shared cause, because it makes no Event at this time."""
        shared = condition.shares
        condition.shares = None
        if shared is not None:
            del shared.conditions[condition.key]

    def blocks(self, condition: PendingCondition, cause: PendingCause, arrival: int) -> None:
        """Assign a condition to its cause.

        arrival: the Run's position in the order of arrival.
        """
        condition.arrival = arrival
        if condition.shares is None or condition.shares.cause != cause:
            self.early(condition)
            shared = self._causes.setdefault(cause, SharedCause(cause))
            condition.shares = shared
            shared.conditions[condition.key] = condition

    # Recording

    def take(self, *, urgent: bool) -> SharedCause | None:
        """Remove and return the next cause of the urgent or the ordinary queue, or None if it is empty."""
        queue = self._urgent if urgent else self._others
        while self._update_first(queue):
            pass
        return heapq.heappop(queue)[-1] if queue else None

    def recorded(self, shared: SharedCause, now: int, *, written: bool) -> None:
        """Schedule the next Event for a cause; sooner if this one could not be written."""
        shared.next_at = now + (self._repeat if written else self._after)

    # The steps of a round

    def _round_steps(self, now: Now, look_at: Callable[[PendingCondition], None]) -> Steps[int]:
        """Do a round, and return the tick at which the next cause becomes due."""
        yield from self._read_rows(now)
        for condition in list(self._conditions.values()):
            if self._conditions.get(condition.key) is condition:
                look_at(condition)
            yield
        next_due = yield from self._queue_due_causes(now.ticks)
        while self._update_firsts():
            yield
        return next_due

    def _read_rows(self, now: Now) -> Steps[None]:
        """Give each cause the rows of the Runs that now wait for it."""
        rows_by_cause: defaultdict[PendingCause, WaitingRows] = defaultdict(WaitingRows)
        for group in (yield from self._pending.groups_in_steps(now)):
            if group.tier in _REASON_BY_TIER:
                stale = group.outage and not group.pods_ended
                reason = EventReason.HEARTBEAT_STALE if stale else _REASON_BY_TIER[group.tier]
                rows_by_cause[PendingCause(group.namespace, group.runtime, reason, group.message)].add(group)
            yield
        for shared in list(self._with_rows):
            if shared.cause not in rows_by_cause:
                shared.rows = WaitingRows()
                self._with_rows.remove(shared)
            yield
        for cause, rows in rows_by_cause.items():
            shared = self._causes.setdefault(cause, SharedCause(cause))
            shared.rows = rows
            self._with_rows.add(shared)
            yield

    def _queue_due_causes(self, now: int) -> Steps[int]:
        """Queue the causes that are due, and return when the next one will be. Unrecorded causes stay due."""
        self._urgent = []
        self._others = []
        next_due = now + self._after
        for index, shared in enumerate(list(self._causes.values())):
            if shared.count:
                shared.found_at = now
                due_at = shared.due_at(self._after)
                reason = shared.cause.reason
                if due_at <= now:
                    queue = self._urgent if reason.urgent else self._others
                    heapq.heappush(queue, (reason is not EventReason.HEARTBEAT_STALE, due_at, index, shared))
                else:
                    next_due = min(next_due, due_at)
            elif now - shared.found_at >= self._after:
                # A cause is forgotten only now, so that one that comes and goes is not recorded each time.
                del self._causes[shared.cause]
            yield
        return next_due

    def _update_firsts(self) -> bool:
        """Update the first cause of one of the queues. Return False if both are up to date."""
        return self._update_first(self._urgent) or self._update_first(self._others)

    def _update_first(self, queue: _DueCauses) -> bool:
        """Drop the first cause if it has no Runs, or update its oldest row if that row's Run waits no more.

        Return False if neither was needed. In a queue that moves, the oldest Run of a long round is always
        placed before the round ends, so its cause must go on with the next Run to get an Event at all.
        """
        if not queue:
            return False
        shared = queue[0][-1]
        if not shared.count:
            heapq.heappop(queue)
            return True
        rows = shared.rows
        if not rows.count:
            return False
        remaining = self._pending.remaining(rows.oldest)
        if remaining is rows.oldest:
            return False
        rows.replace_oldest(remaining)
        if rows.count and rows.oldest.blocked_since + self._after > shared.found_at:
            heapq.heappop(queue)  # the next Run has not waited long enough for an Event
        return True
