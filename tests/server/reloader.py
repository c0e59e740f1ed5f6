"""The part of a running scheduler that reloads its configuration, without the rest of it."""

import asyncio
import io
from collections.abc import Callable
from pathlib import Path

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.server.reloading import Reloading


class Reloader:
    """A real `Reloading`, with a record of the profiles that it applies and the lines that it logs."""

    def __init__(
        self,
        path: Path | None,
        build: Callable[[Configuration, PluginRegistry], Profiles] = build_profiles,
        started_with: Configuration | None = None,
        files: tuple[PluginFile, ...] = (),
    ) -> None:
        configuration = started_with or Configuration()
        registry = PluginRegistry(files=files)
        self.profiles = build_profiles(configuration, registry)
        """The profiles that decide now."""
        self.applied: list[Profiles] = []
        """The profiles of each reload that succeeded."""
        self._lines = io.StringIO()
        log = Log(self._lines, SystemClock())
        file = str(path) if path else None
        self.reloading = Reloading(self._apply, file, configuration, registry, self.profiles, build, log)

    def _apply(self, profiles: Profiles) -> None:
        self.profiles = profiles
        self.applied.append(profiles)

    def reload(self, begin: Callable[[Reloading], None] = Reloading.begin) -> str:
        """Begin a reload, and return the one line that it logs."""

        async def main() -> str:
            begin(self.reloading)
            return await self.next_line()

        return asyncio.run(main())

    async def next_line(self) -> str:
        """Wait for the log, which must have exactly one line that was not returned before."""
        async with asyncio.timeout(30):
            while not self._lines.getvalue():
                await asyncio.sleep(0.005)
        (line,) = self._lines.getvalue().splitlines()
        self._lines.seek(0)
        self._lines.truncate()
        return line

    def plugin(self, name: str) -> ActivePlugin | None:
        """The plugin that decides now."""
        return next((one for one in self.profiles.all[0].plugins if one.name == name), None)

    def score(self, name: str) -> object:
        """What its code returns, which is of its version."""
        plugin = self.plugin(name)
        assert plugin is not None
        return plugin.hooks["score"].function(None)
