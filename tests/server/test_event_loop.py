"""The event loop of a long-running process."""

import asyncio
import warnings

from kruntimes_core.server.process_setup import run_loop


async def kind_of_loop():
    return type(asyncio.get_running_loop())


def test_a_standard_loop_starts_without_a_deprecated_function():
    with warnings.catch_warnings(action="error"):
        assert run_loop(kind_of_loop()) is asyncio.SelectorEventLoop
