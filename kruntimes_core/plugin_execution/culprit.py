"""Finds the plugin and the hook whose call hangs or has failed, from the stack of its thread."""

import inspect
import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from types import CodeType
from typing import Any

from kruntimes_core import __version__
from kruntimes_core.framework.profile import ActivePlugin, CurrentCall, PluginError
from kruntimes_core.plugin_execution.thread import PluginThread

Culprit = tuple[ActivePlugin, str]
"""A plugin and its hook that was called."""


def overdue(thread: PluginThread, current: CurrentCall, limit_seconds: float) -> PluginError:
    """Build the error for the thread's current call, which is abandoned for exceeding its time limit."""
    hangs = f"did not return within {limit_seconds:g} s: the call is abandoned"
    return whereabouts(thread, current, current.added_up() or hangs)


def whereabouts(thread: PluginThread, current: CurrentCall, problem: str) -> PluginError:
    """Return an error that reports the plugin and the hook that the thread is in now."""
    loading = current.loading
    if loading is not None:
        return PluginError(loading.plugin, loading.origin, loading.step, problem)
    codes = (frame.f_code for frame, _ in traceback.walk_stack(thread.frame))
    return failure(_find_culprit(codes, current.plugins), problem)


def failure(culprit: Culprit | None, problem: str) -> PluginError:
    """Return the error that blames the culprit, or the scheduler itself if no plugin's code was running."""
    if culprit is None:
        return PluginError("PluginWorker", f"kruntimes-core {__version__}", "plan", problem)
    plugin, hook = culprit
    return plugin.error(hook, problem)


def culprit_in_error(error: BaseException, plugins: Sequence[ActivePlugin]) -> Culprit | None:
    """Find the plugin and the hook whose code appears in an exception's traceback."""
    return _find_culprit((entry.f_code for entry, _ in traceback.walk_tb(error.__traceback__)), plugins)


def _find_culprit(codes: Iterable[CodeType], plugins: Sequence[ActivePlugin]) -> Culprit | None:
    """Find the first of `codes` that belongs to exactly one hook, and return that plugin and hook."""
    owners: dict[CodeType, set[tuple[int, str]]] = {}
    for index, plugin in enumerate(plugins):
        for name, hook in plugin.hooks.items():
            for code in _code_objects(hook.function):
                owners.setdefault(code, set()).add((index, name))
    # The code of a shared decorator belongs to all plugins that use it, and identifies none of them.
    sole_owners = (owners[code] for code in codes if len(owners.get(code, ())) == 1)
    found = next(sole_owners, None)
    if found is None:
        return None
    ((index, name),) = found
    return plugins[index], name


def _code_objects(function: Callable[..., Any] | None) -> Iterator[CodeType]:
    """Yield the code object of a function, and those of the functions that it wraps."""
    while function is not None:
        code = getattr(function, "__code__", None)
        if inspect.iscode(code):
            yield code
        function = getattr(function, "__wrapped__", None)
