"""Which Pods to remove, and whether the ReplicaSet would delete exactly those."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kruntimes_core.cluster.scaling.state import DELETION_COST, Pod, PodRuns, State
from kruntimes_core.model.messages import InputError, counted, did_you_mean


class StoppedError(Exception):
    """To go on could end a Run, or the time is over. `str()` is one line that says what to do."""


def check_named(state: State, replicas: int, named: Collection[str]) -> None:
    """Raises `InputError` unless these Pods can be among those that go."""
    names = [pod.name for pod in state.pods]
    surplus = max(state.runtime.replicas - replicas, 0)
    # If nothing is left to remove, an earlier call of the same command may have removed them.
    if surplus and (unknown := [name for name in named if name not in names]):
        raise InputError(f"the Runtime has no Pod {unknown[0]}{did_you_mean(unknown[0], names)}")
    if (count := len({*named} & {*names})) > surplus:
        raise InputError(
            f"--pod names {counted(count, 'Pod')} to remove, but going from {state.runtime.replicas}"
            f" to {replicas} replicas removes {surplus}: name fewer Pods, or lower --replicas"
        )


def choose(state: State, usage: PodRuns, replicas: int, named: Collection[str]) -> list[Pod]:
    """The Pods to remove. Raises `StoppedError`.

    The Pods in `named` come first, then idle ones that are not ready, then drained ones, then the emptiest.
    """

    def order(pod: Pod) -> tuple[bool, bool, bool, int]:
        runs = len(usage.active_on(pod))
        return pod.name not in named, pod.ready or runs > 0, not pod.drained, runs

    _check_replicas(state)
    surplus = state.runtime.replicas - replicas
    free = [pod for pod in reversed(state.pods) if pod.name in named or not usage.lasting_on(pod)]
    if len(free) < surplus:
        kept = next(pod for pod in state.pods if pod not in free)
        raise StoppedError(
            f"too few Pods can go, because {kept.name} has {usage.lasting_on(kept)}:"
            " name a Pod with --pod to remove it all the same"
        )
    chosen = sorted(free, key=order)[:surplus]
    check_removable(state, usage, chosen, named)
    return chosen


def check_removable(state: State, usage: PodRuns, chosen: Sequence[Pod], named: Collection[str]) -> None:
    """Raises `StoppedError` unless the lowest deletion cost would make just the chosen Pods go."""
    _check_replicas(state)
    uids = {pod.uid for pod in chosen}
    for pod in state.pods:
        if pod.uid in uids:
            if pod.name not in named and (lasting := usage.lasting_on(pod)):
                raise StoppedError(f"{pod.name} has got {lasting}: run the command again for another Pod")
        elif not pod.ready:
            raise StoppedError(
                f"{pod.name} is not ready, so Kubernetes would delete it first, even with Runs:"
                " wait until it is ready, or name it with --pod"
            )
        elif pod.goes_first and not pod.marked_by:
            raise StoppedError(
                f"{pod.name} has the lowest {DELETION_COST}, so Kubernetes could delete it first:"
                " remove that annotation, or name the Pod with --pod"
            )


def _check_replicas(state: State) -> None:
    if len({pod.template_hash for pod in state.pods}) > 1:
        raise StoppedError(
            "a rollout is in progress, in which Kubernetes chooses the Pods to delete: wait until it is over"
        )
    if len(state.pods) != state.runtime.replicas:
        raise StoppedError(
            f"replicas is {state.runtime.replicas}, but the number of Pods is {len(state.pods)}:"
            " wait until the controller has caught up"
        )
