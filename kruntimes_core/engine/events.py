"""The cluster events that a driver passes to the engine."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kruntimes_core.model.fields import Object
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.watch import Source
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
    """A complete, consistent list of Runtime Pods."""

    observations: tuple[PodObservation, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkspacesListed(_Listed):
    """A complete, consistent list of PersistentWorkspaces."""

    observations: tuple[WorkspaceObservation, ...]
    forbidden: bool = False
    """The list is empty because the scheduler may not read workspaces."""


@dataclass(frozen=True, slots=True)
class ObjectChanged:
    """An object that plugins watch was added or modified, or was deleted if `object` is None.

    key: see `object_key`.
    """

    source: Source
    key: str
    object: Object | None


@dataclass(frozen=True, slots=True)
class ObjectsListed:
    """All objects of a source, by key."""

    source: Source
    objects: Mapping[str, Object]


@dataclass(frozen=True, slots=True)
class ObjectsUnavailable:
    """A source cannot be listed, because it is forbidden or not served. This lasts until its next list."""

    source: Source
    forbidden: bool
    for_user: bool = False
    """Whether the request came from a command, with its user's permissions instead of the scheduler's."""
    detail: str = ""
    """What else is known about the cause, such as the versions that are served."""
    failing: bool = False
    """Whether the resource is served, but the server behind it failed to list it."""


@dataclass(frozen=True, slots=True)
class ObjectsGiven:
    """All objects of all kinds, given when there is no cluster. Each watch gets those that it selects."""

    objects: tuple[Object, ...]


@dataclass(frozen=True, slots=True)
class ValuesGiven:
    """What a plugin kept for one watch, from a state dump: frozen values and `KeepFailure`s, by key."""

    profile: str
    plugin: str
    watch: str
    values: Mapping[str, Any]
    seen: tuple[str, ...] | None = None
    """The Nodes that a watch of all Nodes has seen. If it is None, each Node counts as seen."""


WatchEvent = ObjectChanged | ObjectsListed | ObjectsUnavailable | ObjectsGiven | ValuesGiven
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
    | WatchEvent
)
