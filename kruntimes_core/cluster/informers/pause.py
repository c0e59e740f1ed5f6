"""What the log, the probes, the pages and the commands say about a paused namespace."""

from dataclasses import dataclass
from enum import Enum, auto

from kruntimes_core.cluster.client.lasting_refusal import LASTING_SECONDS

RESTORE_THE_ROLE = (
    "run helm upgrade with --reuse-values, which restores the Role, and add --force-conflicts if it reports a"
    " conflict. If the namespace was deleted, first create it again, or remove it from the chart's value"
    " `namespaces`. Never empty that list, because it then means all namespaces: uninstall instead"
)
LOOK_AGAIN = (
    f"look again in {2 * LASTING_SECONDS} seconds,"
    " because this is normal for a moment after the API server has started"
)
READ_THE_LOG = "read the log, which has the cause"


class PauseState(Enum):
    """Why a namespace is paused. A restart of the API server can explain the `JUST_` states."""

    JUST_FAILING = auto()
    """A list or a watch fails, and the other namespaces may be about to fail too."""
    FAILING = auto()
    """It has kept failing while other namespaces worked."""
    JUST_FORBIDDEN = auto()
    """Its Runs or Pods get a 403, as they do from an API server that has not read its Roles yet."""
    FORBIDDEN = auto()
    """The 403 has lasted. Deleting the namespace causes that, because its Role goes too."""


@dataclass(frozen=True, slots=True)
class Pause:
    """A namespace whose objects cannot be read. `str()` says so in one line, and what to do."""

    namespace: str
    state: PauseState

    @property
    def forbidden(self) -> bool:
        """Whether its Runs or Pods get a 403."""
        return self.state in (PauseState.JUST_FORBIDDEN, PauseState.FORBIDDEN)

    @property
    def has_own_cause(self) -> bool:
        """Whether an outage of the whole API server would not explain this pause."""
        return self.state is not PauseState.JUST_FAILING

    @property
    def cause(self) -> str:
        """The clause that says what is wrong."""
        why = "reading its Runs or Pods is forbidden" if self.forbidden else "a list or watch of it fails"
        return f"the namespace {self.namespace} is paused, because {why}"

    @property
    def advice(self) -> str:
        """The clause that says what to do."""
        if not self.forbidden:
            return READ_THE_LOG
        return RESTORE_THE_ROLE if self.state is PauseState.FORBIDDEN else LOOK_AGAIN

    def __str__(self) -> str:
        return f"{self.cause}: {self.advice}"
