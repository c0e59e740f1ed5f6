"""Reflectors: each lists and watches one resource, and lists again when the watch cannot resume."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from random import Random

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind, outdated
from kruntimes_core.cluster.client.transport import Transport, TransportError
from kruntimes_core.cluster.clock import Clock, RetryBackoff, TimeSlices
from kruntimes_core.cluster.informers.event_handler import ResourceEventHandler
from kruntimes_core.cluster.informers.lister_watcher import (
    STREAM_SECONDS,
    ListerWatcher,
    ResourceList,
    WatchEvent,
)
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.metadata import older
from kruntimes_core.model.watch import RBAC_COMMAND

_RELIST_SECONDS = 15.0
"""The pause between two lists of a resource that cannot be watched."""
_STEADY_TICKS = 5 * SECOND
"""A watch that stays open this long counts as a success, so the next failure is a new one."""
_FRUITLESS_WATCHES = 3
"""After so many watches in a row that broke or ended early at one version, only a list gets past it."""
_BEHIND_SECONDS = 10.0
"""For how long a server may be behind. A server that was restored to an older state has another history: what
was seen of the former history stays wrong, even when the versions have caught up."""
_NEED_A_LIST = (FailureKind.EXPIRED, FailureKind.MISSING, FailureKind.OUTDATED)


class Liveness:
    """When lists and watches last worked, for health checks.

    Seconds of the event loop's time, which stands still with its timers.
    """

    def __init__(self) -> None:
        self._tried_at: float | None = None
        self._worked_at: float | None = None
        self._outdated_at: float | None = None

    def worked(self) -> None:
        """Record that the server responded as it should."""
        self._tried_at = self._worked_at = asyncio.get_running_loop().time()

    def failed(self, *, outdated: bool) -> None:
        """A list or watch failed. outdated: because the server returned an older version than before."""
        self._tried_at = asyncio.get_running_loop().time()
        if outdated and self._outdated_at is None:
            self._outdated_at = self._tried_at

    def caught_up(self) -> None:
        """The server no longer returns outdated versions."""
        if self.outdated_seconds < _BEHIND_SECONDS:
            self._outdated_at = None

    @property
    def tried_seconds(self) -> float:
        """Time since a list or watch last worked or failed. Both have time limits, so this stays small."""
        return _seconds_since(self._tried_at)

    @property
    def worked_seconds(self) -> float:
        """The time since the server last responded as it should."""
        return _seconds_since(self._worked_at)

    @property
    def outdated_seconds(self) -> float:
        """How long the server has been returning outdated versions; 0 if it is not."""
        return _seconds_since(self._outdated_at)


def _seconds_since(moment: float | None) -> float:
    """Seconds since `moment`; 0 if there is none yet."""
    return asyncio.get_running_loop().time() - moment if moment is not None else 0.0


class Reflector:
    """Lists and watches one resource. `problem` shows a failure until a retry succeeds."""

    def __init__(
        self,
        *,
        transport: Transport,
        handler: ResourceEventHandler,
        clock: Clock,
        random: Random,
        log: Log,
        changed: Callable[[], None],
    ) -> None:
        """random: for jitter. changed: called whenever `following`, `relisted` or `problem` changed."""
        self.handler = handler
        self.following = False
        """Whether all is listed and a watch is open."""
        self.problem: str | None = f"{handler.title}: not listed yet"
        self.problem_without_names = "not listed yet"
        """Why the resource is not being watched, in one line; None while it is."""
        self.forbidden: ApiFailure | None = None
        """The 403 for an optional resource. The scheduler goes on, and counts the resource as followed."""
        self.not_served: ApiFailure | None = None
        """The same for a 404."""
        self.relisted = True
        """Whether the resource was listed after `expect_relist`, if that was called."""
        self.heard_at: int | None = None
        """When a watch last received something, in ticks."""
        self.liveness = Liveness()
        self._clock = clock
        self._log = log
        self._changed = changed
        self._backoff = RetryBackoff(random)
        self._expiry_backoff = RetryBackoff(random)
        """A separate backoff: a server that reports an expired version has recovered from its outage."""
        self._forbidden_backoff = RetryBackoff(random, 1.0, handler.look_again_seconds)
        """Longer than the others: the right may stay missing for good."""
        self._lister_watcher = ListerWatcher(transport, handler, clock, self._responded)
        self._version = ""
        self._version_in_doubt = False
        """Whether the server may have been restored since it last showed `_version`."""
        self._fruitless = 0
        """How many watches in a row broke or ended early without getting any further."""
        self._unknown_type_logged = False
        self._list_only_logged = False
        self._api_version = handler.resource.version

    async def run(self) -> None:
        """List and watch until cancelled; `run` may be called again then."""
        self.liveness.worked()
        while True:
            await self._list()
            if self._can_watch:
                await self._follow()
            if not self._can_watch:
                await self._pause_between_lists()

    def expect_relist(self) -> None:
        """Mark the last list as possibly outdated, until the next `run` has listed again."""
        self.relisted = False

    # List

    async def _list(self) -> None:
        """List until one list is whole, and commit it."""
        while True:
            try:
                if self.forbidden is not None:
                    # With permission to list but not to watch, all objects would be read, appear and vanish
                    # on each try.
                    await self._lister_watcher.try_permissions()
                self._commit(await self._lister_watcher.list())
                return
            except ApiFailure as failure:
                if failure.kind is FailureKind.MISSING and self.handler.resource.optional:
                    await self._do_without(failure)
                else:
                    await self._failed(failure)

    def _commit(self, listed: ResourceList) -> None:
        if self._is_outdated(listed.version):
            raise outdated("list", self.handler.title)
        self.liveness.caught_up()
        self._version, self._version_in_doubt = listed.version, False
        self.handler.on_replace(listed.observations, listed.version)
        self._note_permitted()
        if (chosen := self._lister_watcher.resource.version) != self._api_version:
            self._api_version = chosen
            self._log.info("using the version that is served", resource=self.handler.title, version=chosen)
        if self.not_served is not None:
            self.not_served = None
            self._log.info("resource is served now", resource=self.handler.title)
        self._log.debug("listed", resource=self.handler.title, count=len(listed.observations))

    def _is_outdated(self, version: str) -> bool:
        """An aggregated server may count anew after a restart, so its latest response is always taken."""
        return not self.handler.may_be_aggregated and older(version, self._version)

    @property
    def _can_watch(self) -> bool:
        return self._lister_watcher.can_watch(self._version)

    async def _pause_between_lists(self) -> None:
        if not self._list_only_logged:
            self._list_only_logged = True
            message = f"resource cannot be watched: listing it every {_RELIST_SECONDS:.0f} s"
            self._log.info(message, resource=self.handler.title)
        self._backoff.reset()
        self._expiry_backoff.reset()
        self._note_following()
        await asyncio.sleep(_RELIST_SECONDS)

    async def _do_without(self, failure: ApiFailure) -> None:
        """The server does not serve an optional resource: go on without it, until it does."""
        handler = self.handler
        if self.not_served is None or self.not_served.detail != failure.detail:
            handler.on_not_served(failure.detail)
            self._note_permitted()
            if handler.for_plugins:
                self._log.warning(str(failure), meanwhile=handler.meanwhile)
            else:
                self._log.info("resource is not served: treating it as empty", resource=handler.title)
        self.not_served = failure
        self._note_following()
        await asyncio.sleep(handler.look_again_seconds)

    def _note_permitted(self) -> None:
        if self.forbidden is not None:
            self.forbidden = None
            self._forbidden_backoff.reset()
            self._log.info(f"can list and watch {self.handler.title} again")

    async def _do_without_permission(self, failure: ApiFailure) -> None:
        """An optional resource is forbidden: go on without it (docs/reference/scheduler.md)."""
        if self.forbidden is None:
            self.handler.on_forbidden()
            self._log.warning(
                str(failure),
                verbs_needed="list" if self.handler.resource.list_only else "list,watch",
                rules_from=RBAC_COMMAND if self.handler.for_plugins else None,
                meanwhile=self.handler.meanwhile,
            )
        self.forbidden, self.not_served = failure, None
        self._note_following()
        await asyncio.sleep(self._forbidden_backoff.next())

    # Watch

    async def _follow(self) -> None:
        """Watch from the committed version until only a new list helps."""
        while True:
            began, version, heard_at = self._clock.now().ticks, self._version, self.heard_at
            failure = await self._watch_to_its_end()
            if not self._can_watch:
                return
            steady = self._note_steady(began)
            if failure is not None:
                await self._failed(failure)
                if failure.kind in _NEED_A_LIST or self.forbidden is not None:
                    return
                if _list_would_fail_too(failure, opened=self.heard_at != heard_at):
                    continue
            elif self.handler.behind():
                return
            elif not steady:
                # New Runs go unseen during a pause, so only a watch that ended early gets one.
                await asyncio.sleep(self._backoff.next())
            if self._version != version or (steady and failure is None):
                self._fruitless = 0
                self._responded()
                continue
            self._fruitless += 1
            if self._fruitless % _FRUITLESS_WATCHES == 0:
                return

    async def _watch_to_its_end(self) -> ApiFailure | None:
        """Watch once. Returns the failure that ended the watch, if any."""
        try:
            await self._check_version()
            version, self._version_in_doubt = self._version, True
            began = self._clock.now().ticks
            await self._watch_once()
        except ApiFailure as failure:
            return failure
        # Only a watch that told of something and lasted its time shows that the server is still the same.
        lasted = self._clock.now().ticks - began >= STREAM_SECONDS * SECOND
        self._version_in_doubt = self._version == version or not lasted
        return None

    async def _check_version(self) -> None:
        """Raise `ApiFailure` if the server is behind the version from which the watch is to go on.

        A server that was restored from a backup takes such a watch, and is silent until it has caught up.
        """
        if not self._version_in_doubt:
            return
        try:
            reached = await self._lister_watcher.version()
        except ApiFailure as failure:
            # The watch may work all the same, and the next renewal asks again.
            self._log.debug(str(failure))
            return
        if self._is_outdated(reached):
            raise outdated("list", self.handler.title)
        if older(reached, self._version):
            raise ApiFailure(FailureKind.EXPIRED, "watch", self.handler.title, "its version went back")

    async def _watch_once(self) -> None:
        slices = TimeSlices(self._clock)
        async for batch in self._lister_watcher.watch(self._version):
            self._note_following()
            slices.restart(self.heard_at)
            for number, event in enumerate(batch):
                if number:
                    await slices.give_way()
                self._take(event)

    def _take(self, event: WatchEvent) -> None:
        if event.type in ("ADDED", "MODIFIED"):
            self.handler.on_update(event.object)
        elif event.type == "DELETED":
            self.handler.on_delete(event.object)
        elif event.type == "BOOKMARK":
            self.handler.reached(event.version)
        else:
            self._ignore(event)
            return
        version = event.version
        if version and not self._is_outdated(version):
            self._version = version

    def _ignore(self, event: WatchEvent) -> None:
        """An event of an unknown type: the first one is logged."""
        if not self._unknown_type_logged:
            self._unknown_type_logged = True
            problem = "ignored watch events of an unknown type"
            self._log.warning(problem, resource=self.handler.title, type=event.type)

    # State

    def _responded(self) -> None:
        """A page came, or a watch opened. That is no success while every watch ends in vain."""
        if self._fruitless >= _FRUITLESS_WATCHES:
            self.liveness.failed(outdated=False)
        else:
            self.liveness.worked()

    def _note_following(self) -> None:
        self._responded()
        self.heard_at = self._clock.now().ticks
        if not self.following and self.forbidden is None and self.not_served is None:
            self._log.info("following", resource=self.handler.title)
        if not (self.following and self.relisted):
            self.following, self.relisted, self.problem = True, True, None
            self._changed()

    def _note_steady(self, began: int) -> bool:
        """Forget earlier failures if this watch was open for long enough. Returns whether it was."""
        steady = self._clock.now().ticks - began >= _STEADY_TICKS
        if steady:
            self._backoff.reset()
            self._expiry_backoff.reset()
        return steady

    async def _failed(self, failure: ApiFailure) -> None:
        """Show the failure, and wait until the next attempt."""
        if failure.kind is FailureKind.FORBIDDEN and self.handler.resource.optional:
            await self._do_without_permission(failure)
            return
        if self.not_served is not None and self.handler.may_be_aggregated and failure.code == 503:
            # The API was installed, and its server is not up: the advice to install it is no longer true.
            self.not_served = None
            self.handler.on_served_but_failing()
        self.liveness.failed(outdated=failure.kind is FailureKind.OUTDATED)
        problem = str(failure)
        if problem != self.problem:
            self._log.warning(problem)
        self.following, self.problem = False, problem
        self.problem_without_names = failure.without_names
        self._changed()
        backoff = self._expiry_backoff if failure.kind is FailureKind.EXPIRED else self._backoff
        await asyncio.sleep(backoff.next(failure.retry_after))


def _list_would_fail_too(failure: ApiFailure, *, opened: bool) -> bool:
    """Whether the server cannot be reached, refuses the client, or asks for fewer requests."""
    refused = failure.kind in (FailureKind.UNAUTHORIZED, FailureKind.FORBIDDEN)
    unreachable = not opened and isinstance(failure.__cause__, TransportError)
    return refused or unreachable or failure.retry_after is not None


Spawn = Callable[[Coroutine[None, None, None]], asyncio.Task[None]]


class Informers:
    """Starts the reflectors, lets them list again, and stops them."""

    def __init__(self, reflectors: Sequence[Reflector]) -> None:
        self._reflectors = reflectors
        self._spawn: Spawn = asyncio.create_task
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def synced(self) -> bool:
        """Whether all is followed, and was listed since `relist` was last called."""
        return all(one.following and one.relisted for one in self._reflectors)

    @property
    def problem(self) -> str:
        """Why something is not followed, in one line; empty if all is."""
        return next((one.problem for one in self._reflectors if one.problem is not None), "")

    def start(self, spawn: Spawn) -> None:
        """List and watch. spawn: takes care of tasks that end with a defect."""
        self._spawn = spawn
        self._tasks = [spawn(one.run()) for one in self._reflectors]

    def relist(self) -> None:
        """List everything now, by lists that begin after this moment.

        The watches end first, so nothing newer than the list is known when it is applied.
        """
        if not self._tasks:
            return
        self.stop()
        for one in self._reflectors:
            one.expect_relist()
        self.start(self._spawn)

    def stop(self) -> None:
        """Stop listing and watching."""
        for task in self._tasks:
            task.cancel()
        self._tasks = []
