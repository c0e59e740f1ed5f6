"""`kruntimes dev --plugin`: loads a plugin's file again when it is saved."""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from threading import Thread

from kruntimes_core.framework.configuration import Configuration, Profiles
from kruntimes_core.framework.plugin_registry import LoadError, PluginFile, PluginRegistry
from kruntimes_core.model.messages import InputError

POLL_SECONDS = 0.2

_Reading = tuple[PluginFile, ...] | str
"""The files as they are now, or why one of them cannot be read."""


class PluginFileWatcher:
    """Polls the plugin files, and builds new profiles when one changes.

    It compares the contents, because editors save in too many ways for times or inodes to be reliable.
    """

    def __init__(
        self,
        files: Sequence[PluginFile],
        configuration: Configuration,
        build: Callable[[Configuration, PluginRegistry], Profiles],
        tell: Callable[[str, bool], None],
    ) -> None:
        """Build the first profiles, and raise any error that `build` raises.

        build: builds profiles, as `ThreadPluginWorker.build` does.
        tell: shows a line to the user. Its second argument says whether the line is an error.
        """
        self._files = tuple(files)
        self._build = build
        self._configuration = configuration
        self._announce = tell
        self._last_read: _Reading = self._files
        self._last_tried: _Reading = self._files
        self.in_force = self._load_plugins(self._files)
        """The configuration, the plugins that decide now, and the profiles built from both."""

    async def run(self, use: Callable[[Profiles], None]) -> None:
        """Poll the files until cancelled, and pass the new profiles to `use` after each reload."""
        while self._files:
            await asyncio.sleep(POLL_SECONDS)
            await self.poll(use)

    async def poll(self, use: Callable[[Profiles], None]) -> None:
        """Load a file once two polls in a row agree, because a half-written file may also be valid."""
        before = self._last_read
        self._last_read = self._read()
        if self._last_read != before or self._last_read == self._last_tried:
            return
        self._last_tried = self._last_read
        problem: str | None
        if isinstance(self._last_read, str):
            problem = self._last_read
        else:
            problem = await self._reload(self._last_read, use)
        if problem is not None:
            self._announce(f"error: {problem} (the last good version still decides)", True)

    def _read(self) -> _Reading:
        try:
            return tuple(file.again() for file in self._files)
        except InputError as error:
            return str(error)

    def _load_plugins(self, files: Sequence[PluginFile]) -> tuple[Configuration, PluginRegistry, Profiles]:
        registry = PluginRegistry(files=files)
        return self._configuration, registry, self._build(self._configuration, registry)

    async def _reload(self, files: tuple[PluginFile, ...], use: Callable[[Profiles], None]) -> str | None:
        """Build profiles from the files and pass them to `use`. Return the error's message if that fails."""
        try:
            self.in_force = await _on_daemon_thread(lambda: self._load_plugins(files))
        except InputError as error:
            return f"{error.origin}: {error.cause}" if isinstance(error, LoadError) else str(error)
        _, _, profiles = self.in_force
        use(profiles)
        changed = [file for file in files if file not in self._files] or files
        self._files = files
        versions = ", ".join(f"{plugin.name} ({plugin.file} {plugin.version})" for plugin in changed)
        self._announce(f"reloaded {versions}", False)
        return None


def _on_daemon_thread[T](action: Callable[[], T]) -> asyncio.Future[T]:
    """Run an action on a daemon thread, and return a future for its result.

    With `asyncio.to_thread`, Ctrl-C would wait for an import that hangs or has stopped at a breakpoint.
    """
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(action())
        except BaseException as error:  # noqa: BLE001 - raised again where it is awaited
            outcome.set_exception(error)

    Thread(target=run, name="kruntimes-reloading", daemon=True).start()
    return asyncio.wrap_future(outcome)
