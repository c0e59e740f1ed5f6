"""Divides the requests in flight between the priorities, and between slow namespaces and the others."""

from collections.abc import Sequence

from kruntimes_core.cluster.clock import Clock, loop_time
from kruntimes_core.cluster.observability.log import Log, RareWarning
from kruntimes_core.engine.api_calls import CallPriority
from kruntimes_core.engine.clock import SECOND

# Ticks between two other calls while Runs are placed. At this pace, 20,000 status messages are written within
# 9 minutes.
_PACE = SECOND // 40
# Ticks by which other calls may fall behind that pace while they wait for a moment without requests.
_MOST_LAG = SECOND
# Runs count as being placed for this many ticks after a call for a placement.
_PLACING = SECOND
# After this many calls for placements the other calls go first, so that they cannot starve.
_PLACEMENTS_IN_A_ROW = 4


class RequestShares:
    """Divides the requests in flight between calls that placements wait for, and all other calls.

    At most an eighth of the requests in flight are other calls. While Runs are being placed, 40 of them
    are due a second, and each waits up to a second until no request is in flight: so they add no load
    to an API server that is slow for a moment. In the long run they get at least a fifth of all calls, or
    40 a second, whichever is fewer.
    """

    def __init__(self, in_flight: int) -> None:
        """Set the shares.

        in_flight: how many requests are sent at a time, of all priorities.
        """
        self._most_others = max(1, in_flight // 8)
        self._most_slow = max(1, in_flight * 3 // 4)
        self._most_slow_others = max(1, self._most_others * 3 // 4)
        self._other_due_at = 0
        self._placed_at: int | None = None
        self._placements = 0
        """The number of calls for placements since the last other call."""

    def next_other_at(self, now: int, *, busy: bool) -> int:
        """Return the tick at which the next of the other calls is due.

        busy: whether any request is in flight.
        """
        return self._other_due_at + (_MOST_LAG if busy and self._placing(now) else 0)

    def allowed(self, in_flight: Sequence[CallPriority], now: int) -> Sequence[CallPriority]:
        """Return the priorities that may be sent now, the most urgent first.

        in_flight: the priority of each request that has no response yet.
        """
        full = in_flight.count(CallPriority.OTHER) >= self._most_others
        if full or now < self.next_other_at(now, busy=bool(in_flight)):
            return (CallPriority.PLACEMENT,)
        if self._placements >= _PLACEMENTS_IN_A_ROW:
            return (CallPriority.OTHER, CallPriority.PLACEMENT)
        return (CallPriority.PLACEMENT, CallPriority.OTHER)

    def allowed_if_slow(
        self, allowed: Sequence[CallPriority], in_flight: Sequence[CallPriority]
    ) -> Sequence[CallPriority]:
        """Return those of `allowed` that slow namespaces may use: three quarters of each limit, or one.

        in_flight: the priority of each of their requests that has no response yet.
        """
        if len(in_flight) >= self._most_slow:
            return ()
        full = in_flight.count(CallPriority.OTHER) >= self._most_slow_others
        return (CallPriority.PLACEMENT,) if full else allowed

    def sent(self, priority: CallPriority, now: int) -> None:
        """Note that a call of this priority is sent now."""
        placing = self._placing(now)
        if priority is CallPriority.OTHER:
            self._placements = 0
            # A late call does not delay the calls after it.
            self._other_due_at = max(self._other_due_at + _PACE, now - _MOST_LAG) if placing else now
            return
        self._placements += 1
        self._placed_at = now
        if not placing:
            self._other_due_at = now + _PACE

    def _placing(self, now: int) -> bool:
        return self._placed_at is not None and now - self._placed_at < _PLACING


class SlowNamespaces:
    """The namespaces in which a request has lately taken half of its time limit or more.

    A namespace's writes can hang while its watches work, for example behind a webhook, so it is not paused.
    Its requests would then soon be the only ones in flight. It counts as slow for three times that limit.
    """

    def __init__(self, timeout_seconds: float, log: Log, clock: Clock) -> None:
        self._timeout_seconds = timeout_seconds
        self._warn = RareWarning(log, clock)
        self._until: dict[str, float] = {}

    def names(self) -> frozenset[str]:
        """Return the namespaces that count as slow now, and forget the others."""
        if self._until:
            now = loop_time()
            self._until = {name: until for name, until in self._until.items() if until > now}
        return frozenset(self._until)

    def request_ended(self, namespace: str, began: float) -> None:
        """Note that a request has ended, with or without a response.

        began: by the event loop's clock.
        """
        now = loop_time()
        if now - began >= self._timeout_seconds / 2:
            # This is usually long enough for its next request to be sent and reach the time limit too.
            # It also bounds the time for which the others can keep this namespace waiting.
            self._until[namespace] = now + 3 * self._timeout_seconds
        elif self._until and namespace not in self._until:
            # Only now is it clear that the API server is not slow as a whole.
            self._warn(
                "requests are slow in some namespaces, so those of the others go first",
                count=len(self._until),
                example=next(iter(self._until)),
            )
