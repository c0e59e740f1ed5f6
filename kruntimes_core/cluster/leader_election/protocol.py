"""Which scheduler decides: the protocols between a leadership and the scheduler that it calls back."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from kruntimes_core.cluster.observability.endpoints import HealthCheck


@dataclass(frozen=True, slots=True)
class WriteLimits:
    """Limits that a leadership sets for every write except those of its own Lease."""

    write_seconds: float
    """The most that a write may take, here and at the server."""
    unknown_outcome_seconds: float
    """The least time until another scheduler takes over an unreleased Lease. A write whose outcome has been
    unknown for longer than this need not block the release.
    """


class LeaderCallbacks(Protocol):
    """The callbacks through which a leadership talks to its scheduler."""

    def changed(self) -> None:
        """React to a change of `Leadership.leading`."""

    def why_not_begin(self) -> str | None:
        """Return why this scheduler should not begin to lead, in one line, or None if it may."""

    def why_others_first(self) -> str | None:
        """Return why this scheduler should lead only if no other does, in one line, or None."""

    def why_not_go_on(self) -> str | None:
        """Return why this leader should let another take over, in one line, or None."""


class Leadership(Protocol):
    """Says whether this scheduler may decide."""

    @property
    def leading(self) -> bool:
        """Whether this scheduler may decide now."""

    @property
    def since(self) -> int:
        """The tick at which it began to lead, or 0 if it always has. Earlier lists may be outdated."""

    @property
    def limits(self) -> WriteLimits:
        """The limits of every write except those of the Lease."""

    def checks(self) -> Sequence[HealthCheck]:
        """Return the readiness checks of the leadership."""

    async def campaign(self, callbacks: LeaderCallbacks) -> None:
        """Run until cancelled, and call back at each change."""

    async def release(self) -> None:
        """Let another lead at once. Called at a clean stop, if the outcome of every write is known."""


class AlwaysLeading:
    """The leadership of a scheduler without leader election."""

    leading = True
    since = 0
    limits = WriteLimits(write_seconds=4.0, unknown_outcome_seconds=0.0)

    def checks(self) -> Sequence[HealthCheck]:
        """Return no checks, because nothing can fail."""
        return ()

    async def campaign(self, callbacks: LeaderCallbacks) -> None:
        """Wait until cancelled, because the leadership never changes."""
        await asyncio.get_running_loop().create_future()

    async def release(self) -> None:
        """Do nothing, because no other scheduler waits."""
