"""Sends Events, with retries and pauses. The recorder and the scheduler never wait for each other.

`EventSources` adds Events and conditions to an `EventQueue`. The task of `EventRecorder` takes one Event at a
time from it, as fast as a token bucket allows, and pauses after a failure. `EventSender` makes the request,
which creates the Event or increases the count of an equal one.
"""

import asyncio
import json
from collections import Counter, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from kruntimes_core.cluster.api_dispatcher import FIELD_MANAGER
from kruntimes_core.cluster.client.errors import (
    ApiFailure,
    FailureKind,
    Status,
    in_namespace,
    refused,
    status_of,
    unavailable,
)
from kruntimes_core.cluster.client.lasting_refusal import RefusalTimer
from kruntimes_core.cluster.client.resources import EVENTS
from kruntimes_core.cluster.client.transport import Call, Gate, Transport, TransportError
from kruntimes_core.cluster.clock import Clock, RetryBackoff, TimeSlices
from kruntimes_core.cluster.event_recorder.event import (
    EventContent,
    EventLane,
    EventOutcome,
    EventReason,
    series,
)
from kruntimes_core.cluster.event_recorder.event_correlator import (
    CorrelatedEvent,
    EndingNamespaces,
    EventCorrelator,
    TokenBucket,
)
from kruntimes_core.cluster.event_recorder.pending_conditions import (
    NoEvent,
    PendingCondition,
    PendingConditions,
    SharedCause,
)
from kruntimes_core.cluster.event_recorder.sources import BlockedRun, ConditionEvents, EventSources
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.observability.metrics import Metrics, Samples, counted
from kruntimes_core.engine.clock import SECOND, Now, ticks
from kruntimes_core.engine.engine import Engine
from kruntimes_core.framework.configuration import Configuration

_MOST_QUEUED = 1_000
_TRIES = 5


@dataclass(slots=True)
class QueuedEvent:
    """An Event to send. `shared` is its cause, if that cause may end before the Event is sent."""

    content: EventContent
    lane: EventLane
    shared: SharedCause | None = None
    tries: int = 0


class EventQueue:
    """Events in three lanes: two are bounded queues, the third has the causes of the pending conditions.

    Events that need action go first: the lane AT_ONCE and the urgent causes in turn. Then come the other
    causes and the placements, in turn.
    """

    def __init__(
        self,
        conditions: PendingConditions,
        evaluate: Callable[[PendingCondition], BlockedRun | EventContent | NoEvent],
    ) -> None:
        """Create empty lanes.

        evaluate: returns what blocks a Run, if something still does.
        """
        self._conditions = conditions
        self._evaluate = evaluate
        self._queues: dict[EventLane, deque[QueuedEvent]] = {
            EventLane.AT_ONCE: deque(),
            EventLane.PLACEMENTS: deque(),
        }
        self._urgent = deque(
            [partial(self._pop_lane, EventLane.AT_ONCE), partial(self._pop_cause, urgent=True)]
        )
        self._others = deque(
            [partial(self._pop_cause, urgent=False), partial(self._pop_lane, EventLane.PLACEMENTS)]
        )

    @property
    def lengths(self) -> dict[EventLane, int]:
        """The number of entries in each lane."""
        queued = {lane: len(queue) for lane, queue in self._queues.items()}
        return {EventLane.LASTING: len(self._conditions), **queued}

    def add(self, lane: EventLane, content: EventContent) -> bool:
        """Queue an Event. Return False, and queue nothing, if its lane is full."""
        queue = self._queues[lane]
        if len(queue) >= _MOST_QUEUED:
            return False
        queue.append(QueuedEvent(content, lane))
        return True

    def retry(self, event: QueuedEvent) -> bool:
        """Put an Event back at the front of its lane. Return False instead if it was tried often enough."""
        event.tries += 1
        if event.tries >= _TRIES:
            return False
        self._queues[event.lane].appendleft(event)
        return True

    def clear(self) -> list[QueuedEvent]:
        """Remove and return the queued Events. Conditions stay, since each is evaluated before its Event."""
        self._conditions.abandon_round()
        left = [event for queue in self._queues.values() for event in queue]
        for queue in self._queues.values():
            queue.clear()
        return left

    def next_at(self, now: int) -> int:
        """Return the tick at which there may be an Event to send."""
        return now if any(self._queues.values()) else self._conditions.next_at(now)

    def look(self, now: Now) -> bool:
        """Do the next short step of a round. Return False if none is left, so that `pop` may be called.

        A round ends before an Event is sent: only then is it known how many Runs share each cause.
        """
        return self._conditions.step(now, self._update_condition)

    def pop(self) -> QueuedEvent | None:
        """Remove and return the next Event to send, or None if there is none."""
        for queues in (self._urgent, self._others):
            for _ in range(len(queues)):
                queues.rotate(-1)
                event = queues[-1]()
                if event is not None:
                    return event
        return None

    def _update_condition(self, condition: PendingCondition) -> None:
        """Evaluate a condition, and assign it to its cause, defer it or end it."""
        match self._evaluate(condition):
            case BlockedRun(cause, arrival):
                self._conditions.blocks(condition, cause, arrival)
            case NoEvent.EARLY:
                self._conditions.early(condition)
            case found:
                self._conditions.end(condition.key)
                if isinstance(found, EventContent):
                    self._queues[EventLane.AT_ONCE].append(QueuedEvent(found, EventLane.AT_ONCE))

    def _pop_lane(self, lane: EventLane) -> QueuedEvent | None:
        queue = self._queues[lane]
        return queue.popleft() if queue else None

    def _pop_cause(self, *, urgent: bool) -> QueuedEvent | None:
        """Take the next cause that is due and return its Event, or None if no cause is due."""
        shared = self._conditions.take(urgent=urgent)
        return QueuedEvent(shared.content(), EventLane.LASTING, shared) if shared is not None else None


_PATCH = "application/merge-patch+json"
# Only the status of the response is read, so the response may be short.
_ACCEPT = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
_METHODS = {"create": "POST", "patch": "PATCH"}
_RETRYABLE_CODES = (408, 429)
_AUTH_CODES = (401, 403)


@dataclass(frozen=True, slots=True)
class SendResult:
    """The result of a request."""

    outcome: EventOutcome
    failure: ApiFailure | None = None
    namespace_ends: bool = False
    """The namespace is being deleted, or does not exist any more: it takes no Event."""


class EventSender:
    """Creates an Event, or increases the count of the one with the same content."""

    def __init__(
        self, *, transport: Transport, clock: Clock, instance: str, gate: Gate, timeout_seconds: float
    ) -> None:
        """Set the reporting `instance`, and the `gate` that is checked just before each request is sent."""
        self._transport = transport
        self._clock = clock
        self._instance = instance
        self._gate = gate
        self._timeout_seconds = timeout_seconds
        self._correlator = EventCorrelator()

    async def send(self, content: EventContent) -> SendResult:
        """Create the Event or increase its count, and return the result. A failure is not retried."""
        now = self._clock.now()
        event = self._correlator.of(content, now.ticks, round(now.wall.timestamp() * 10**9))
        if not event.count:
            return await self._create(content, event)
        result = await self._increase_count(content, event)
        if result is None:
            # The API server keeps an Event for an hour or so, or it was deleted.
            self._correlator.forget(content)
            return await self.send(content)
        return result

    async def _create(self, content: EventContent, event: CorrelatedEvent) -> SendResult:
        body = content.event(event.name, self._instance, self._clock.now().wall)
        namespace = content.regarding.namespace
        status = await self._request("create", namespace, None, "application/json", body)
        if isinstance(status, ApiFailure):
            return SendResult(EventOutcome.FAILED, status)
        # No other scheduler uses this name: if it exists, a request of ours arrived but got no response.
        if status.code in (200, 201) or status.reason == "AlreadyExists":
            self._correlator.written(content, event, self._clock.now().ticks)
            return SendResult(EventOutcome.CREATED)
        if not _is_retryable(status):
            self._correlator.forget(content)
        return _not_sent(status, "create", namespace)

    async def _increase_count(self, content: EventContent, event: CorrelatedEvent) -> SendResult | None:
        """Increase the count of an Event's series. Return the result, or None if the Event is gone."""
        body = series(event.count + 1, self._clock.now().wall)
        namespace = content.regarding.namespace
        status = await self._request("patch", namespace, event.name, _PATCH, body)
        if isinstance(status, ApiFailure):
            return SendResult(EventOutcome.FAILED, status)
        if status.code == 404:
            return None
        if status.code != 200:
            return _not_sent(status, "patch", namespace)
        self._correlator.written(content, event, self._clock.now().ticks)
        return SendResult(EventOutcome.UPDATED)

    async def _request(
        self, verb: str, namespace: str, name: str | None, content_type: str, body: Mapping[str, Any]
    ) -> Status | ApiFailure:
        call = Call(
            method=_METHODS[verb],
            path=EVENTS.path(namespace, name),
            query=(("fieldManager", FIELD_MANAGER), ("timeout", f"{self._timeout_seconds:g}s")),
            headers={"content-type": content_type, "accept": _ACCEPT},
            body=json.dumps(body, separators=(",", ":")).encode(),
            timeout_seconds=self._timeout_seconds,
            gate=self._gate,
        )
        try:
            response = await self._transport.request(call)
        except TransportError as error:
            return unavailable(verb, _title(namespace), error)
        return status_of(response, self._clock.now().wall)


def _is_retryable(status: Status) -> bool:
    """Return whether a request that failed with this status may succeed later."""
    return status.code in _RETRYABLE_CODES or not 400 <= status.code < 500


def _title(namespace: str) -> str:
    return in_namespace(EVENTS.title, namespace)


def _not_sent(status: Status, verb: str, namespace: str) -> SendResult:
    """Return the result for a request to which the API server responded with an error."""
    if status.namespace_gone:
        return SendResult(EventOutcome.REFUSED, namespace_ends=True)
    outcome = EventOutcome.FAILED if _is_retryable(status) else EventOutcome.REFUSED
    if status.code in _AUTH_CODES:
        return SendResult(outcome, refused(status, verb, _title(namespace)))
    detail = f" ({status.message})" if status.message else ""
    why = f"the API server responded with {status.code}{detail}"
    failure = ApiFailure(FailureKind.UNAVAILABLE, verb, _title(namespace), why, status.retry_after)
    return SendResult(outcome, failure)


_LONGEST_SLEEP = SECOND
"""Timers of the loop stand still while the machine is suspended, and a pending condition wakes no loop."""
_WARNING_INTERVAL = 60 * SECOND
_FIRST_PAUSE_SECONDS = 1.0
_LONGEST_PAUSE_SECONDS = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class EventSettings:
    """The settings of the recorder. Durations are in ticks of the monotonic clock."""

    after: int = 60 * SECOND
    """How long a problem must last before it gets an Event."""
    repeat: int = 1_800 * SECOND
    """After how long it is recorded again, if it still lasts."""
    per_second: float = 5.0
    """The most Events per second; 0 disables them."""
    placements: bool = False
    """Whether each bind makes an Event."""

    @classmethod
    def of(cls, configuration: Configuration) -> EventSettings:
        """Return the settings of a configuration."""
        events = configuration.events
        return cls(
            after=ticks(events.after_seconds),
            repeat=ticks(events.repeat_seconds),
            per_second=events.per_second,
            placements=events.placements,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class EventSink:
    """Where the Events of a scheduler go."""

    transport: Transport
    """A transport for Events alone, so that no bind waits behind one."""
    instance: str
    """The reporting instance: the leader election identity, if there is one."""
    settings: EventSettings = EventSettings()


def events_to(transport: Transport, instance: str, settings: EventSettings) -> EventSink | None:
    """Return the sink for Events, or None if the settings disable them."""
    if not settings.per_second:
        return None
    return EventSink(transport=transport, instance=instance, settings=settings)


class EventRecorder:
    """Sends the Events of its `sources`, one at a time, at a bounded pace."""

    def __init__(
        self,
        *,
        sink: EventSink,
        engine: Engine,
        clock: Clock,
        random: Random,
        log: Log,
        may_record: Callable[[], bool],
        timeout_seconds: float,
    ) -> None:
        """Create the recorder's parts.

        may_record: returns whether this scheduler decides at this moment.
        timeout_seconds: the limit of each request.
        """
        settings = sink.settings
        self._clock = clock
        self._log = log
        self._may_record = may_record
        causes = ConditionEvents(engine, settings.after)
        self._conditions = PendingConditions(settings.after, settings.repeat, engine.pending)
        self._queue = EventQueue(self._conditions, causes.of)
        self._ending = EndingNamespaces()
        self._suspended_namespaces = engine.runs.suspended
        self._bucket = TokenBucket(settings.per_second)
        self._pauses = RetryBackoff(random, _FIRST_PAUSE_SECONDS, _LONGEST_PAUSE_SECONDS)
        self._woken = asyncio.Event()
        self._paused_until = 0
        self._quiet_until: dict[tuple[FailureKind, bool], int] = {}
        self._refusals = RefusalTimer(clock)
        self._problem: ApiFailure | None = None
        self._slices = TimeSlices(clock)
        self._sender = EventSender(
            transport=sink.transport,
            clock=clock,
            instance=sink.instance,
            gate=may_record,
            timeout_seconds=timeout_seconds,
        )
        self.counts: Counter[tuple[str, str]] = Counter()
        """The number of Events by reason and outcome."""
        self.sources = EventSources(
            conditions=self._conditions,
            clock=clock,
            may_record=may_record,
            add=self._add,
            dropped=self._dropped,
            placements=settings.placements,
        )

    @property
    def lengths(self) -> dict[EventLane, int]:
        """The number of entries in each lane."""
        return self._queue.lengths

    def checks(self) -> list[HealthCheck]:
        """Return the readiness check. It always passes, and its note reports the last failure."""
        problem = self._problem
        if problem is None:
            return [HealthCheck("events")]
        return [HealthCheck("events", note=str(problem), without_names=problem.without_names)]

    async def run(self) -> None:
        """Send Events until cancelled."""
        while True:
            idle_ticks = self._idle_ticks()
            if idle_ticks > 0:
                await self._wait(min(idle_ticks, _LONGEST_SLEEP) / SECOND)
                continue
            event = self._next()
            if event is None:
                await asyncio.sleep(0)
            else:
                await self._send(event)

    # Helpers

    async def _wait(self, seconds: float) -> None:
        """Sleep for `seconds`, or until an Event is queued."""
        timer = asyncio.get_running_loop().call_later(seconds, self._woken.set)
        await self._woken.wait()
        timer.cancel()
        self._woken.clear()

    def _idle_ticks(self) -> int:
        """Return the ticks until there is something to do. If no Events may be sent, drop the queued ones."""
        if not self._may_record():
            for event in self._queue.clear():
                self._dropped(event.content.reason)
            return _LONGEST_SLEEP
        now = self._clock.now().ticks
        return max(self._queue.next_at(now), self._paused_until, self._bucket.free_at(now)) - now

    def _next(self) -> QueuedEvent | None:
        """Return the next Event to send, or None if there is none or one time slice did not find it."""
        self._slices.restart()
        while not self._slices.over:
            now = self._clock.now()
            if self._queue.look(now):
                continue
            event = self._queue.pop()
            if event is None or self._takes_events(event.content.regarding.namespace, now):
                return event
            self._dropped(event.content.reason)
            self._requeue(event, EventOutcome.DROPPED)
        return None

    def _takes_events(self, namespace: str, now: Now) -> bool:
        """Return False if an Event would be refused there, which would delay those of other namespaces."""
        return namespace not in self._suspended_namespaces and not self._ending.has(namespace, now.ticks)

    async def _send(self, event: QueuedEvent) -> None:
        self._bucket.take(self._clock.now().ticks)
        result = await self._sender.send(event.content)
        reason = event.content.reason
        outcome = result.outcome
        if outcome is EventOutcome.FAILED and not self._may_record():
            outcome = EventOutcome.DROPPED
        self.counts[reason.value, outcome.value] += 1
        if result.namespace_ends:
            self._ending.add(event.content.regarding.namespace, self._clock.now().ticks)
        self._pause_after(result)
        self._requeue(event, outcome)

    def _pause_after(self, result: SendResult) -> None:
        """Begin a pause after a failure, longer each time, and log it. Otherwise reset the backoff."""
        failure = self._refusals.note_failure(result.failure) if result.failure is not None else None
        before = self._problem
        self._problem = failure
        if failure is None:
            self._pauses.reset()
            self._refusals.reset()
            if before is not None:
                self._log.debug("events can be written again")
            return
        now = self._clock.now().ticks
        self._paused_until = now + ticks(self._pauses.next(failure.retry_after))
        # Each kind is logged at most once a minute, because some Events may be refused while others are not.
        kind = failure.kind, failure.by_rbac
        is_new = before is None or (before.kind, before.by_rbac) != kind
        if is_new and now >= self._quiet_until.get(kind, 0):
            self._quiet_until[kind] = now + _WARNING_INTERVAL
            needed = "create,patch" if failure.by_rbac else None
            self._log.warning(str(failure), verbs_needed=needed, meanwhile="runs are placed without events")

    def _requeue(self, event: QueuedEvent, outcome: EventOutcome) -> None:
        """Schedule the next Event for a cause, and retry an Event that failed."""
        if event.shared is not None:
            written = outcome in (EventOutcome.CREATED, EventOutcome.UPDATED)
            self._conditions.recorded(event.shared, self._clock.now().ticks, written=written)
        elif outcome is EventOutcome.FAILED and not self._queue.retry(event):
            self._dropped(event.content.reason)

    def _add(self, lane: EventLane, content: EventContent) -> None:
        if not self._queue.add(lane, content):
            self._dropped(content.reason)
        self._woken.set()

    def _dropped(self, reason: EventReason) -> None:
        self.counts[reason.value, EventOutcome.DROPPED.value] += 1


def register_event_metrics(metrics: Metrics, recorder: EventRecorder) -> None:
    """Add the metrics of Events; every series exists from the start."""
    events: Samples = {
        (reason.value, outcome.value): 0.0 for reason in EventReason for outcome in EventOutcome
    }
    metrics.counter(
        "events",
        "Events by what they are about and what became of them.",
        ("reason", "outcome"),
        lambda: {**events, **counted(recorder.counts)},
    )
    metrics.gauge(
        "event_queue_length",
        "Events that wait, and Runs that may need one later, by lane.",
        ("lane",),
        lambda: {(lane.value,): length for lane, length in recorder.lengths.items()},
    )
