"""What the log, the probes, the pages and the commands say about a paused namespace."""

from __future__ import annotations

from dataclasses import dataclass

from kruntimes_core.cluster.client.lasting_refusal import LASTING_SECONDS

RESTORE_THE_ROLE = (
    "run helm upgrade, which restores the Role. If the namespace was deleted, first create it again, or"
    " remove it from the chart's value `namespaces`. Never empty that list, because it then means all"
    " namespaces: uninstall instead"
)
LOOK_AGAIN = (
    f"look again in {2 * LASTING_SECONDS} seconds,"
    " because this is normal for a moment after the API server has started"
)


@dataclass(frozen=True, slots=True)
class Pause:
    """A namespace whose Runs or Pods may not be read. `str()` says so in one line, and what to do."""

    namespace: str
    lasts: bool
    """Whether the refusal has lasted for longer than a restart of the API server explains."""

    @property
    def cause(self) -> str:
        """Return the clause that says what is wrong."""
        return f"the namespace {self.namespace} is paused, because reading its Runs or Pods is forbidden"

    @property
    def advice(self) -> str:
        """Return the clause that says what to do."""
        return RESTORE_THE_ROLE if self.lasts else LOOK_AGAIN

    def __str__(self) -> str:
        # The command of 0.6.0 recognizes a pause by the words up to "paused", and splits at the first colon.
        return f"{self.cause}: {self.advice}"
