"""Profiles: the plugins that decide for a set of Runs, in order, their hooks resolved to plain functions.

pluggy finds and checks the plugins; a cycle calls them directly, thirty times faster than through
pluggy's hook relay.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeVar

from kruntimes_core.model.selectors import LabelSelector
from kruntimes_core.model.watch import Source, Watch, source_of

T = TypeVar("T")


class InterruptedCallError(BaseException):
    """Raised inside a call that took too long. Not an `Exception`, which a plugin might catch."""

    def __str__(self) -> str:
        return "interrupted: it took longer than the time limit"


class PluginError(Exception):
    """A plugin is broken: it raised, or returned what its hook may not. Never read as a rejection."""

    def __init__(
        self, plugin: str, origin: str, hook: str, problem: str, overtime: bool = False, place: str = ""
    ) -> None:
        """plugin: its name; origin: distribution and version; hook: where; problem: one line.

        overtime: whether it was interrupted; calls before it may have used the time up. place: the file and
        line of the plugin's own code that raised, as in `acme/rules.py:12`; empty if none did.
        """
        super().__init__(f"plugin {plugin} ({origin}) failed in {hook}: {problem}")
        self.plugin = plugin
        self.origin = origin
        self.hook = hook
        self.problem = problem
        self.overtime = overtime
        self.place = place
        self.traceback = ""
        """The whole traceback of what the plugin raised, where `KRUNTIMES_DEBUG` is set."""

    @property
    def with_place(self) -> str:
        """The error with the place in the plugin's code, where that is known."""
        return f"{self}, at {self.place}" if self.place else str(self)


@dataclass(frozen=True, slots=True)
class Hook:
    """One implementation: a bound function and the names of its arguments, in its own order."""

    function: Callable[..., Any]
    names: tuple[str, ...]


class Subject(NamedTuple):
    """What a workload must have for an argument of a plugin to have an effect.

    A plugin declares this in its attribute `applies_to`, which maps the name of an argument to a mapping with
    some of these fields: `{"limits.ci.cpu": {"runs": LabelSelector.of({"tenant": "ci"}), "request": "cpu"}}`.
    A simulation warns of each argument whose subject it lacks. No decision depends on it.
    """

    runs: LabelSelector = LabelSelector()
    """A Run whose labels match."""
    request: str | None = None
    """A resource that such a Run requests."""
    capacity: str | None = None
    """A resource that a Pod has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ActivePlugin:
    """One plugin of a profile, built with its arguments."""

    name: str
    distribution: str
    version: str
    hooks: Mapping[str, Hook]
    reasons: Mapping[str, str] = field(default_factory=dict)
    weight: int = 1
    stateful: bool = False
    provides: frozenset[str] = frozenset()
    normalize_keeps_best: bool = False
    group_label: str | None = None
    watches: Mapping[str, Watch] = field(default_factory=dict)
    applies_to: Mapping[str, Subject] = field(default_factory=dict)

    @property
    def origin(self) -> str:
        """Distribution and version, as errors name them."""
        return f"{self.distribution} {self.version}"

    @property
    def called(self) -> tuple[str, ...]:
        """The names under which errors and metrics show calls of it: its hooks, and `keep` if it watches."""
        return (*self.hooks, "keep") if self.watches else tuple(self.hooks)

    def error(self, hook: str, problem: str, overtime: bool = False, place: str = "") -> PluginError:
        """The error that names this plugin. overtime, place: see `PluginError`."""
        return PluginError(self.name, self.origin, hook, problem, overtime, place)


@dataclass(frozen=True, slots=True)
class LoadingStep:
    """A step of the loading of a plugin that runs code of that plugin."""

    plugin: str
    origin: str
    """Distribution and version."""
    step: str
    """`import` or `constructor`; errors show it in place of a hook's name."""


class CurrentCall:
    """The plugin code that a thread is running. Another thread reads this to enforce the time limit."""

    def __init__(self) -> None:
        self.number = 0
        """The serial number of the last call."""
        self.plugins: Sequence[ActivePlugin] = ()
        """Those whose hooks the current call may run; none between two calls."""
        self.loading: LoadingStep | None = None
        """What is being imported or built."""

    @property
    def calling(self) -> bool:
        """Whether code of a plugin may be running."""
        return bool(self.plugins) or self.loading is not None

    def call(self, plugins: Sequence[ActivePlugin], action: Callable[[], T]) -> T:
        """Run `action`, and record for its duration that it calls hooks of these plugins."""
        self.number += 1
        self.plugins = plugins
        result = action()
        self.plugins = ()
        return result

    @contextmanager
    def load(self, plugin: str, origin: str, step: str) -> Iterator[None]:
        """Note that the block imports or builds a plugin; see `LoadingStep`."""
        self.number += 1
        self.loading = LoadingStep(plugin, origin, step)
        try:
            yield
        finally:
            self.loading = None


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, weakref_slot=True)
class Profile:
    """The active plugins in their order; `runtimes` is None for the profile of all other Runs.

    Two profiles are the same only if they were built together: each has instances of its own.
    """

    name: str = "default"
    plugins: tuple[ActivePlugin, ...] = ()
    runtimes: frozenset[str] | None = None
    build: Callable[[CurrentCall], tuple[ActivePlugin, ...]] | None = None
    """Builds the plugins again, with new instances; None where they are functions without state.

    Raises `PluginError` for a constructor that fails.
    """

    def implementing(self, hook: str) -> tuple[ActivePlugin, ...]:
        """The plugins with an implementation of `hook`, in order."""
        return tuple(plugin for plugin in self.plugins if hook in plugin.hooks)

    @property
    def repeatable(self) -> bool:
        """Whether a plan can be made again with the same answers: no stateful plugin takes part in it."""
        planning = ("prefilter", "admit", "filter", "score")
        return not any(plugin.stateful for hook in planning for plugin in self.implementing(hook))


@dataclass(frozen=True, slots=True)
class Profiles:
    """The profiles of a host; the first is the default one, for every Runtime that no other names."""

    all: tuple[Profile, ...]
    queue_plugin: ActivePlugin | None = field(init=False, repr=False, compare=False)
    """The plugin that orders the host's one queue, or None for the order of arrival.

    The instance of the first profile that has it serves all Runs, because all keys must be comparable.
    """
    queue_profile: Profile | None = field(init=False, repr=False, compare=False)
    """The profile whose instance that is."""
    _by_runtime: Mapping[str, Profile] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        owned = {runtime: profile for profile in self.all for runtime in profile.runtimes or ()}
        ordering = next((profile for profile in self.all if profile.implementing("queue_key")), None)
        plugin = ordering.implementing("queue_key")[0] if ordering is not None else None
        object.__setattr__(self, "queue_plugin", plugin)
        object.__setattr__(self, "queue_profile", ordering)
        object.__setattr__(self, "_by_runtime", owned)

    @property
    def sources(self) -> set[Source]:
        """What their plugins watch."""
        plugins = (plugin for profile in self.all for plugin in profile.plugins)
        return {source_of(watch) for plugin in plugins for watch in plugin.watches.values()}

    def of(self, runtime: str) -> Profile:
        """The profile that places the Runs of `runtime`."""
        return self._by_runtime.get(runtime, self.all[0])


HookWrapper = Callable[[ActivePlugin, str, Hook], Callable[..., Any]]


def wrap_hooks(profiles: Profiles, wrap: HookWrapper, *, keep: bool = False) -> Profiles:
    """The same profiles with something around every hook, to watch, count or time the calls.

    wrap: gives the function that the host calls in the place of a hook's own, with the same arguments.
    keep: whether the `keep` of each watch counts as a hook.
    """

    def wrapped(plugin: ActivePlugin) -> ActivePlugin:
        hooks = {name: Hook(wrap(plugin, name, hook), hook.names) for name, hook in plugin.hooks.items()}
        watches = {
            name: replace(watch, keep=wrap(plugin, "keep", Hook(watch.keep, ("obj",)))) if keep else watch
            for name, watch in plugin.watches.items()
        }
        return replace(plugin, hooks=hooks, watches=watches)

    def wrapped_profile(profile: Profile) -> Profile:
        build = profile.build
        return replace(
            profile,
            plugins=tuple(map(wrapped, profile.plugins)),
            build=(lambda current: tuple(map(wrapped, build(current)))) if build is not None else None,
        )

    return Profiles(tuple(map(wrapped_profile, profiles.all)))
