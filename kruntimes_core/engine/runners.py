"""What a worker needs to call plugins: a runner for each profile, and helpers that report failures."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from kruntimes_core.framework.profile import (
    ActivePlugin,
    CurrentCall,
    HookWrapper,
    PluginError,
    Profile,
    Profiles,
    wrap_hooks,
)
from kruntimes_core.framework.runtime import Explainer, PluginFailure, Runner, plugin_calls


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
        """Start without runners; each is built when it is first needed.

        reuse: whether the runners cache results.
        current: records which plugin is being built.
        wrap: see `wrap_hooks`.
        """
        self._wrap = wrap
        self._reuse = reuse
        self._rebuild = rebuild
        self._current = current or CurrentCall()
        self._runners: dict[str, tuple[Profile, Runner]] = {}
        self._explainers: dict[str, Explainer] = {}

    def of(self, profile: Profile) -> Runner:
        """Return the runner of a profile, and build it on first use.

        A new runner replaces that of an earlier profile with the same name. Raise `PluginError` if a plugin
        instance cannot be built.
        """
        known, runner = self._runners.get(profile.name, (None, None))
        if runner is None or known is not profile:
            instances = profile
            if self._rebuild and profile.build is not None:
                instances = replace(profile, plugins=profile.build(self._current))
            if self._wrap is not None:
                (instances,) = wrap_hooks(Profiles((instances,)), self._wrap, keep=True).all
            runner = Runner(instances, self._reuse)
            self._runners[profile.name] = (profile, runner)
        return runner

    def explainer(self, profile: Profile) -> Explainer:
        """Return the explainer of a profile, with the same plugin instances as its runner."""
        instances = self.of(profile).profile
        explainer = self._explainers.get(profile.name)
        if explainer is None or explainer.profile is not instances:
            explainer = Explainer(instances, self._reuse)
            self._explainers[profile.name] = explainer
        return explainer

    def plugins(self, profile: Profile) -> tuple[ActivePlugin, ...]:
        """Return a profile's plugins with this worker's instances.

        Raise `PluginError` if one cannot be built.
        """
        return self.of(profile).profile.plugins


@contextmanager
def as_plugin_error(plugin: ActivePlugin, hook: str, pod: str = "") -> Iterator[None]:
    """Turn any exception in the block into a `PluginError` that reports the plugin, hook and Pod."""
    try:
        yield
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        raise plugin_calls.plugin_error(plugin, hook, error, pod) from None


def or_failure[T](call: Callable[[], T]) -> T | PluginFailure:
    """Return the result of `call()`, or a `PluginFailure` if it raises `PluginError`."""
    try:
        return call()
    except PluginError as error:
        return PluginFailure(error)
