"""Decides which namespaces are paused, and tells a failure of one from an outage of the whole API server."""

from collections.abc import Mapping, Sequence
from math import inf

from kruntimes_core.cluster.client.lasting_refusal import LASTING_SECONDS
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.informers.pause import Pause, PauseState
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.log import Log


class PausedNamespaces:
    """The namespaces that have watches of their own, and cannot be followed.

    A namespace is paused from any failure of one of its lists or watches, until all are followed again. The
    other namespaces go on. If all are paused, that is an outage of the API server, and nothing is decided.
    """

    def __init__(self, reflectors: Sequence[Reflector], log: Log) -> None:
        self.names: frozenset[str] = frozenset()
        """All paused namespaces, as of the last call of `update`."""
        self.pauses: Mapping[str, Pause] = {}
        """The pauses that are reported, in the order of their names. An outage is reported as such, so
        during one, these are only the pauses with a cause of their own."""
        self._reflectors: dict[str, list[Reflector]] = {}
        for reflector in reflectors:
            if reflector.handler.namespace is not None:
                self._reflectors.setdefault(reflector.handler.namespace, []).append(reflector)
        self._log = log
        self._states: dict[str, PauseState] = {}
        """The state of each paused namespace."""
        self._since: dict[str, float] = {}
        """When each pause began, or when the last outage during it ended, by the event loop's clock."""
        self._logged: dict[str, Pause] = {}

    def update(self) -> None:
        """Begin and end pauses, and log each change. Call this whenever a reflector reports a change."""
        now = loop_time()
        if self._in_outage:
            self._since = {}  # the time in which all namespaces failed says nothing about any one of them
        self.names = frozenset(filter(self._should_pause, self._reflectors))
        self._since = {name: self._since.get(name, now) for name in self.names}
        others_worked_at = now - self._seconds_since_others_worked()
        self._states = {name: self._next_state(name, others_worked_at) for name in sorted(self.names)}
        pauses = (Pause(name, state) for name, state in self._states.items())
        self.pauses = {
            pause.namespace: pause for pause in pauses if pause.has_own_cause or not self._in_outage
        }
        self._log_changes()

    @property
    def _in_outage(self) -> bool:
        return len(self.names) == len(self._reflectors)

    def _should_pause(self, namespace: str) -> bool:
        """Return whether a namespace is to be paused: a reflector has failed, or has not recovered yet."""
        behind = (
            reflector.status for reflector in self._reflectors[namespace] if not reflector.status.synced
        )
        return any(namespace in self.names or status.failure is not None for status in behind)

    def _seconds_since_others_worked(self) -> float:
        """Return the time since the server last responded properly for a namespace that is not paused."""
        others = (
            reflector
            for name, reflectors in self._reflectors.items()
            if name not in self.names
            for reflector in reflectors
        )
        return min((reflector.status.liveness.worked_seconds for reflector in others), default=inf)

    def _next_state(self, namespace: str, others_worked_at: float) -> PauseState:
        """Return the state of a paused namespace, from its former state and its present failures."""
        former = self._states.get(namespace)
        failed = [
            reflector for reflector in self._reflectors[namespace] if reflector.status.failure is not None
        ]
        if former is not None and not failed:  # it is being listed again
            return former
        forbidden = [
            reflector
            for reflector in failed
            if reflector.status.is_forbidden and not reflector.handler.resource.optional
        ]
        if forbidden:
            if former is PauseState.FORBIDDEN or any(
                reflector.status.lacks_permission for reflector in forbidden
            ):
                return PauseState.FORBIDDEN
            # This also follows FAILING, because a new 403 may come from a restart, whatever failed before.
            return PauseState.JUST_FORBIDDEN
        others_worked_seconds = others_worked_at - self._since[namespace]
        if former in (PauseState.FAILING, PauseState.FORBIDDEN) or others_worked_seconds >= LASTING_SECONDS:
            return PauseState.FAILING
        return PauseState.JUST_FAILING

    def _log_changes(self) -> None:
        """Log only the pauses with a cause of their own. Each reflector has logged its failure already."""
        for name, pause in self.pauses.items():
            if self._in_outage and not pause.forbidden:
                continue  # the outage hides the namespace's own cause, which has probably not changed
            if pause.has_own_cause and pause != self._logged.get(name):
                self._logged[name] = pause
                self._log.warning(str(pause))
        for name in sorted(self._logged.keys() - self.names):
            del self._logged[name]
            self._log.info("the namespace is no longer paused", namespace=name)
