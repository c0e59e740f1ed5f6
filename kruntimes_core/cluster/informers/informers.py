"""The reflectors of one process as a whole: which of them are needed, and how a new leader updates them."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from itertools import accumulate

from kruntimes_core.cluster.client.errors import FailureKind
from kruntimes_core.cluster.client.resources import RUNS
from kruntimes_core.cluster.informers.paused_namespaces import PausedNamespaces
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.log import Log

Spawn = Callable[[Coroutine[None, None, None]], asyncio.Task[None]]


class Informers:
    """Starts the reflectors, brings them up to date for a new leader, and stops them."""

    def __init__(self, reflectors: Sequence[Reflector], log: Log) -> None:
        self.reflectors = reflectors
        self.few_runs = 1_000
        """So many Runs are listed faster than a watch of a quiet cluster proves that it is current."""
        self.paused = PausedNamespaces(reflectors, log)
        self._spawn: Spawn = asyncio.create_task
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def needed(self) -> Sequence[Reflector]:
        """The reflectors without which nothing is decided.

        Those of the namespaces in `paused.pauses` are left out, unless no other namespace is left.
        """
        pauses = self.paused.pauses
        unpaused = [reflector for reflector in self.reflectors if reflector.handler.namespace not in pauses]
        return unpaused or self.reflectors

    @property
    def synced(self) -> bool:
        """Whether every needed resource is followed, and is current since the last `refresh`."""
        return all(reflector.status.synced for reflector in self.needed)

    @property
    def problem(self) -> str | None:
        """Why a needed resource is not followed, in one line, or None if all are."""
        for reflector in self.needed:
            if reflector.status.problem is not None:
                return reflector.status.problem
        return None

    @property
    def server_unavailable(self) -> bool:
        """Whether a needed resource is not followed because the API server is down or has errors."""
        failures = (reflector.status.failure for reflector in self.needed)
        return any(failure is not None and failure.kind is FailureKind.UNAVAILABLE for failure in failures)

    @property
    def too_large_to_list(self) -> set[Reflector]:
        """The reflectors of Runs that `refresh` avoids listing.

        With `namespaces`, it lists the smallest namespaces, up to `few_runs` Runs in total.
        """
        of_runs = (reflector for reflector in self.reflectors if reflector.handler.resource is RUNS)
        by_size = sorted(of_runs, key=lambda reflector: reflector.size)
        totals = accumulate(reflector.size for reflector in by_size)
        return {reflector for reflector, total in zip(by_size, totals, strict=True) if total > self.few_runs}

    def start(self, spawn: Spawn) -> None:
        """Begin to list and watch.

        spawn: starts a task, and ends the scheduler if the task has a defect.
        """
        self._spawn = spawn
        self._tasks = [spawn(reflector.run()) for reflector in self.reflectors]

    def refresh(self) -> None:
        """Get all that the server has stored by this moment. `synced` is false until that has arrived.

        The watches end first, so nothing newer than a list is known when it is applied. Ended Runs pile up,
        so many Runs are listed only if a watch cannot prove that they are current. That also holds for a
        replica that has just started, which therefore normally lists them only once.
        """
        if not self._tasks:
            return
        self.stop()
        large = self.too_large_to_list
        for reflector in self.reflectors:
            reflector.status.expect_refresh()
        self._tasks = [
            self._spawn(reflector.run(catch_up=reflector in large)) for reflector in self.reflectors
        ]

    def list_again(self) -> None:
        """Do the same as `refresh`, but always by lists, so that every object is decoded again."""
        for reflector in self.reflectors:
            reflector.require_list()
        self.refresh()

    def stop(self) -> None:
        """Stop listing and watching."""
        for task in self._tasks:
            task.cancel()
        self._tasks = []
