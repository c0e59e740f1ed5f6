"""What a long-running process sets up: its event loop, the signals that stop it, its limit of open files."""

import asyncio
import os
import resource
import signal
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from kruntimes_core.model.messages import InputError


def run_loop[T](main: Coroutine[Any, Any, T]) -> T:
    """Run `main` on a standard asyncio loop, even if a plugin installed another loop policy."""
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        return runner.run(main)


def stop_on_signals(stop: Callable[[signal.Signals], None], *numbers: signal.Signals) -> None:
    """Call `stop` at the first of these signals; the second one ends the process at once."""
    received: list[signal.Signals] = []

    def on_signal(number: signal.Signals) -> None:
        if received:
            os._exit(128 + number)
        received.append(number)
        stop(number)

    loop = asyncio.get_running_loop()
    for number in numbers:
        loop.add_signal_handler(number, on_signal, number)


def allow_descriptors(wanted: int) -> None:
    """Raise the limit of open files towards `wanted`, as far as that is allowed."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with suppress(InputError):
        require_descriptors(wanted if hard == resource.RLIM_INFINITY else min(wanted, hard))


def require_descriptors(needed: int) -> None:
    """Increase the limit of open files to at least `needed`. Raise `InputError` if that is not allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= needed:
        return
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (needed, hard))
    except (ValueError, OSError) as error:
        raise InputError(
            f"this process may have {hard} files and connections open, and the scheduler needs {needed}:"
            " raise the limit (ulimit -n, LimitNOFILE)"
        ) from error
