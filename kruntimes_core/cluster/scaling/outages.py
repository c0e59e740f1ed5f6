"""Waits for an API server that fails for a while, so that a command does not leave Pods drained."""

import asyncio
from math import inf

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.progress import Progress

_RETRY_SECONDS = 0.3
_STARTING_SECONDS = 10.0
"""An API server that starts accepts connections before it has loaded the Roles and the CRDs."""
_LONGEST_BACKOFF_SECONDS = 30.0
"""The longest backoff of client-go, which the controllers use."""


class Outages:
    """Decides which failures pass by themselves, and notes until when others may lag because of them."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress
        self.tolerated = False
        """Whether to wait for an outage to end. The first write sets it: until then, failing is harmless."""
        self.caught_up_at = -inf
        """When the scheduler and the controllers will have reconnected. No wait for them counts earlier."""
        self._began: float | None = None
        self._failed_at = -inf
        self._reported: set[str] = set()

    async def sit_out(self, failure: ApiFailure, *, allowed_before: bool = False) -> None:
        """Pause before the next try. Raises the failure if trying again cannot help.

        allowed_before: whether such a call has succeeded earlier. If the server has restarted between two
        rounds, a refusal of that call is the first sign of it.
        """
        restarted = allowed_before and self.tolerated and failure.code == 403 and self._began is None
        # The code is 0 if no response arrived.
        if restarted or failure.code in (0, 408, 410, 429) or failure.code >= 500:
            self._failed_at = loop_time()
        if not self.tolerated or loop_time() - self._failed_at > _STARTING_SECONDS:
            raise failure
        if self._began is None:
            self._began = loop_time()
        if str(failure) not in self._reported:
            self._reported.add(str(failure))
            self._progress.say(f"trying again: {failure}")
        self._progress.failing = True
        await asyncio.sleep(_RETRY_SECONDS)

    def end(self) -> None:
        """End the current outage, if there is one, because a call has succeeded."""
        if self._began is not None:
            # The other clients double their pauses, so they return up to twice the outage's length later.
            backoff = min(2 * (loop_time() - self._began), _LONGEST_BACKOFF_SECONDS)
            self.caught_up_at = max(self.caught_up_at, loop_time() + backoff)
            self._began = None
            self._progress.failing = False
