"""The informers of plugins: one reflector for each source that a plugin watches, whatever its kind.

They are separate from the scheduler's own informers: once one of them has worked, it has no say in whether
the scheduler is ready, alive or fit to lead.
"""

import asyncio
from collections.abc import Callable

from kruntimes_core.cluster.informers.informers import Spawn
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.engine.watches import Watches
from kruntimes_core.model.watch import Source, source_of


class PluginInformers:
    """Starts and stops reflectors as the engine's watches need them."""

    def __init__(self, watches: Watches, new_reflector: Callable[[Source], Reflector]) -> None:
        self._watches = watches
        self._new_reflector = new_reflector
        self._spawn: Spawn | None = None
        self._tasks: dict[Source, asyncio.Task[None]] = {}
        self.reflectors: dict[Source, Reflector] = {}

    def start(self, spawn: Spawn) -> None:
        """Begin to list and watch.

        spawn: starts a task, and ends the scheduler if the task has a defect.
        """
        self._spawn = spawn
        self.reload()

    def reload(self) -> None:
        """Follow the sources of the current profiles. No object is cached, so a new `keep` needs a list."""
        if self._spawn is None:
            return
        sources = self._watches.sources
        unlisted = self._watches.unlisted
        for source in list(self._tasks):
            if source not in sources or source in unlisted:
                self._stop_reflector(source)
        for source in sources:
            if source not in self._tasks:
                reflector = self._new_reflector(source)
                self.reflectors[source] = reflector
                self._tasks[source] = self._spawn(reflector.run())

    def stop(self) -> None:
        """Stop listing and watching."""
        self._spawn = None
        for source in list(self._tasks):
            self._stop_reflector(source)

    def following(self) -> dict[str, bool]:
        """Return, by the name of each plugin that watches, whether changes of all its objects arrive now."""
        following: dict[str, bool] = {}
        for store in self._watches.stores:
            reflector = self.reflectors.get(source_of(store.watch))
            name = store.plugin.name
            receives_changes = reflector is not None and reflector.status.receives_changes
            following[name] = following.get(name, True) and receives_changes
        return following

    def never_worked(self) -> set[Source]:
        """Return the sources whose changes have never arrived."""
        worked = {source for source, reflector in self.reflectors.items() if reflector.status.has_worked}
        return set(self._watches.sources) - worked

    def _stop_reflector(self, source: Source) -> None:
        self._tasks.pop(source).cancel()
        del self.reflectors[source]
