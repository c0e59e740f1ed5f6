"""Combines Events into series, tracks namespaces that refuse them, and limits their rate."""

from collections import OrderedDict
from dataclasses import dataclass

from kruntimes_core.cluster.event_recorder.event import EventContent
from kruntimes_core.engine.clock import SECOND

_EVENT_TTL = 3_600 * SECOND
"""How long an API server keeps an Event after its last write, unless it is configured otherwise."""
_MOST_EVENTS = 20_000
_BURST_SECONDS = 5


@dataclass(slots=True)
class CorrelatedEvent:
    """An Event that this scheduler recorded. Changed by `EventCorrelator` alone."""

    name: str
    count: int = 0
    """How often it was observed; 0 until it was created for certain."""
    at: int = 0
    """When it was written last, in ticks."""


class EventCorrelator:
    """The latest Events by their content; those that were written longest ago are forgotten first.

    The API server does not let the note of an Event change. So when the number of waiting Runs or the oldest
    of them changes, the content is a new one and gets a new Event, instead of a higher count.
    """

    def __init__(self, most: int = _MOST_EVENTS) -> None:
        self._events: OrderedDict[EventContent, CorrelatedEvent] = OrderedDict()
        self._most = most
        self._number = 0

    def __len__(self) -> int:
        return len(self._events)

    def of(self, content: EventContent, now: int, wall_number: int) -> CorrelatedEvent:
        """Return the Event with this content, with a new name if there is none yet.

        now: in ticks.
        wall_number: grows with time, even across replicas and restarts.
        """
        event = self._events.get(content)
        if event is None or now - event.at >= _EVENT_TTL:
            self._number = max(self._number + 1, wall_number)
            event = CorrelatedEvent(content.name(self._number), at=now)
            self._events[content] = event
        if len(self._events) > self._most:
            self._events.popitem(last=False)
        return event

    def written(self, content: EventContent, event: CorrelatedEvent, now: int) -> None:
        """Record that an Event was created, or that its count was increased."""
        event.count += 1
        event.at = now
        self._events[content] = event
        self._events.move_to_end(content)

    def forget(self, content: EventContent) -> None:
        """Forget an Event that no longer exists on the API server, or was never created."""
        self._events.pop(content, None)


class TokenBucket:
    """Limits the rate of Events. It stores tokens for five seconds, or at least one, and begins full."""

    def __init__(self, per_second: float) -> None:
        """Set the rate, which must be above 0."""
        self._interval = max(round(SECOND / per_second), 1)
        self._depth = max(_BURST_SECONDS * SECOND, self._interval)
        self._full_at = 0

    def free_at(self, now: int) -> int:
        """Return the tick at which a token is available, which is not before `now`."""
        return max(self._full_at + self._interval - self._depth, now)

    def take(self, now: int) -> None:
        """Take a token. Call this only when one is available."""
        self._full_at = max(self._full_at, now) + self._interval


_ENDING_FOR = 60 * SECOND


class EndingNamespaces:
    """The namespaces in which the API server has refused an Event because they are being deleted.

    Each is remembered for a minute: deletion takes time, but a new namespace may reuse the name.
    """

    def __init__(self) -> None:
        self._until: dict[str, int] = {}

    def add(self, namespace: str, now: int) -> None:
        """Record that the API server accepts no Events in this namespace at the tick `now`."""
        self._until = {name: until for name, until in self._until.items() if until > now}
        self._until[namespace] = now + _ENDING_FOR

    def has(self, namespace: str, now: int) -> bool:
        """Return whether an Event in this namespace would be refused at the tick `now`."""
        return self._until.get(namespace, now) > now
