"""WorkspacePlacement: a Run that uses a PersistentWorkspace goes to the Pod to which that is bound.

The Run goes to `boundPod` if the workspace is Bound and has the Run's own Runtime (see README.md). In any
other case the Run waits, and it never fails. The argument `unbound` says whether a Run also waits for a
workspace that was never bound.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import ClassVar, Literal

from pydantic import BaseModel, Field

from kruntimes_core import Reject, RuntimePod, Workspace, WorkspacePhase, hookimpl

_ADVICE = "if the platform binds none, give WorkspacePlacement the argument unbound: place"
_REASONS = MappingProxyType(
    {
        "WorkspaceMissing": "its persistent workspace to be created",
        "WorkspaceForbidden": "its persistent workspace, which the scheduler may not read:"
        " grant it list and watch on persistentworkspaces.kruntimes.io",
        "WorkspaceNeverBound": f"its persistent workspace to be bound to a runtime pod; {_ADVICE}",
        "WorkspacePending": "its persistent workspace to be bound to a runtime pod",
        "WorkspaceLost": "its persistent workspace, which is lost, to be bound again",
        "WorkspaceReleased": "its persistent workspace, which is released, to be bound again",
        "WorkspaceUnknown": "its persistent workspace, whose phase is not known here, to be bound",
        "WorkspaceRuntimeMismatch": 'a persistent workspace of runtime "{runtime}"',
        "WorkspaceOnOtherPod": "the runtime pod that its persistent workspace is bound to",
    }
)

_UNUSABLE = MappingProxyType(
    {
        WorkspacePhase.MISSING: Reject("WorkspaceMissing"),
        WorkspacePhase.FORBIDDEN: Reject("WorkspaceForbidden"),
        WorkspacePhase.PENDING: Reject("WorkspacePending"),
        WorkspacePhase.LOST: Reject("WorkspaceLost"),
        WorkspacePhase.RELEASED: Reject("WorkspaceReleased"),
        WorkspacePhase.UNKNOWN: Reject("WorkspaceUnknown"),
    }
)
_NEVER_BOUND = Reject("WorkspaceNeverBound", detail=f"the workspace was never bound; {_ADVICE}")
_MISMATCH = Reject("WorkspaceRuntimeMismatch")
_OTHER_POD = Reject("WorkspaceOnOtherPod", pinned_elsewhere=True)


@dataclass(frozen=True, slots=True)
class WorkspaceBinding:
    """A workspace without its name, so that Runs whose workspaces are on the same Pod share a state."""

    phase: WorkspacePhase
    runtime: str
    bound_pod: str | None
    binding_implemented: bool = True


class WorkspacePlacement:
    """Rejects every Pod except the one to which the Run's workspace is bound."""

    host_api: ClassVar[str] = ">=1.2,<2"
    reasons: ClassVar[Mapping[str, str]] = _REASONS

    class Arguments(BaseModel):
        """What a configuration may say."""

        unbound: Literal["auto", "wait", "place"] = Field(
            default="auto",
            description="What a Run does whose workspace was never bound: wait until it is, or go to any Pod."
            " With auto it waits, unless the platform reports that it binds no workspace.",
        )

    def __init__(self, arguments: Arguments | None = None) -> None:
        self._unbound = (arguments or self.Arguments()).unbound

    @hookimpl
    def prefilter(self, workspace: Workspace | None) -> WorkspaceBinding | None:
        """Return the state of the Run's workspace, or None if the Run has no workspace."""
        if workspace is None:
            return None
        return WorkspaceBinding(
            workspace.phase, workspace.runtime, workspace.bound_pod, workspace.binding_implemented
        )

    @hookimpl
    def filter(self, pod: RuntimePod, state: WorkspaceBinding | None) -> Reject | None:
        """Reject the Pod unless it is the workspace's, or the Run has no workspace.

        If the workspace was never bound, the argument `unbound` may let every Pod pass.

        `pod.runtime` is the Run's Runtime: a Run is offered the Pods of its Runtime only. A mismatch comes
        before the phase, because no change of phase would help.
        """
        if state is None:
            return None
        if state.phase in (WorkspacePhase.MISSING, WorkspacePhase.FORBIDDEN):
            return _UNUSABLE[state.phase]
        if state.runtime != pod.runtime:
            return _MISMATCH
        if state.phase is WorkspacePhase.PENDING and state.bound_pod is None:
            waits = state.binding_implemented if self._unbound == "auto" else self._unbound == "wait"
            return _NEVER_BOUND if waits else None
        if state.phase is not WorkspacePhase.BOUND:
            return _UNUSABLE[state.phase]
        if state.bound_pod is None:
            return _UNUSABLE[WorkspacePhase.PENDING]
        return None if state.bound_pod == pod.name else _OTHER_POD
