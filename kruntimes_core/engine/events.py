"""The cluster events that a driver passes to the engine."""

from __future__ import annotations

from dataclasses import dataclass

from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.workspace import WorkspaceObservation


@dataclass(frozen=True, slots=True)
class RunObserved:
    """A Run was added or modified."""

    observation: RunObservation


@dataclass(frozen=True, slots=True)
class PodObserved:
    """A Runtime Pod was added or modified."""

    observation: PodObservation


@dataclass(frozen=True, slots=True)
class WorkspaceObserved:
    """A PersistentWorkspace was added or modified."""

    observation: WorkspaceObservation


@dataclass(frozen=True, slots=True, kw_only=True)
class _Gone:
    namespace: str
    name: str
    uid: str
    version: str = ""
    """resourceVersion of the deletion; empty when it was inferred rather than observed."""


class RunGone(_Gone):
    """A Run was deleted."""


class PodGone(_Gone):
    """A Pod was deleted, or is not a Runtime Pod any more."""


class WorkspaceGone(_Gone):
    """A PersistentWorkspace was deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Listed:
    version: str = ""
    """resourceVersion of the list; cached objects with a newer version are left alone."""
    namespace: str | None = None
    """The namespace that was listed, or None for all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunsListed(_Listed):
    """A complete, consistent list of Runs. Known Runs that it does not contain were deleted."""

    observations: tuple[RunObservation, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class PodsListed(_Listed):
    """A whole consistent list of Runtime Pods."""

    observations: tuple[PodObservation, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkspacesListed(_Listed):
    """A whole consistent list of PersistentWorkspaces."""

    observations: tuple[WorkspaceObservation, ...]
    forbidden: bool = False
    """The list is empty because the scheduler may not read workspaces."""


Event = (
    RunObserved
    | RunGone
    | RunsListed
    | PodObserved
    | PodGone
    | PodsListed
    | WorkspaceObserved
    | WorkspaceGone
    | WorkspacesListed
)
