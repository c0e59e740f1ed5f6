"""Recognizes the errors which show that no scheduler places the Runs of a namespace, and gives advice."""

from typing import NamedTuple

from kruntimes_core.cluster.informers.pause import Pause, PauseState
from kruntimes_core.cluster.leader_election.leader_lookup import NamespaceNotServedError
from kruntimes_core.cluster.observability.endpoints import PageError
from kruntimes_core.server.error_codes import (
    NAMESPACE_FAILING,
    NAMESPACE_JUST_PAUSED,
    NAMESPACE_NOT_SERVED,
    NAMESPACE_PAUSED,
)

_ADD_NAMESPACE = "add the namespace to the chart's value `namespaces` of one shard, and to run helm upgrade"


class IdleNamespace(NamedTuple):
    """Why no Run of a namespace is placed, and what to do."""

    reason: str
    cause: str
    action: str
    certain: bool = True
    """False if a scheduler that the command did not see may serve the namespace."""


def idle_namespace(error: Exception | None, namespace: str) -> IdleNamespace | None:
    """Return what an error from asking the scheduler says about the namespace, or None if it says nothing."""
    if isinstance(error, NamespaceNotServedError):
        if not error.saw_all:
            return _perhaps_not_served(f"no scheduler that you may look up serves the namespace {namespace}")
        action = (
            f"Ask an operator to {_ADD_NAMESPACE}. If a shard lists it already, that shard has no leader."
        )
        return IdleNamespace(NAMESPACE_NOT_SERVED, f"no scheduler serves the namespace {namespace}", action)
    if not isinstance(error, PageError):
        return None
    if error.code == NAMESPACE_NOT_SERVED:
        return _perhaps_not_served(f"the scheduler that was asked does not serve the namespace {namespace}")
    if error.code == NAMESPACE_JUST_PAUSED:
        pause = Pause(namespace, PauseState.JUST_FORBIDDEN)
        return IdleNamespace(NAMESPACE_PAUSED, pause.cause, f"Wait and {pause.advice}.")
    if error.code in (NAMESPACE_PAUSED, NAMESPACE_FAILING):
        pause = Pause(
            namespace, PauseState.FAILING if error.code == NAMESPACE_FAILING else PauseState.FORBIDDEN
        )
        return IdleNamespace(NAMESPACE_PAUSED, pause.cause, f"Ask an operator to {pause.advice}.")
    return None


def _perhaps_not_served(cause: str) -> IdleNamespace:
    """Describe a namespace that seems to have no scheduler, although another shard may serve it."""
    action = (
        "If another shard serves the namespace, name that shard with --lease-namespace."
        f" Otherwise ask an operator to {_ADD_NAMESPACE}."
    )
    return IdleNamespace(NAMESPACE_NOT_SERVED, cause, action, certain=False)
