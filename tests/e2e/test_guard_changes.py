"""With the guard, plain changes end no Run, with Kubernetes' own controllers.

The sequences mostly wait, so a fixture runs many at once, and each test reports one. A sequence fails as
soon as a deletion ends a Run. `settle` checks that every change has ended and that no Pod is left over.
"""

import asyncio
from collections.abc import Iterator
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path

import pytest
from changes import guard_budgets, guard_policies, guard_site
from changes.guard import Guard
from changes.guard_seeds import random_changes
from changes.guard_site import REFUSED_BY_BUDGET, GuardedSite, example_budget
from changes.stage import Outcome, Steps, play_all, play_sequences, running_stage, selected

from embedded.bodies import run_body
from kruntimes_core.cluster.drains import QUIET_SECONDS
from kruntimes_core.model.metadata import RETIRED
from realcluster.assets import ETCD, KUBE_APISERVER, KUBECTL
from realcluster.client import NAMESPACES, PODS, RUNS, RUNTIMES, Object
from realcluster.fixtures import need
from realcluster.servers import Cluster

pytestmark = [pytest.mark.xdist_group("guard-changes"), pytest.mark.timeout(1800)]

SEQUENCES: dict[str, Steps] = {f"seed {number}": random_changes for number in range(3)}
SEQUENCES |= guard_budgets.SEQUENCES | guard_policies.SEQUENCES


def sequence(steps: Steps) -> Steps:
    SEQUENCES[steps.__name__] = steps
    return steps


@sequence
async def a_rollout_beside_a_long_run_replaces_its_pod_at_once(site: GuardedSite) -> None:
    await site.create_runtime(2, long_runs=1, stream=False)
    busy = site.platform.running["long-0"]
    await site.change(image="second")
    await site.until(lambda: len(site.serving("second")) == 2 and len(site.pods()) == 3, "the rollout")
    await site.until(lambda: site.retired() == [busy], "the retired Pod")
    assert site.platform.running == {"long-0": busy}
    await site.end_long_runs_and_settle()


@sequence
async def a_smaller_size_retires_no_more_pods_than_it_must(site: GuardedSite) -> None:
    await site.create_runtime(4, long_runs=4, stream=False)
    before = site.pods()
    await site.change(replicas=2)
    await site.until(lambda: len(site.retired()) >= 2, "two retired Pods")
    await site.end_long_runs_and_settle()
    assert {*site.pods()} < {*before}


@sequence
async def a_replica_set_grows_again_after_it_has_lost_an_idle_pod(site: GuardedSite) -> None:
    """If its deletion were allowed, it would wait for five minutes to see a Pod go that it no longer owns."""
    await site.create_runtime(2, stream=False)
    async with site.guard.steady():
        await site.change(replicas=1)
        await site.until(lambda: len(site.pods()) == 1, "the deletion")
    await site.change(replicas=2)
    await site.until(lambda: len(site.serving()) == 2, "a new Pod")


@sequence
async def kubectl_delete_pod_succeeds_for_an_idle_pod_and_is_deferred_for_a_busy_one(
    site: GuardedSite,
) -> None:
    await site.create_runtime(2, long_runs=1, stream=False)
    busy = site.platform.running["long-0"]
    (idle,) = {*site.pods()} - {busy}
    async with site.guard.steady():
        assert (await site.delete_pod(idle), await site.delete_pod(busy)) == (True, False)
    await site.until(lambda: len(site.serving()) == 2 and site.retired() == [busy], "the replacements")
    await site.end_long_runs_and_settle()


@sequence
async def kubectl_drain_waits_for_the_busy_pod_of_a_node(site: GuardedSite) -> None:
    await site.create_runtime(2, long_runs=1, stream=False)
    busy = site.platform.running["long-0"]
    (idle,) = {*site.pods()} - {busy}
    draining = site.spawn(site.drain_node(busy))
    await site.until(lambda: idle not in site.pods() and len(site.serving()) == 2, "the replacements")
    assert (site.retired(), draining.done()) == ([busy], False)
    await site.end_long_runs_and_settle()
    await draining


@sequence
async def a_sandbox_on_a_retired_pod_gets_its_calls(site: GuardedSite) -> None:
    await site.create_runtime(1, stream=False)
    pod = await site.open_sandbox("box")
    await site.change(image="second")
    await site.until(lambda: site.retired() == [pod], "the retired Pod")
    await site.close_sandbox("box", calls=2)
    await site.settle()


@sequence
async def a_budget_that_allows_nothing_leaves_the_pod_untouched(site: GuardedSite) -> None:
    await site.create_runtime(1, long_runs=1, stream=False)
    (pod,) = site.pods()
    await site.set_budget({"maxUnavailable": 0})
    before = (await site.api.get(PODS, pod))["metadata"]
    async with site.guard.steady():
        assert REFUSED_BY_BUDGET in await site.evict_once(pod)
    after = (await site.api.get(PODS, pod))["metadata"]
    assert all(after[key] == before[key] for key in ("labels", "annotations", "ownerReferences"))


async def retire_the_first_of_two_busy_pods(site: GuardedSite, budget: Object, *, evict: bool = False) -> str:
    """Return the other Pod. The cluster is full, so the first one gets no replacement.

    A budget counts an evicted Pod as unavailable for two minutes, whatever its selector is. A deletion shows
    at once how it counts a retired Pod after that time.
    """
    await site.create_runtime(2, long_runs=2, stream=False)
    site.platform.most_started = 2
    first, second = site.pods()
    await site.set_budget(budget)
    await site.until_budget_allows(1)
    async with site.guard.steady():
        await (site.evict_once(first) if evict else site.delete_pod(first))
    await site.until(lambda: site.retired() == [first] and len(site.pods()) == 3, "a Pending replacement")
    return second


@sequence
async def min_available_counts_a_retired_pod_as_available(site: GuardedSite) -> None:
    second = await retire_the_first_of_two_busy_pods(site, {"minAvailable": 1})
    async with site.guard.steady():
        assert REFUSED_BY_BUDGET not in await site.evict_once(second)
    await site.until(lambda: not site.serving(), "the retirement of both Pods")
    await site.end_long_runs_and_settle()


@sequence
async def max_unavailable_allows_no_eviction_beside_a_retired_pod(site: GuardedSite) -> None:
    second = await retire_the_first_of_two_busy_pods(site, {"maxUnavailable": 1})
    site.platform.most_started = 3
    await site.until(lambda: len(site.serving()) == 2, "the replacement")
    await site.until_budget_allows(0)
    async with site.guard.steady():
        assert REFUSED_BY_BUDGET in await site.evict_once(second)
    await site.end_long_runs_and_settle()
    await site.until_budget_allows(1)


async def a_budget_without_retired_pods_waits_for_the_replacement(site: GuardedSite, limit: str) -> None:
    second = await retire_the_first_of_two_busy_pods(site, example_budget({limit: 1}), evict=True)
    await site.until_budget_allows(0)
    async with site.guard.steady():
        assert REFUSED_BY_BUDGET in await site.evict_once(second)
    site.platform.most_started = 3
    await site.until_budget_allows(1)
    assert (len(site.retired()), len(site.serving())) == (1, 2)


for limit in ("minAvailable", "maxUnavailable"):
    steps = a_budget_without_retired_pods_waits_for_the_replacement
    SEQUENCES[f"{steps.__name__}, {limit}"] = partial(steps, limit=limit)


async def deletion_is_not_held_up(site: GuardedSite, what: str, *, down: bool) -> None:
    await site.create_runtime(2, long_runs=2, stream=False)
    await site.delete_pod(site.pods()[0])
    await site.until(lambda: site.retired() and len(site.serving()) == 2, "a retired Pod and its replacement")
    await site.add_stranger("java")
    await site.until(lambda: all("nodeName" in pod["spec"] for pod in site.platform.pods.values()), "nodes")
    site.may_lose_runs = True
    namespace = NAMESPACES.path(None, site.api.namespace)
    state: AbstractAsyncContextManager[None] = site.guard.killed(0, 1) if down else site.guard.steady()
    async with state:
        await site.api.send(
            "DELETE", RUNTIMES.path(site.api.namespace, "py") if what == "runtime" else namespace
        )
        await site.until(lambda: not (site.pods() if what == "runtime" else site.platform.pods), "no Pods")
    while what == "namespace" and await site.api.send("GET", namespace):
        await asyncio.sleep(1)


for what in ("runtime", "namespace"):
    SEQUENCES[f"a deleted {what} is not held up"] = partial(deletion_is_not_held_up, what=what, down=False)
    SEQUENCES[f"a deleted {what} is not held up by an outage"] = partial(
        deletion_is_not_held_up, what=what, down=True
    )


@sequence
async def drain_works_beside_the_guard(site: GuardedSite) -> None:
    await site.create_runtime(2)
    assert (await site.run("drain", "py", *site.kubectl_patch("second"))).code == 0
    await site.settle()


async def a_pod_without_app_keeps_its_run(site: GuardedSite, runtime: str, removal: str) -> None:
    await site.add_runtime(runtime, 1)
    (pod,) = site.pods(runtime)
    await site.api.create(RUNS, run_body("long-0", spec={"runtime": runtime}))
    await site.until(lambda: site.platform.running, "the Run")
    await site.api.patch(PODS, pod, {"metadata": {"labels": {"app": None}}})
    await site.until(lambda: site.pods(runtime, ready=True) not in ([], [pod]), "the replacement")

    async def remove(_: object = None) -> None:
        # A `drain` misses its mark only if it has seen that mark in a list.
        await asyncio.sleep(QUIET_SECONDS)
        async with site.guard.steady():
            if removal == "eviction":
                assert "guard will delete it" in await site.evict_once(pod)
            else:
                assert not await site.delete_pod(pod)
        await asyncio.sleep(2 * QUIET_SECONDS)
        assert RETIRED in site.platform.pods[pod]["metadata"]["labels"]
        await site.platform.end("long-0")

    if removal == "deletion beside drain":
        assert (await site.run("drain", "--pod", pod, meanwhile=remove)).code == 0
    else:
        await remove()
    await site.until(lambda: pod in site.platform.deleted, "the deletion by the guard")
    assert site.platform.succeeded == {"long-0"}


# Kubernetes truncates the names of the Pods of the longest Runtime.
for runtime, removal in (("py", "eviction"), ("r" * 53, "deletion"), ("py", "deletion beside drain")):
    SEQUENCES[f"a Pod without app keeps its Run during its {removal}"] = partial(
        a_pod_without_app_keeps_its_run, runtime=runtime, removal=removal
    )


@sequence
async def scale_works_beside_a_retired_pod(site: GuardedSite) -> None:
    await site.create_runtime(3, long_runs=1, stream=False)
    busy = site.platform.running["long-0"]
    await site.delete_pod(busy)
    await site.until(lambda: site.retired() and len(site.serving()) == 3, "the replacement")
    assert ((await site.run("scale", "py", "--replicas=1")).code, await site.replicas()) == (0, 1)
    assert busy in site.retired()
    await site.end_long_runs_and_settle()


@pytest.fixture(scope="module")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    need(ETCD, KUBE_APISERVER, KUBECTL)
    with running_stage(tmp_path_factory.mktemp("guard-changes"), guard_site.CONTROLLERS) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def outcomes(
    stage: Cluster, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> dict[str, Outcome]:
    return play_all(
        stage, tmp_path_factory.mktemp("sites"), selected(request, SEQUENCES), guard_site.play_guarded
    )


@pytest.mark.parametrize("name", SEQUENCES)
def test_a_change_with_the_guard_ends_no_run(outcomes: dict[str, Outcome], name: str) -> None:
    if outcomes[name].failure:
        pytest.fail(str(outcomes[name]), pytrace=False)


async def a_deletion_leaves_too_few_pods(site: GuardedSite) -> None:
    await site.create_runtime(2, stream=False)
    async with site.available(2):
        await site.delete_pod(site.pods()[0])
        await site.settle()


def test_the_checks_fail_without_the_guard(stage: Cluster, tmp_path: Path) -> None:
    harmful = {
        "rollout": a_rollout_beside_a_long_run_replaces_its_pod_at_once,
        "deletion": a_deletion_leaves_too_few_pods,
    }
    found = play_all(
        stage, tmp_path, harmful, partial(play_sequences, new_site=partial(GuardedSite, Guard()))
    )
    assert "Runs were ended: {'long-0'" in found["rollout"].failure
    assert "only 1 of 2 Pods take Runs" in found["deletion"].failure
