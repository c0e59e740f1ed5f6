"""Admission: the plugins' `admit` says whether a Run may be placed at all now, by what other Runs use."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import ActivePlugin, Profile
from kruntimes_core.framework.runtime import plugin_calls
from kruntimes_core.framework.runtime.prefilter import PreFilterState
from kruntimes_core.model.usage import Usage


class UsageReads(dict[tuple[str, str], Mapping[str, int]]):
    """What hooks read of the usage, by label and value."""

    def hold(self, usage: Usage) -> bool:
        """Whether the same would be read in `usage`."""
        for key, known in self.items():
            if (current := usage.of(*key)) is not known and current != known:
                return False
        return True


class ReadUsage(Usage):
    """The usage as `admit` sees it: what is read is noted."""

    __slots__ = ("reads",)

    def __init__(self, usage: Usage) -> None:
        self._totals = usage._totals
        self.reads = UsageReads()

    def of(self, label: str, value: str) -> Mapping[str, int]:
        """See `Usage.of`."""
        # Plain texts, because the engine hashes them on its own thread.
        key = (str.__str__(label), str.__str__(value))
        self.reads[key] = amounts = super().of(*key)
        return amounts


class AdmissionResult(NamedTuple):
    """The first rejection with its plugin, if there is one, and what the plugins read."""

    rejection: tuple[ActivePlugin, Reject] | None = None
    reads: UsageReads | None = None


class Admission:
    """The `admit` hooks of one profile. They are called once for a plan, so no answer is kept."""

    def __init__(self, profile: Profile) -> None:
        self._calls = [
            (place, plugin, plugin_calls.positional(plugin.hooks["admit"], plugin_calls.ADMIT))
            for place, plugin in enumerate(profile.plugins)
            if "admit" in plugin.hooks
        ]

    def run(self, state: PreFilterState, usage: Usage) -> AdmissionResult:
        """Call the plugins until one rejects. Raises `PluginError`."""
        if not self._calls:
            return _ADMITTED
        noting = ReadUsage(usage)
        for place, plugin, call in self._calls:
            try:
                reject = plugin_calls.check_rejection(plugin, call(state.states[place], noting), "admit")
            except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
                raise plugin_calls.plugin_error(plugin, "admit", error) from None
            if reject is not None:
                return AdmissionResult((plugin, reject), noting.reads or None)
        return AdmissionResult(None, noting.reads) if noting.reads else _ADMITTED


_ADMITTED = AdmissionResult()
