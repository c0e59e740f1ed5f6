"""Admission: the plugins' `admit` says whether a Run may be placed at all now, by what other Runs use.

The sums that a plugin read are recorded. A waiting class is woken only when one of them changes, so a freed
slot does not cost a plan for each waiting Run.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import ActivePlugin, Profile
from kruntimes_core.framework.runtime import plugin_calls
from kruntimes_core.framework.runtime.prefilter import PreFilterState
from kruntimes_core.framework.runtime.watch_reads import NO_WATCHES, WatchedArgument, WatchReads
from kruntimes_core.model.snapshot import Snapshot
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

    __slots__ = ("_actual", "reads")

    def __init__(self, usage: Usage) -> None:
        self._totals = usage._totals
        self._actual = usage
        self.reads = UsageReads()

    def of(self, label: str, value: str) -> Mapping[str, int]:
        """See `Usage.of`."""
        # Plain texts, because the engine hashes them on its own thread.
        key = (str.__str__(label), str.__str__(value))
        self.reads[key] = actual = self._actual.of(*key)
        return actual if self._totals is self._actual._totals else super().of(*key)

    def changed_by(self, labels: Mapping[str, str], request: Mapping[str, int], sign: int) -> Usage:
        """See `Usage.changed_by`. What is read of the copy is noted too."""
        changed = ReadUsage(super().changed_by(labels, request, sign))
        changed._actual, changed.reads = self._actual, self.reads
        return changed


class AdmissionResult(NamedTuple):
    """The first rejection with its plugin, if there is one, and what the plugins read."""

    rejection: tuple[ActivePlugin, Reject] | None = None
    reads: UsageReads | None = None
    watch_reads: WatchReads | None = None


class Admission:
    """The `admit` hooks of one profile. They are called once for a plan, so no answer is kept."""

    def __init__(self, profile: Profile) -> None:
        self._calls = [
            (place, plugin, plugin_calls.positional(plugin.hooks["admit"], plugin_calls.ADMIT))
            for place, plugin in enumerate(profile.plugins)
            if "admit" in plugin.hooks
        ]

    def run(self, state: PreFilterState, snapshot: Snapshot) -> AdmissionResult:
        """Call the plugins until one rejects. Raises `PluginError`."""
        if not self._calls:
            return _ADMITTED
        usage, watch_reads, rejection = ReadUsage(snapshot.usage), WatchReads(), None
        for place, plugin, call in self._calls:
            watched = WatchedArgument(plugin, snapshot.watched, watch_reads) if plugin.watches else None
            try:
                values = watched.value if watched else NO_WATCHES
                answer = call(state.states[place], usage, values, snapshot.namespace, snapshot.runtime)
                reject = plugin_calls.check_rejection(plugin, answer, "admit")
            except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
                raise plugin_calls.plugin_error(plugin, "admit", error) from None
            finally:
                if watched is not None:
                    watched.close()
            if reject is not None:
                rejection = (plugin, reject)
                break
        return AdmissionResult(rejection, usage.reads or None, watch_reads or None)


_ADMITTED = AdmissionResult()
