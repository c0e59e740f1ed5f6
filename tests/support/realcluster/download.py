"""Downloads the pinned packages from conda-forge into the user's cache.

Tests never download, because that would count against their time limit: `python -m realcluster` runs first.
"""

import asyncio
import fcntl
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import rattler

from realcluster.assets import TOOLS, Package, Tool, cache, chosen, folder_of

_INDEX_SECONDS = 90


def ensure(tools: Iterable[Tool] = TOOLS, channel: str = "conda-forge") -> None:
    """Download the tools that are neither in the cache nor chosen by the user.

    A failed download is reported on standard error and leaves nothing behind. It does not stop the others.
    """
    wanted = list(dict.fromkeys(tool.package for tool in tools if not chosen(tool)))
    if not _missing(wanted):
        return
    # The temporary folder is in the cache, so that a complete package moves to its place in one step.
    # After a failure, rattler may still be unpacking a dependency there while the folder is removed.
    with (
        locked("downloads"),
        tempfile.TemporaryDirectory(prefix="unfinished-", dir=cache(), ignore_cleanup_errors=True) as scratch,
    ):
        # Another process may have downloaded them while this one waited for the lock.
        if missing := _missing(wanted):
            say(f"downloading from {channel} into {cache()}: {', '.join(map(str, missing))}")
            asyncio.run(_download_all(missing, channel, Path(scratch)))


@contextmanager
def locked(work: str) -> Iterator[None]:
    """Wait until no other process does this work in the cache, and keep others from it during the block."""
    cache().mkdir(parents=True, exist_ok=True)
    with (cache() / f"{work}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say(f"waiting for the {work} of another process")
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def say(text: str, end: str = "\n") -> None:
    """Write a line of progress to standard error."""
    sys.stderr.write(f"{text}{end}")
    sys.stderr.flush()


def _missing(packages: Iterable[Package]) -> list[Package]:
    return [package for package in packages if not folder_of(package).exists()]


async def _download_all(packages: list[Package], channel: str, scratch: Path) -> None:
    gateway, started = rattler.Gateway(cache_dir=scratch / "index"), time.monotonic()

    async def report(package: Package) -> None:
        try:
            await _download(package, channel, gateway, scratch / folder_of(package).name)
        except Exception as error:  # noqa: BLE001 - the errors of rattler have no common base class
            cause = " ".join(str(error).split()) or type(error).__name__
            say(f"{package}: could not be downloaded: {cause}")
        else:
            say(f"{package}: ready after {time.monotonic() - started:.0f} s")

    await asyncio.gather(*map(report, packages))


async def _download(package: Package, channel: str, gateway: rattler.Gateway, scratch: Path) -> None:
    spec, machine = f"{package.name}=={package.version}", rattler.VirtualPackage.detect()
    async with asyncio.timeout(_INDEX_SECONDS):
        records = await rattler.solve([channel], [spec], gateway=gateway, virtual_packages=machine)
    await rattler.install(
        [one for one in records if package.with_dependencies or one.name.normalized == package.name],
        scratch / "installed",
        # The shells have the path of their own folder compiled in.
        alternative_target_prefix=folder_of(package),
        cache_dir=scratch / "archives",
        execute_link_scripts=False,
        show_progress=False,
    )
    (scratch / "installed").rename(folder_of(package))
