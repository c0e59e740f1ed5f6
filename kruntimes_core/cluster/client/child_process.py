"""Child processes that end with this process, however it ends."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from kruntimes_core.cluster.client.scratch_file import scratch_file
from kruntimes_core.model.messages import InputError

_SECONDS = 60.0
_SECONDS_AT_A_TERMINAL = 600.0
"""A person may have to log in with a browser."""
_POLL_SECONDS = 0.01
_MOST_BYTES = 2**20
_QUOTED_BYTES = 200
_STDERR = 2
# This program kills its target when its input ends. That happens when our process ends, even by SIGKILL or
# `os._exit`, which no handler sees.
_WATCHER = "import os, sys; os.read(0, 1); os.kill(int(sys.argv[1]), 9)"


@contextmanager
def child_process(arguments: Sequence[str], **options: Any) -> Iterator[subprocess.Popen[Any]]:
    """Start a program, and kill it if it still runs when the block ends. Raises `OSError`.

    options: passed to `Popen`.

    Without a terminal, it gets a process group, so that its own children end too. With one, it stays in ours:
    only there can it prompt, and Ctrl-C reaches its children.
    """
    with ExitStack() as stack:
        # The watcher leads the group, so the program is never there without it.
        group = None if _has_terminal() else stack.enter_context(killed_if_we_die(0))
        process = subprocess.Popen(arguments, process_group=group, **options)  # noqa: S603
        stack.callback(process.wait)
        target = process.pid if group is None else -group
        try:
            if group is None:
                stack.enter_context(killed_if_we_die(target))
            yield process
        finally:
            if process.poll() is None:
                with suppress(OSError):
                    os.kill(target, signal.SIGKILL)


@contextmanager
def killed_if_we_die(target: int) -> Iterator[int]:
    """Kill `target` if this process ends within the block.

    target: a process id, or a process group if it is negative. 0 stands for a new process group, whose id is
    yielded.
    """
    with subprocess.Popen(  # noqa: S603
        [sys.executable, "-I", "-S", "-c", _WATCHER, str(target)],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=target != 0,
        process_group=None if target else 0,
    ) as watcher:
        try:
            yield watcher.pid
        finally:
            watcher.kill()


async def output_of(
    arguments: Sequence[str], environment: Mapping[str, str], folder: str | None, *, interactive: bool = False
) -> bytes:
    """Run a login program in `folder`, and return its standard output. Raises `InputError`.

    interactive: whether the program gets standard input. Its standard error goes to the terminal; without
    one, errors quote its beginning. They never quote standard output, which contains secrets.
    """
    at_terminal = os.isatty(_STDERR)
    with ExitStack() as stack:
        try:
            errors, _ = stack.enter_context(scratch_file())
            process = stack.enter_context(
                child_process(
                    arguments,
                    env=environment,
                    cwd=folder,
                    bufsize=0,
                    stdin=None if interactive else subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=None if at_terminal else errors,
                )
            )
        except (OSError, ValueError) as error:
            why = getattr(error, "strerror", None) or error
            raise InputError(f"{arguments[0]} cannot be started: {why}") from error
        try:
            return await _output(process, _SECONDS_AT_A_TERMINAL if at_terminal else _SECONDS)
        except InputError as error:
            beginning = os.pread(errors.fileno(), _QUOTED_BYTES, 0)
            excerpt = " ".join(beginning.decode(errors="replace").split())
            raise InputError(f"{error}: {excerpt}" if excerpt else str(error)) from None


async def _output(process: subprocess.Popen[bytes], seconds: float) -> bytes:
    """Return the program's output, waiting at most `seconds`. Raises `InputError`.

    It polls, because asyncio's subprocesses would wait for a daemon that inherits the pipe.
    """
    pipe: Any = process.stdout
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    output = b""
    with pipe:
        os.set_blocking(pipe.fileno(), False)
        while len(output) <= _MOST_BYTES:
            code = process.poll()
            if chunk := pipe.read(_MOST_BYTES):
                output += chunk
            elif code == 0:
                return output
            elif code is not None:
                raise InputError(f"the program returned {code}")
            elif loop.time() >= deadline:
                raise InputError(f"no credentials after {seconds:g} s")
            else:
                await asyncio.sleep(_POLL_SECONDS)
    raise InputError("the program printed more than 1 MiB")


def _has_terminal() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NONBLOCK))
    except OSError:
        return False
    return True
