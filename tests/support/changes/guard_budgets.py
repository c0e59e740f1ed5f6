"""Scripted sequences: `kubectl drain` of the only node, with the guard and the supplied disruption budget.

The guard relies on the order in which the API server handles an eviction, and that order differs with the
state of the Pod. So these sequences also run on the oldest API server.
"""

from functools import partial

from changes.guard_site import REFUSED_BY_BUDGET, GuardedSite, example_budget
from changes.stage import Steps
from changes.standin import LONG
from embedded.bodies import run_body
from realcluster.client import RUNS


async def drain_of_ready_pods(site: GuardedSite, long_runs: int) -> None:
    pods = await _fill_the_only_node(site, long_runs)
    await _drain(site, pods)


async def drain_beside_a_broken_pod(site: GuardedSite, phase: str) -> None:
    """The broken Pod goes at once, although it has used up the budget."""
    pods = await _fill_the_only_node(site, long_runs=0)
    await site.platform.set_ready(pods[0], ready=False, phase=phase)
    await site.until_budget_allows(0)
    assert await _drain(site, pods) == pods[1:]


async def drain_of_unready_pods(site: GuardedSite) -> None:
    """They have used up the budget, but the idle ones go, and the busy one waits for its Run."""
    pods = await _fill_the_only_node(site, long_runs=1)
    busy = site.platform.running["long-0"]
    for pod in pods:
        await site.platform.set_ready(pod, ready=False)
    await site.until_budget_allows(0)
    draining = site.spawn(site.drain_node(busy))
    await site.until(lambda: {*pods} & {*site.pods()} == {busy}, "the eviction of the idle Pods")
    assert (site.retired(), draining.done()) == ([busy], False)
    site.platform.most_started = 100
    await site.end_long_runs_and_settle()


async def _fill_the_only_node(site: GuardedSite, long_runs: int) -> list[str]:
    """Return the three Pods. No further Pod gets a node."""
    site.platform.pods_per_node = 3
    await site.create_runtime(3, long_runs=long_runs, stream=False)
    site.platform.most_started = 0
    await site.set_budget(example_budget())
    await site.until_budget_allows(1)
    return site.pods()


async def _drain(site: GuardedSite, pods: list[str]) -> list[str]:
    """Drain the node, and return the two Pods that take Runs until another node is added."""

    def refused() -> list[str]:
        lines = [line for line in site.kubectl_lines if REFUSED_BY_BUDGET in line]
        return [pod for pod in pods if any(pod in line for line in lines)]

    async with site.available(2):
        # A guard that is killed between its two writes leaves the budget charged for two minutes.
        async with site.guard.steady():
            draining = site.spawn(site.drain_node(pods[0]))
            await site.until(lambda: len(refused()) >= 2, "two refusals by the budget")
            await site.until(lambda: {*pods} - {*site.pods()} or site.retired(), "the first eviction")
        (first,) = {*pods} - {*(kept := site.serving())}
        await _end_runs(site, [first])
        await site.until(lambda: first not in site.pods(), "the deletion of the first Pod")
        for number in range(4):
            await site.api.create(RUNS, run_body(f"{LONG}during-the-drain-{number}"))
        await site.until(lambda: _pods_of_new_runs(site) == {*kept}, "new Runs on both other Pods")
        assert (site.serving(), draining.done()) == (kept, False)

        site.note("a node is added")
        site.platform.most_started = 100
        while not draining.done():
            await site.until(lambda: draining.done() or _runs_on(site, site.retired()), "the next eviction")
            await _end_runs(site, site.retired())
        assert not {*pods} & {*site.pods()}
        await site.end_long_runs_and_settle()
    return kept


def _pods_of_new_runs(site: GuardedSite) -> set[str]:
    pods = [pod for run, pod in site.platform.running.items() if "during" in run]
    return {*pods} if len(pods) == 4 else set()


def _runs_on(site: GuardedSite, pods: list[str]) -> list[str]:
    return [run for run, pod in site.platform.running.items() if pod in pods]


async def _end_runs(site: GuardedSite, pods: list[str]) -> None:
    for run in _runs_on(site, pods):
        await site.platform.end(run)


SEQUENCES: dict[str, Steps] = {
    "a budget lets unready Pods go": drain_of_unready_pods,
    "a budget holds in a drain of busy Pods": partial(drain_of_ready_pods, long_runs=3),
    "a budget holds in a drain of idle Pods": partial(drain_of_ready_pods, long_runs=0),
    "a budget holds in a drain with a Pending Pod": partial(drain_beside_a_broken_pod, phase="Pending"),
    "a budget holds in a drain with a Failed Pod": partial(drain_beside_a_broken_pod, phase="Failed"),
    "a budget holds in a drain with an unready Pod": partial(drain_beside_a_broken_pod, phase="Running"),
}
