"""Tells a missing permission from the 403 with which an API server responds for a moment after it starts.

The two responses are the same, because such a server has not read the Roles yet. Only time tells them apart.
"""

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.engine.clock import SECOND

LASTING_SECONDS = 10
"""A request that is still forbidden after this long lacks a permission."""


class RefusalTimer:
    """Measures for how long a request that is retried has been forbidden.

    Only a further 403 makes a refusal last. A request that is not tried again shows nothing.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._first_at: int | None = None
        self.lasts = False
        """Whether the first and the last 403 in a row are at least `LASTING_SECONDS` apart."""

    def note_forbidden(self) -> None:
        """Record a 403."""
        now = self._clock.now().ticks
        if self._first_at is None:
            self._first_at = now
        self.lasts = now - self._first_at >= LASTING_SECONDS * SECOND

    def note_failure(self, failure: ApiFailure) -> ApiFailure:
        """Record any failure, and return it as it is to be reported: a 403 has advice only if it lasts."""
        if failure.kind is not FailureKind.FORBIDDEN:
            self.reset()  # the server may be restarting once more
            return failure
        self.note_forbidden()
        return failure if self.lasts else failure.without_advice()

    def reset(self) -> None:
        """Record that the request is not forbidden now."""
        self._first_at = None
        self.lasts = False
