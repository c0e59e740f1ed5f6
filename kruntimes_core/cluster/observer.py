"""Follows a scheduler's work without deciding: the check for overcommitted Pods, or a dry run's comparer."""

from __future__ import annotations

from collections.abc import Callable

from kruntimes_core.cluster.client.resources import ApiResource
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.cluster.observability.metrics import Metrics
from kruntimes_core.engine.api_calls import Write
from kruntimes_core.engine.events import Event


class Observer:
    """Every method does nothing, unless a subclass has an interest in it."""

    @property
    def write_taker(self) -> Callable[[Write], None] | None:
        """What gets each write in place of the API server, if anything does."""
        return None

    def register_metrics(self, metrics: Metrics) -> None:
        """Add metrics of its own."""

    def before(self, event: Event) -> None:
        """The engine is about to handle an event."""

    def after(self, event: Event) -> None:
        """The engine has handled an event."""

    def reached(self, resource: ApiResource, namespace: str | None, version: str) -> None:
        """A bookmark: the watch of the resource has shown all events up to this version."""

    def behind(self, resource: ApiResource, namespace: str | None) -> bool:
        """Whether a watch that ended has not shown enough, so that a list is needed."""
        return False

    def request_ended(self) -> None:
        """React to a request that has ended. The engine has already received its result."""

    def process_next(self) -> bool:
        """Do one thing that is due, while the scheduler is idle; False if nothing is."""
        return False

    def checks(self) -> list[HealthCheck]:
        """Readiness checks of its own."""
        return []

    def stop(self) -> None:
        """The scheduler stops."""
