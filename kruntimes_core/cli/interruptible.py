"""Runs `scale` and `drain` so that a signal or a closed terminal lets them reopen their Pods."""

import asyncio
import contextlib
import signal
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from math import inf
from typing import Any

import click

from kruntimes_core.cli.cluster_access import ClusterAccess
from kruntimes_core.cli.commands import Exit
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import SystemClock, loop_time
from kruntimes_core.cluster.scaling.progress import Progress, StoppedError
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.output.text import printable

_SAME_SIGNAL_SECONDS = 1.0
"""Programs such as `timeout` send a signal both to the command and to its process group."""


def run_interruptibly(
    access: ClusterAccess,
    namespace: str | None,
    work: Callable[[RuntimeApi, Progress], Awaitable[None]],
    *,
    may_write: bool,
    signalled: Callable[[int, bool], None] | None = None,
) -> Exit:
    """Run the work of a command, and return its exit code. SIGINT, SIGTERM and SIGHUP cancel the work.

    namespace: the namespace to work in, or None for all.
    signalled: is called with the number of each such signal, and whether it only repeats the one before.
    Raises: `InputError` for bad input or a failed request.
    """

    async def connected(transport: Transport) -> None:
        progress = Progress(say, partial(say, err=True))
        task = asyncio.ensure_future(
            work(RuntimeApi(transport, SystemClock(), namespace, progress), progress)
        )
        with _cancelled_by_signals(task, signalled):
            await task

    try:
        access.call(connected, may_write=may_write)
    except StoppedError as error:
        click.echo(f"stopped: {printable(str(error))}", err=True)
        return Exit.NEGATIVE_RESULT
    except asyncio.CancelledError:
        return Exit.INTERRUPTED
    return Exit.DONE


@contextlib.contextmanager
def _cancelled_by_signals(
    task: asyncio.Future[Any], signalled: Callable[[int, bool], None] | None
) -> Iterator[None]:
    """Cancel the task at the first signal, and again if the user insists with Ctrl-C or SIGTERM."""
    cancelled_at = -inf
    received_at: dict[int, float] = {}

    def cancel(number: int) -> None:
        nonlocal cancelled_at
        repeated = loop_time() - received_at.get(number, -inf) <= _SAME_SIGNAL_SECONDS
        if not repeated:
            received_at[number] = loop_time()
        if signalled is not None:
            signalled(number, repeated)
        insists = number != signal.SIGHUP and loop_time() - cancelled_at > _SAME_SIGNAL_SECONDS
        if cancelled_at == -inf or insists:
            cancelled_at = loop_time()
            task.cancel()

    loop = asyncio.get_running_loop()
    # `nohup` starts a command with SIGHUP ignored, and a script's `&` does that with SIGINT.
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    handled = [number for number in numbers if signal.getsignal(number) is not signal.SIG_IGN]
    for number in handled:
        loop.add_signal_handler(number, cancel, number)
    try:
        yield
    finally:
        for number in handled:
            loop.remove_signal_handler(number)


def say(line: str, *, err: bool = False) -> None:
    """Print a line of progress to standard output, or to standard error if `err` is set."""
    # A closed pipe or terminal must not interrupt the reopening of Pods.
    with contextlib.suppress(OSError):
        click.echo(printable(line), err=err)
