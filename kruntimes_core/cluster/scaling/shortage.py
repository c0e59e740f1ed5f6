"""Explains why a Runtime has fewer Pods than `replicas` asks for. More replicas then do not help."""

from kruntimes_core.cluster.drains import some
from kruntimes_core.cluster.scaling.state import State
from kruntimes_core.model.messages import counted


def pods_may_be_coming(state: State) -> bool:
    """Return whether Pods are missing although nothing is known to keep the controllers from adding them."""
    refused = state.deployment is not None and state.deployment.refused
    return len(state.pods) < state.runtime.replicas and not refused and not state.rolling


def shortage(state: State) -> str | None:
    """Describe how many Pods the Runtime has, and why no more. Return None if none is missing.

    A Pod that cannot start counts as missing, because further Pods would have the same template.
    """
    _, name = state.runtime.key
    replicas = state.runtime.replicas
    count = sum(not pod.cannot_start for pod in state.pods)
    if count >= replicas:
        return None
    return f"Runtime {name} has {count} of {counted(replicas, 'Pod')}, {_reason(state, f'runtime-{name}')}"


def not_followed(state: State) -> str:
    """Explain why the Deployment of a Runtime is missing or lags behind it."""
    _, name = state.runtime.key
    replicas = state.runtime.replicas
    wanted = f"Runtime {name} has replicas: {replicas}, but"
    if state.deployment is not None and state.deployment.replicas == replicas:
        return f"{wanted} Kubernetes has not acted on its Deployment: check kube-controller-manager"
    problem = "it has no Deployment" if state.deployment is None else "its Deployment has not followed"
    return (
        f"{wanted} {problem}, because the Runtime is invalid or the platform's controller is down: read that"
        " controller's log, and correct a mistake under kruntimes drain"
    )


def _reason(state: State, deployment: str) -> str:
    """Return why Pods are missing, as the end of a sentence."""
    if state.deployment is not None and state.deployment.refused:
        retired = some([pod.name for pod in state.retired])
        return f"because {state.deployment.problem}" + (
            f", and retired Pods use quota until their Runs have ended ({retired})" if retired else ""
        )
    if pod := next((pod for pod in state.pods if pod.cannot_start), None):
        return f"because its Pod {pod.name} {pod.problem}"
    if state.deployment is None:
        return f"because its Deployment {deployment} is missing (read the log of the platform's controller)"
    if state.lags:
        advice = "if that lasts, read the log of the platform's controller"
        return f"because the controllers have not yet updated its Deployment {deployment} ({advice})"
    return f"and its Deployment {deployment} gives no reason, but the Events of its ReplicaSet may"
