"""The readiness check `plugin-watches`, which stalls the rollout of a plugin that cannot read its objects."""

from kruntimes_core.cluster.informers.event_handler import WITHOUT_WATCHED
from kruntimes_core.cluster.informers.informers import Informers
from kruntimes_core.cluster.informers.plugin_informers import PluginInformers
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.watches import WatchStore
from kruntimes_core.model.watch import RBAC_COMMAND, source_of


class PluginWatchCheck:
    """Fails while a watch that has never worked blocks a profile that has Runtime Pods.

    A watch has worked once its changes have arrived, and its `keep` has succeeded or it had no objects.

    Once the check has passed, it never fails again. A later fault, such as a revoked permission, hits all
    replicas, and nothing is gained if they all become unready.
    """

    def __init__(self, informers: Informers, plugin_informers: PluginInformers, engine: Engine) -> None:
        self._informers = informers
        self._plugin_informers = plugin_informers
        self._engine = engine
        self._passed = False

    def passes(self) -> bool:
        """Return whether the check passes, and remember it if so."""
        self._passed = self._passed or not self._may_stop_placements()
        return self._passed

    def checks(self) -> list[HealthCheck]:
        """Return the check with a list of the watches that fail now, or no check if nothing is watched."""
        passes = self.passes()
        reflectors = self._plugin_informers.reflectors.values()
        if not reflectors:
            return []
        notes = []
        kinds = []
        for reflector in reflectors:
            if reflector.status.problem is not None:
                notes.append(reflector.status.problem)
                title = reflector.handler.resource.title
                kind = reflector.status.problem_without_names
                kinds.append(kind if title in kind else f"{title}: {kind}")
            elif reflector.status.refusal is not None:
                notes.append(str(reflector.status.refusal))
                kinds.append(reflector.status.refusal.without_names)
        for store in self._engine.watches.stores:
            problem = _keep_problem(store)
            if problem is not None:
                in_full, kind = problem
                notes.append(in_full)
                kinds.append(kind)
        advice = [WITHOUT_WATCHED] if any(reflector.status.refusal for reflector in reflectors) else []
        if any(reflector.status.lacks_permission for reflector in reflectors):
            advice.append(f"`{RBAC_COMMAND}` prints the rules to grant")
        note = "; ".join([*sorted(set(notes)), *advice])
        without_names = "; ".join([*sorted(set(kinds)), *advice])
        why = None if passes else note or "not watched yet"
        return [HealthCheck("plugin-watches", why, note, without_names)]

    def _may_stop_placements(self) -> bool:
        """Return whether a watch that has never worked blocks a profile that has, or may have, Pods."""
        watches = self._engine.watches
        never_worked = self._plugin_informers.never_worked()
        blocked = watches.profiles_needing(
            [
                store
                for store in watches.stores
                if not store.keep_has_worked or source_of(store.watch) in never_worked
            ]
        )
        if not blocked:
            return False
        if self._informers.problem:
            return True  # It is not known yet which Runtimes have Pods.
        runtimes = (runtime for (_, runtime), pods in self._engine.cache.runtimes().items() if pods)
        return any(self._engine.profiles.of(runtime).name in blocked for runtime in runtimes)


def _keep_problem(store: WatchStore) -> tuple[str, str] | None:
    """Return why `keep` has only ever failed, in full and without names and values, or else None."""
    first = store.first_failure
    if first is None:
        return None
    key, failure = first
    subject = f"keep of the watch {store.name} of plugin {store.plugin.name} has failed for every object"
    location = f" at {failure.place}" if failure.place else ""
    # The text of an exception and a returned value may quote the object.
    kind = f"it raised {failure.raised}" if failure.raised else "it returned no valid value"
    return f"{subject}, such as {key}: {failure.problem}{location}", f"{subject}: {kind}{location}"
