"""Hands out the dump of a scheduler's state: as a debug page, and as a file at SIGUSR2."""

import asyncio
import os
import signal
import tempfile
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping
from pathlib import Path

from kruntimes_core import __version__
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.engine.decisions import plugin_document
from kruntimes_core.engine.dump_format import DumpedScheduler
from kruntimes_core.framework.configuration import Configuration, effective_document
from kruntimes_core.framework.plugin_registry import PluginRegistry

_CHUNK_CHARACTERS = 32_768
"""The size of a chunk.

It takes a few milliseconds to render, while the loop waits for the interpreter lock.
"""


async def dump_chunks(
    scheduler: Scheduler, clock: Clock, configuration: Configuration, registry: PluginRegistry
) -> AsyncGenerator[str]:
    """Take a snapshot of the scheduler's state, and yield it as JSON.

    A thread renders each chunk on demand.
    """
    profiles = scheduler.engine.profiles
    about: DumpedScheduler = {
        "version": __version__,
        "synced": scheduler.engine.synced,
        "deciding": scheduler.deciding,
        "sizes": scheduler.engine.sizes,
        "plugins": {
            profile.name: [plugin_document(plugin) for plugin in profile.plugins] for profile in profiles.all
        },
        "configuration": effective_document(configuration, registry),
    }
    pieces = scheduler.engine.dump(clock.now()).json_pieces(about)
    while chunk := await asyncio.to_thread(_next_chunk, pieces):
        yield chunk


def _next_chunk(pieces: Iterator[str]) -> str:
    chunk = ""
    while len(chunk) < _CHUNK_CHARACTERS:
        piece = next(pieces, "")
        if not piece:
            break
        chunk += piece
    return chunk


class DumpFiles:
    """Writes dumps to new files that only their owner may read, one at a time. The log says where."""

    def __init__(
        self, chunks: Callable[[], AsyncGenerator[str]], environment: Mapping[str, str], log: Log
    ) -> None:
        """Use the folder that TMPDIR specifies in `environment`, or else /tmp."""
        self._chunks = chunks
        self._folder = environment.get("TMPDIR") or "/tmp"  # noqa: S108 - for mkstemp
        self._log = log
        self._writing: asyncio.Task[None] | None = None

    def on_signal(self) -> None:
        """Write a dump at each SIGUSR2, the signal of kube-scheduler's cache debugger."""
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, self.begin)

    def begin(self) -> asyncio.Task[None]:
        """Start a dump and return its task. If one is under way, log a warning and return that task."""
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._dump())
        else:
            self._log.warning("the state was not dumped", why="the last dump is still being written")
        return self._writing

    async def _dump(self) -> None:
        try:
            path = await self._write()
            self._log.info("the state was dumped", path=path)
        except OSError as error:
            why = f"cannot write in {self._folder}: {error.strerror}: set TMPDIR to a writable folder"
            self._log.warning("the state was not dumped", why=why)

    async def _write(self) -> str:
        """Write a dump to a new file, and return its path."""
        descriptor, path = tempfile.mkstemp(".json", "kruntimes-dump-", self._folder)
        try:
            with os.fdopen(descriptor, "wb") as file:
                async for chunk in self._chunks():
                    await asyncio.to_thread(file.write, chunk.encode())
        except BaseException:  # including shutdown: half a dump is of no use
            Path(path).unlink(missing_ok=True)
            raise
        return path
