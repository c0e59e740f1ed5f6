"""The interface for parts that follow a scheduler's work without deciding.

These are the check for overcommitted Pods and a dry run's comparer.
"""

from kruntimes_core.cluster.client.resources import ApiResource
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.engine.events import Event


class Observer:
    """A base class whose methods do nothing. A subclass overrides those that it needs."""

    def before(self, event: Event) -> None:
        """Look at an event that the engine is about to handle."""

    def after(self, event: Event) -> None:
        """Look at an event that the engine has handled."""

    def reached(self, resource: ApiResource, namespace: str | None, version: str) -> None:
        """Record a bookmark, which says that the watch has shown all events up to this version."""

    def behind(self, resource: ApiResource, namespace: str | None) -> bool:
        """Return whether a watch that ended has not shown enough, so that a list is needed."""
        return False

    def request_ended(self) -> None:
        """React to a request that has ended. The engine has already received its result."""

    def process_next(self) -> bool:
        """Do one thing that is due while the scheduler is idle. Return False if nothing is due."""
        return False

    def checks(self) -> list[HealthCheck]:
        """Return the observer's own readiness checks."""
        return []

    def stop(self) -> None:
        """Clean up, because the scheduler is stopping."""
