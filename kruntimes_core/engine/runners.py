"""What a worker has to call plugins with: a runner for each profile, and the naming of failures."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TypeVar

from kruntimes_core.framework.profile import (
    ActivePlugin,
    CurrentCall,
    HookWrapper,
    PluginError,
    Profile,
    Profiles,
    wrap_hooks,
)
from kruntimes_core.framework.runtime import (
    PluginFailure,
    Runner,
    plugin_calls,
)

T = TypeVar("T")


class Runners:
    """One `Runner` for each profile, all of one worker.

    With `rebuild=True` the worker builds its own plugin instances instead of using the profile's.
    """

    def __init__(
        self,
        reuse: bool = True,
        rebuild: bool = False,
        current: CurrentCall | None = None,
        wrap: HookWrapper | None = None,
    ) -> None:
        """current: records which plugin is being built. wrap: see `wrap_hooks`."""
        self._wrap = wrap
        self._reuse = reuse
        self._rebuild = rebuild
        self._current = current or CurrentCall()
        self._runners: dict[str, tuple[Profile, Runner]] = {}

    def of(self, profile: Profile) -> Runner:
        """The runner of a profile. It replaces the runner of an earlier profile with the same name.

        Raises `PluginError` where an instance cannot be built.
        """
        known, runner = self._runners.get(profile.name, (None, None))
        if runner is None or known is not profile:
            own = profile
            if self._rebuild and profile.build is not None:
                own = replace(profile, plugins=profile.build(self._current))
            if self._wrap is not None:
                (own,) = wrap_hooks(Profiles((own,)), self._wrap, keep=True).all
            runner = Runner(own, self._reuse)
            self._runners[profile.name] = (profile, runner)
        return runner

    def plugins(self, profile: Profile) -> tuple[ActivePlugin, ...]:
        """The plugins of a profile, with the instances of this worker. Raises `PluginError`, as `of`."""
        return self.of(profile).profile.plugins


@contextmanager
def as_plugin_error(plugin: ActivePlugin, hook: str) -> Iterator[None]:
    """Turn any exception in the block into a `PluginError` that names the plugin."""
    try:
        yield
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        raise plugin_calls.plugin_error(plugin, hook, error) from None


def or_failure(call: Callable[[], T]) -> T | PluginFailure:
    """The result of a call, or the failure of a plugin in it."""
    try:
        return call()
    except PluginError as error:
        return PluginFailure(error)
