"""The reflectors of one process as a whole, and the namespaces that are paused for lack of permissions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence

from kruntimes_core.cluster.client.errors import FailureKind
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.log import Log

Spawn = Callable[[Coroutine[None, None, None]], asyncio.Task[None]]

_PAUSED = "the namespace {} is paused"
ADVICE_FOR_PAUSE = (
    "run helm upgrade, which restores the Role. If the namespace was deleted, first create it again, or"
    " remove it from the chart's value `namespaces`. Never empty that list, because it then means all"
    " namespaces: uninstall instead"
)


def why_paused(namespace: str) -> str:
    """Return one line that says why a namespace is paused, and what to do."""
    return f"{_PAUSED.format(namespace)}, because reading its Runs or Pods is forbidden: {ADVICE_FOR_PAUSE}"


def is_about_pause(problem: str, namespace: str) -> bool:
    """Return whether a scheduler's error is its `why_paused` for this namespace."""
    return problem.startswith(_PAUSED.format(namespace))


class Informers:
    """Starts the reflectors, lets them list again, and stops them.

    A namespace with watches of its own is *paused* from a 403 on its Runs or Pods until both are followed
    again. That is what deleting the namespace causes, because its Role goes with it. The other namespaces
    then go on. Any other failure stops all of them, since it is rarely about one namespace.
    """

    def __init__(self, reflectors: Sequence[Reflector], log: Log) -> None:
        self.reflectors = reflectors
        self.paused: frozenset[str] = frozenset()
        """The paused namespaces, as of the last call of `update_pauses`."""
        self._log = log
        self._spawn: Spawn = asyncio.create_task
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def needed(self) -> Sequence[Reflector]:
        """Return the reflectors without which nothing is decided.

        Those of paused namespaces are left out, unless no other namespace is left.
        """
        return [one for one in self.reflectors if one.handler.namespace not in self.paused] or self.reflectors

    @property
    def synced(self) -> bool:
        """Return whether every needed resource is followed, and was listed since `relist` was last called."""
        return all(one.status.synced for one in self.needed)

    @property
    def problem(self) -> str:
        """Return why a needed resource is not followed, in one line, or an empty string if all are."""
        return next((one.status.problem for one in self.needed if one.status.problem is not None), "")

    def update_pauses(self) -> None:
        """Begin and end pauses, and log each change. Call this whenever a reflector reports a change."""
        paused = set()
        for one in self.reflectors:
            namespace, failure = one.handler.namespace, one.status.failure
            if namespace is None or one.handler.resource.optional or one.status.synced:
                continue
            if namespace in self.paused or (failure is not None and failure.kind is FailureKind.FORBIDDEN):
                paused.add(namespace)
        for namespace in sorted(paused - self.paused):
            self._log.warning(why_paused(namespace))
        for namespace in sorted(self.paused - paused):
            self._log.info("the namespace is no longer paused", namespace=namespace)
        self.paused = frozenset(paused)

    def start(self, spawn: Spawn) -> None:
        """Begin to list and watch. spawn: starts a task, and ends the scheduler if the task has a defect."""
        self._spawn = spawn
        self._tasks = [spawn(one.run()) for one in self.reflectors]

    def relist(self) -> None:
        """List everything again, with lists that begin after this moment.

        The watches end first, so nothing newer than the list is known when it is applied.
        """
        if not self._tasks:
            return
        self.stop()
        for one in self.reflectors:
            one.status.expect_relist()
        self.start(self._spawn)

    def stop(self) -> None:
        """Stop listing and watching."""
        for task in self._tasks:
            task.cancel()
        self._tasks = []
