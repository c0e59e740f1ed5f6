"""The reflectors of one process as a whole, and the namespaces that are paused for lack of permissions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence

from kruntimes_core.cluster.client.errors import FailureKind
from kruntimes_core.cluster.informers.pause import Pause
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.log import Log

Spawn = Callable[[Coroutine[None, None, None]], asyncio.Task[None]]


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
        self.pauses: Mapping[str, Pause] = {}
        """The pause of each of them, in the order of their names."""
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
        paused, lasting = set(), {name for name, pause in self.pauses.items() if pause.lasts}
        for one in self.reflectors:
            namespace, failure = one.handler.namespace, one.status.failure
            if namespace is None or one.handler.resource.optional or one.status.synced:
                continue
            if namespace in self.paused or (failure is not None and failure.kind is FailureKind.FORBIDDEN):
                paused.add(namespace)
            if one.status.lacks_permission:
                lasting.add(namespace)
        pauses = {namespace: Pause(namespace, lasts=namespace in lasting) for namespace in sorted(paused)}
        for namespace, pause in pauses.items():
            if pause != self.pauses.get(namespace):
                self._log.warning(str(pause))
        for namespace in sorted(self.paused - paused):
            self._log.info("the namespace is no longer paused", namespace=namespace)
        self.paused, self.pauses = frozenset(paused), pauses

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
