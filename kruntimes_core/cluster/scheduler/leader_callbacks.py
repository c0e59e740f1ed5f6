"""Leadership callbacks: a scheduler decides only while it leads, and only once its cache is current."""

from collections.abc import Callable

from kruntimes_core.cluster.api_dispatcher import ApiDispatcher
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.informers.informers import Informers
from kruntimes_core.cluster.leader_election.protocol import Leadership
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.permissions import MissingPermissions
from kruntimes_core.cluster.scheduler.health_checks import HealthChecks
from kruntimes_core.cluster.scheduler.plugin_watch_check import PluginWatchCheck
from kruntimes_core.engine.clock import SECOND, ticks
from kruntimes_core.engine.engine import Engine


class SchedulerLeadership:
    """Applies each change of the leadership to the engine, the informers and the dispatcher."""

    def __init__(
        self,
        *,
        leadership: Leadership,
        informers: Informers,
        health: HealthChecks,
        plugin_watches: PluginWatchCheck,
        permissions: MissingPermissions,
        engine: Engine,
        dispatcher: ApiDispatcher,
        clock: Clock,
        log: Log,
        wake: Callable[[], None],
    ) -> None:
        """Begin as a scheduler that does not decide.

        wake: called when there may be something to do.
        """
        self.deciding = False
        self.stopping = False
        self.catch_up_seconds = 0.0
        """The time from gaining leadership to deciding, at the last takeover."""
        self._leadership = leadership
        self._informers = informers
        self._health = health
        self._plugin_watches = plugin_watches
        self._permissions = permissions
        self._engine = engine
        self._dispatcher = dispatcher
        self._clock = clock
        self._log = log
        self._wake = wake
        self._leading = False
        self._since = 0
        self._decided_in_term = False

    # Callbacks of the leadership

    def changed(self) -> None:
        """Start or stop deciding after a change of the leadership, or of the status of an informer.

        A new leader first brings its cache up to date. A former leader abandons its writes in flight.
        """
        leading = self._leadership.leading
        if leading and self._leadership.since != self._since:
            # A former leader may have bound Runs that no watch has shown yet.
            self._since = self._leadership.since
            self._decided_in_term = False
            self._informers.refresh()
        self._apply_pauses()
        self._set_deciding(leading and self._informers.synced and not self.stopping)
        if self._leading and not leading:
            self._dispatcher.abandon()
            self._permissions.forget_refused_writes()
        self._leading = leading

    def why_not_begin(self) -> str | None:
        """Return why this scheduler should not begin to lead, or None if it may."""
        if self.stopping:
            return "the scheduler is stopping"
        return self._informers.problem or self._health.unfit()

    def why_others_first(self) -> str | None:
        """Return why another replica may be a better leader, or None if none is."""
        return None if self._plugin_watches.passes() else "a watch of a plugin has never worked here"

    def why_not_go_on(self) -> str | None:
        """Return why this leader should let another take over, or None if it is healthy."""
        return self._health.unfit()

    # Calls of the scheduler

    def check_expiry(self) -> None:
        """Apply a change of the leadership now, because it can expire before the elector calls back."""
        if self._leadership.leading != self._leading:
            self.changed()

    def stop(self) -> None:
        """Stop deciding."""
        self.stopping = True
        self._engine.stop_charging()
        self.changed()

    async def release(self) -> None:
        """Release the Lease so that a standby can take over at once, unless a write may still be applied."""
        longest = ticks(self._leadership.limits.unknown_outcome_seconds)
        unknown = self._dispatcher.unknown_outcomes(self._clock.now().ticks - longest)
        if unknown:
            self._log.warning("outcomes of writes are unknown: the lease is left to expire", writes=unknown)
        else:
            await self._leadership.release()

    def _apply_pauses(self) -> None:
        """Pass the namespaces that have been paused or resumed on to the engine."""
        before = self._informers.paused.names
        self._informers.paused.update()
        for namespace in sorted(before ^ self._informers.paused.names):
            change = self._engine.resume if namespace in before else self._engine.suspend
            change(namespace, self._clock.now())
            self._wake()

    def _set_deciding(self, deciding: bool) -> None:
        """Make the engine start or stop deciding, unless it is in that state already."""
        if deciding == self.deciding:
            return
        self.deciding = deciding
        now = self._clock.now()
        if deciding:
            if not self._decided_in_term:
                # The former leader may have bound Runs in a paused namespace that this replica has not seen.
                self._engine.serve(self._informers.paused.names)
            self._engine.lead(now)
            if self._since and not self._decided_in_term:
                self.catch_up_seconds = (now.ticks - self._since) / SECOND
            self._decided_in_term = True
        else:
            self._engine.stand_down(now)
        self._log.info("deciding" if deciding else "not deciding")
        self._wake()
