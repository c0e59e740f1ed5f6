"""The status of a reflector, which health checks and metrics read. Each change of it is logged once."""

from collections.abc import Callable

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind
from kruntimes_core.cluster.client.lasting_refusal import RefusalTimer
from kruntimes_core.cluster.clock import Clock, loop_time
from kruntimes_core.cluster.informers.event_handler import ResourceEventHandler
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.model.watch import RBAC_COMMAND

FRUITLESS_WATCHES = 3
"""After this many watches in a row have broken or ended early at one version, only a list gets past it."""
_BEHIND_SECONDS = 10.0
"""For how long a server may be behind. A server that was restored to an older state has another history: what
was seen of the former history stays wrong, even when the versions have caught up."""


class Liveness:
    """Records when lists and watches last worked, for health checks.

    Times are seconds of the event loop's clock, which stands still whenever the loop's timers do.
    """

    def __init__(self) -> None:
        self.fruitless_watches = 0
        """How many watches in a row broke or ended early without reaching a newer version."""
        self._tried_at: float | None = None
        self._worked_at: float | None = None
        self._outdated_at: float | None = None

    def responded(self) -> None:
        """Record that a page arrived or a watch opened. It is a failure while watches are fruitless."""
        if self.fruitless_watches >= FRUITLESS_WATCHES:
            self.failed(outdated=False)
        else:
            self.worked()

    def worked(self) -> None:
        """Record that the server responded as it should."""
        self._tried_at = self._worked_at = loop_time()

    def failed(self, *, outdated: bool) -> None:
        """Record a failed list or watch.

        outdated: the server returned an older version than before.
        """
        self._tried_at = loop_time()
        if outdated and self._outdated_at is None:
            self._outdated_at = self._tried_at

    def caught_up(self) -> None:
        """Forget that the server returned outdated versions, unless it did so for too long."""
        if self.outdated_seconds < _BEHIND_SECONDS:
            self._outdated_at = None

    @property
    def tried_seconds(self) -> float:
        """The time since a list or watch last worked or failed. Their time limits keep it short."""
        return _seconds_since(self._tried_at)

    @property
    def worked_seconds(self) -> float:
        """The time since the server last responded as it should."""
        return _seconds_since(self._worked_at)

    @property
    def outdated_seconds(self) -> float:
        """How long the server has been returning outdated versions, or 0 if it does not."""
        return _seconds_since(self._outdated_at)


def _seconds_since(moment: float | None) -> float:
    """Return the seconds since `moment`, or 0 if there is none yet."""
    return loop_time() - moment if moment is not None else 0.0


class ReflectorStatus:
    """Shows whether a resource is followed, and why not. Only its reflector calls the `note_` methods.

    A failure stays in `problem` until a retry succeeds. An optional resource that is `forbidden` or
    `not_served` counts as followed, because the scheduler goes on without it. It is never both at once.
    """

    def __init__(
        self, handler: ResourceEventHandler, clock: Clock, log: Log, changed: Callable[[], None]
    ) -> None:
        """Begin with a resource that is not listed yet.

        changed: see `Reflector`.
        """
        self.problem: str | None = f"{handler.title}: not listed yet"
        """Why the resource is not followed, in one line; None while it is."""
        self.problem_without_names = "not listed yet"
        """The last problem, for readers who may not see the names of namespaces and objects."""
        self.failure: ApiFailure | None = None
        """The failure behind `problem`, if there is one."""
        self.forbidden: ApiFailure | None = None
        """The 403 with which the server refuses an optional resource."""
        self.not_served: ApiFailure | None = None
        """The 404 with which the server refuses an optional resource."""
        self.refreshed = True
        """Whether the resource was brought up to date after `expect_refresh`, if that was called."""
        self.has_worked = False
        """Whether changes of the resource have ever arrived. A list does not show that: `watch` is a
        permission of its own."""
        self.heard_at: int | None = None
        """When a watch last received something, in ticks."""
        self.liveness = Liveness()
        self._refusals = RefusalTimer(clock)
        self._handler = handler
        self._clock = clock
        self._log = log
        self._changed = changed
        self._logged_api_version = handler.resource.version
        self._logged_list_only = False
        self._logged_unknown_type = False

    @property
    def following(self) -> bool:
        """Whether the resource is listed and its changes arrive, or the scheduler does without it."""
        return self.problem is None

    @property
    def synced(self) -> bool:
        """Whether the resource is followed, and was brought up to date after `expect_refresh`."""
        return self.following and self.refreshed

    @property
    def refusal(self) -> ApiFailure | None:
        """The 403 or 404 because of which the scheduler does without the resource, or None."""
        return self.forbidden or self.not_served

    @property
    def in_outage(self) -> bool:
        """Whether the last request failed, for a cause that is not a missing permission."""
        return self.failure is not None and not self.lacks_permission

    @property
    def is_forbidden(self) -> bool:
        """Whether the failure behind `problem` is a 403."""
        return self.failure is not None and self.failure.kind is FailureKind.FORBIDDEN

    @property
    def lacks_permission(self) -> bool:
        """Whether the resource has been forbidden for longer than a restart of the server explains."""
        return self._refusals.lasts

    @property
    def receives_changes(self) -> bool:
        """Whether the resource is followed and not refused, so that its changes really arrive."""
        return self.following and self.refusal is None

    def expect_refresh(self) -> None:
        """Mark the known objects as possibly outdated, until the restarted reflector watches again."""
        self.refreshed = False

    def note_listed(self, count: int, api_version: str) -> None:
        """Record a complete list of `count` objects, which shows that the resource can be read."""
        title = self._handler.title
        self._note_permitted()
        if api_version != self._logged_api_version:
            self._logged_api_version = api_version
            self._log.info("using the version that is served", resource=title, version=api_version)
        if self.not_served is not None:
            self.not_served = None
            self._log.info("resource is served now", resource=title)
        self._log.debug("listed", resource=title, count=count)

    def note_following(self) -> None:
        """Record that the resource is followed at this moment, and clear the problem."""
        self.liveness.responded()
        self.heard_at = self._clock.now().ticks
        self.has_worked |= self.refusal is None
        if self.forbidden is None:
            self._refusals.reset()
        if self.problem is not None and self.forbidden is None and self.not_served is None:
            self._log.info("following", resource=self._handler.title)
        if self.problem is not None or not self.refreshed:
            self.problem = None
            self.failure = None
            self.refreshed = True
            self._changed()

    def note_list_only(self, pause_seconds: float) -> None:
        """Record that the resource is followed by repeated lists, because it cannot be watched."""
        if not self._logged_list_only:
            self._logged_list_only = True
            message = f"resource cannot be watched: listing it every {pause_seconds:.0f} s"
            self._log.info(message, resource=self._handler.title)
        self.note_following()

    def note_forbidden(self, failure: ApiFailure) -> None:
        """Record that the scheduler goes on without an optional resource that it may not read."""
        handler = self._handler
        lasted = self.forbidden is not None and self.lacks_permission
        failure = self._refusals.note_failure(failure)
        if self.lacks_permission and not lasted:
            self._log.warning(
                str(failure),
                verbs_needed="list" if handler.resource.list_only else "list,watch",
                rules_from=RBAC_COMMAND if handler.for_plugins else None,
                meanwhile=handler.meanwhile,
            )
        elif self.forbidden is None:
            self._log.warning(str(failure), meanwhile=handler.meanwhile)
        self.forbidden = failure
        self.not_served = None
        self.note_following()

    def note_not_served(self, failure: ApiFailure, *, new: bool) -> None:
        """Record that the scheduler goes on without an optional resource that the server does not have.

        new: whether the cause differs from the last one, so that it is logged.
        """
        self._note_permitted()
        if new and self._handler.for_plugins:
            self._log.warning(str(failure), meanwhile=self._handler.meanwhile)
        elif new:
            self._log.info("resource is not served: treating it as empty", resource=self._handler.title)
        self.not_served = failure
        self.note_following()

    def note_served(self) -> None:
        """Record that the server has the resource now, although it cannot be listed yet."""
        self.not_served = None

    def note_failure(self, failure: ApiFailure) -> None:
        """Record that the resource is not followed, because a list or a watch failed."""
        self.liveness.failed(outdated=failure.kind is FailureKind.OUTDATED)
        failure = self._refusals.note_failure(failure)
        problem = str(failure)
        if problem != self.problem:
            self._log.warning(problem)
        self.failure = failure
        self.problem = problem
        self.problem_without_names = failure.without_names
        self._changed()

    def note_unknown_type(self, event_type: str) -> None:
        """Log the first watch event that is ignored because its type is unknown."""
        if not self._logged_unknown_type:
            self._logged_unknown_type = True
            problem = "ignored watch events of an unknown type"
            self._log.warning(problem, resource=self._handler.title, type=event_type)

    def _note_permitted(self) -> None:
        if self.forbidden is not None:
            self.forbidden = None
            self._log.info(f"can list and watch {self._handler.title} again")
