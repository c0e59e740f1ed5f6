"""Health checks of a scheduler: for its probes, and for the decision whether it should lead."""

from kruntimes_core.cluster.api_dispatcher import ApiDispatcher
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.informers.health_checks import followed_checks, watch_checks
from kruntimes_core.cluster.informers.informers import Informers
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.engine.engine import Engine
from kruntimes_core.model.messages import counted
from kruntimes_core.plugin_execution.worker_and_watchdog import Block, PluginWorker

_BLOCKED_SECONDS = 60.0
"""How long hung plugin calls may block all pending Runs before the check fails."""
_LOST_SECONDS = 90.0
"""For how long a leader may fail to list or watch: then another should try. A page may take 60 s."""


class BlockedProfiles:
    """Detects when hung plugin calls have blocked all pending Runs for too long.

    It keeps reporting this until one of these calls returns, or a reload replaces the profile: another leader
    that places the pending Runs does not make this one fit to lead.
    """

    def __init__(self, engine: Engine, plugin_worker: PluginWorker) -> None:
        self._engine = engine
        self._plugin_worker = plugin_worker
        self._reported_blocks: list[Block] = []

    def blocks(self) -> list[Block]:
        """Return the hung calls that keep a profile from placing Runs now, even if none is pending."""
        found = (self._plugin_worker.block_of(profile) for profile in self._engine.profiles.all)
        return [block for block in found if block is not None]

    def why(self) -> str | None:
        """Return why no pending Run can be placed, in one line, or None if a profile can place."""
        current_blocks = self.blocks()
        if not self._reported_blocks or any(block not in current_blocks for block in self._reported_blocks):
            self._reported_blocks = self._lasting_blocks() if current_blocks else []
        names = ", ".join(sorted({block.error.plugin for block in self._reported_blocks}))
        return f"calls of {names} do not return, and no pending run can be placed" if names else None

    def _lasting_blocks(self) -> list[Block]:
        """Return the blocks of the profiles with pending Runs, if all have been blocked for too long."""
        found = [self._plugin_worker.block_of(profile) for profile in self._engine.pending_profiles]
        blocks = [block for block in found if block is not None]
        if not blocks or len(blocks) < len(found):
            return []
        # A profile that places its Runs as fast as they come has none pending most of the time.
        since = max(self._plugin_worker.worked_at, *(block.since for block in blocks))
        return blocks if loop_time() - since >= _BLOCKED_SECONDS else []


class HealthChecks:
    """Derives the health checks from the informers, the dispatcher and the plugin worker."""

    def __init__(
        self,
        informers: Informers,
        dispatcher: ApiDispatcher,
        plugin_worker: PluginWorker,
        engine: Engine,
    ) -> None:
        self._informers = informers
        self._dispatcher = dispatcher
        self._slow_calls = plugin_worker.slow_calls
        self._blocked = BlockedProfiles(engine, plugin_worker)

    def alive(self) -> list[HealthCheck]:
        """Return the checks for problems that a restart would fix. An unresponsive API server is not one."""
        overdue = self._dispatcher.overdue
        return [
            HealthCheck("plugin-worker", self._blocked.why()),
            *watch_checks(self._informers.reflectors),
            HealthCheck(
                "api-dispatcher", f"{counted(overdue, 'request')} did not end in time" if overdue else None
            ),
        ]

    def ready(self) -> list[HealthCheck]:
        """Return the checks for problems that stop placements, or make them rely on outdated state."""
        names = ", ".join(sorted({block.error.plugin for block in self._blocked.blocks()}))
        slow = ", ".join(
            f"{hook} of {plugin} in profile {profile}" for plugin, hook, profile in self._slow_calls.recent()
        )
        return [
            *followed_checks(self._informers),
            HealthCheck(
                "plugin-worker",
                f"calls of {names} do not return" if names else None,
                note=f"slow calls: {slow}" if slow else "",
            ),
        ]

    def unfit(self) -> str | None:
        """Return why this scheduler cannot lead, in one line, or None if it can or may recover."""
        for check in self.alive():
            if not check.passes:
                return check.why
        for reflector in self._informers.needed:
            if reflector.status.liveness.worked_seconds > _LOST_SECONDS:
                return reflector.status.problem
        return None
