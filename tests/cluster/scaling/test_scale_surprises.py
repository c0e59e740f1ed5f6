"""What `scale` says in a dry run, and what it does when the cluster does not behave as it expects."""

import asyncio
import json
from contextlib import nullcontext

import pytest

from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.progress import StoppedError
from kruntimes_core.cluster.scaling.state import CLAIM, LOWEST_COST, SCALE_MARK
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import UNSCHEDULABLE
from tests.cluster.scaling.scene import (
    FUNCTION,
    Command,
    Deployment,
    annotate,
    annotations,
    call_of,
    drained,
    on_four_pods,
    place,
    stop_the_controllers,
)
from tests.fake_cluster.runtimes.scene import passes

LOWERING = 4
"""The write that lowers `replicas` by one, after the claim, the drain and the cost."""


def left_by_a_crash(site, stage, pod="py-0"):
    annotate(site, pod, {SCALE_MARK: json.dumps({"id": "crashed"}), UNSCHEDULABLE: "true"})
    site.change("runtimes", "py", metadata={"annotations": {CLAIM: f"{stage} crashed"}})


async def dry_run(site, *goal, **options):
    command = Command(site, *goal, **options)
    await command.scaler.describe()
    return command.lines


@pytest.mark.parametrize(
    ("lags", "timeout", "advised"), [(True, 30, True), (True, 10, False), (False, 30, False)]
)
def test_a_removal_points_to_the_controllers_log_if_the_deployment_keeps_lagging(lags, timeout, advised):
    async def scene(site):
        async def ignore(_):
            stop_the_controllers(site)
            deployment.observed = not lags

        deployment = Deployment(site)
        command = Command(site, 3).seeing(deployment)
        command.before_write(LOWERING, ignore)
        with pytest.raises(StoppedError, match="waiting for Kubernetes to delete") as stopped:
            await command.start(timeout=timeout)
        assert ("read the log of the platform's controller" in str(stopped.value)) == advised

    on_four_pods(scene)


def test_a_dry_run_says_what_becomes_of_the_pods_of_an_earlier_command():
    async def scene(site):
        left_by_a_crash(site, "draining")
        assert await dry_run(site, 4) == [
            "would undo the drain of py-0",
            "Runtime py already has replicas: 4",
        ]
        assert await dry_run(site, 3) == ["would drain py-0", "Runtime py would be scaled from 4 to 3"]
        with pytest.raises(InputError, match="has no Pod py-9"):
            await dry_run(site, 3, "py-9")
        left_by_a_crash(site, "removing")
        assert await dry_run(site, 3) == ["would first wait for Kubernetes to delete py-0"]
        annotate(site, "py-0", {SCALE_MARK: None})
        assert await dry_run(site, 5) == ["Runtime py would be scaled from 4 to 5"]
        site.delete("pods", "py-3")
        assert await dry_run(site, 4) == ["Runtime py already has replicas: 4"]

    on_four_pods(scene)


def test_a_partial_dry_run_says_which_size_it_would_reach():
    async def scene(site):
        place(site, "serve", "py-3", mode=FUNCTION)
        lines = await dry_run(site, 0, partial=True)
        assert lines[-1].endswith("from 4 to 1, not to 0, because of functions or workspaces")

    on_four_pods(scene)


def test_it_says_that_it_waits_for_the_deployment_and_may_keep_the_size_during_a_rollout():
    async def scene(site):
        deployment = Deployment(site, rolling=True)
        deployment.observed = False
        command, began = Command(site, 4).seeing(deployment), loop_time()
        asyncio.get_running_loop().call_later(19.9, setattr, deployment, "observed", True)
        await command.start()
        assert (loop_time() - began, command.writes) == (pytest.approx(20), 0)
        assert command.lines == [
            "waiting for the Runtime's Deployment to catch up",
            "Runtime py already has replicas: 4",
        ]

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("meddle", "message"),
    [
        (lambda site: site.change("runtimes", "py", spec={"replicas": 5}), "has set replicas to 5"),
        (lambda site: site.delete("pods", "py-3"), "py-3 has ended meanwhile"),
        (lambda site: annotate(site, "py-3", {UNSCHEDULABLE: None}), "somebody has reopened py-3"),
    ],
)
def test_it_stops_if_somebody_else_interferes(meddle, message):
    async def scene(site):
        stop_the_controllers(site)
        task = Command(site, 3).start()
        await passes(0.5)
        meddle(site)
        with pytest.raises(StoppedError, match=message):
            await task
        assert CLAIM not in site.get("runtimes", "py")["metadata"].get("annotations", {})

    on_four_pods(scene)


def test_a_rollout_that_begins_before_its_first_write_stops_it():
    async def scene(site):
        async def begin(_):
            deployment.rolling = True
            site.change("runtimes", "py", spec={"port": 9000})

        deployment = Deployment(site)
        command = Command(site, 5).seeing(deployment)
        command.before_write(1, begin)
        with pytest.raises(StoppedError, match="a rollout is in progress"):
            await command.start()
        assert site.get("runtimes", "py")["spec"]["replicas"] == 4

    on_four_pods(scene)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("phase", "deleted", "error"),
    [
        ("Running", ["py-0"], "Kubernetes kept py-3 and deleted py-0, which may have become unready"),
        ("Running", ["py-0", "py-3"], None),
        ("Pending", ["py-0"], None),
    ],
    ids=["a ready Pod instead", "a ready Pod as well", "a Pending Pod instead"],
)
def test_it_fails_only_if_kubernetes_has_deleted_a_ready_pod_instead(phase, deleted, error):
    async def scene(site):
        async def delete(_):
            for name in deleted:
                site.delete("pods", name)

        stop_the_controllers(site)
        for name in ("py-0", "py-3"):
            site.change("pods", name, "status", status={"phase": phase})
        command = Command(site, 3)
        command.before_write(LOWERING, delete)
        with pytest.raises(StoppedError, match=error) if error else nullcontext():
            await command.start()
        assert "py-3" in deleted or annotations(site, "py-3") == {}

    on_four_pods(scene)


@pytest.mark.parametrize("obstacle", ["lag", "outage"])
def test_a_pod_that_was_to_be_deleted_stays_drained_until_the_controllers_had_15_seconds(obstacle):
    async def scene(site):
        stop_the_controllers(site)
        left_by_a_crash(site, "removing")
        deployment = Deployment(site)
        command = Command(site, 4).seeing(deployment)
        command.api.outages.tolerated = True
        task = command.start()
        await passes(0.5)
        if obstacle == "lag":
            deployment.observed = False
            await passes(6)
            deployment.observed = True
        else:
            command.outage(2.5)
            await passes(6)
        await passes(13)
        assert UNSCHEDULABLE in annotations(site, "py-0")
        await asyncio.wait_for(task, 4)
        assert annotations(site, "py-0") == {}

    on_four_pods(scene)


@pytest.mark.parametrize("pod", ["py-0", "py-3"], ids=["another Pod", "the same Pod"])
def test_it_takes_over_from_a_crashed_command_and_waits_anew(pod):
    async def scene(site):
        async def lowering(call):
            if b'"replicas"' in (call.body or b""):
                seen.append((loop_time() - began >= 6, annotations(site, "py-0")))

        left_by_a_crash(site, "draining", pod)
        command, began, seen = Command(site, 3, "py-3"), loop_time(), []
        command.transport.faults.append(lowering)
        await command.start()
        assert seen == [(True, {})]

    on_four_pods(scene)


def test_it_does_not_lower_replicas_while_a_pod_of_a_crashed_command_still_has_its_mark():
    async def scene(site):
        async def conflict(call):
            if not call.path.endswith("/py-0"):
                return None
            await passes(0.1)
            return Response(409)

        left_by_a_crash(site, "draining")
        command = Command(site, 3, "py-3")
        command.transport.faults.append(conflict)
        task = command.start()
        await passes(9.5)
        assert site.get("runtimes", "py")["spec"]["replicas"] == 4
        command.transport.faults.remove(conflict)
        await task

    on_four_pods(scene)


def test_it_respects_a_removal_that_began_between_its_list_of_pods_and_its_read_of_the_runtime():
    async def scene(site):
        async def meanwhile(call):
            if call.path.endswith("/runtimes/py"):
                command.transport.faults.remove(meanwhile)
                left_by_a_crash(site, "removing")

        command = Command(site, 4)
        command.transport.faults.append(meanwhile)
        task = command.start()
        await passes(5)
        assert UNSCHEDULABLE in annotations(site, "py-0")
        await task

    on_four_pods(scene)


def test_partial_takes_another_pod_in_place_of_one_to_which_a_run_is_tied():
    async def scene(site):
        for name in site.names("pods"):
            place(site, f"on-{name}", name)
        call_of(site, "call", "on-py-3")
        await Command(site, 3, partial=True).start()
        await passes(1)
        assert site.names("pods") == ["py-0", "py-1", "py-3"]

    on_four_pods(scene, run_seconds=2)


@pytest.mark.parametrize("stage", ["draining", "removing"])
def test_undoing_a_scale_keeps_the_claim_and_the_drained_pod_of_another_command(stage):
    async def scene(site):
        command = Command(site, 3)
        task = command.start()
        await passes(0.5)
        left_by_a_crash(site, stage)
        with pytest.raises(StoppedError, match="another command has taken over"):
            await task
        assert site.get("runtimes", "py")["metadata"]["annotations"][CLAIM] == f"{stage} crashed"
        assert drained(site) == ["py-0"]
        assert any("already lowered" in line for line in command.lines) == (stage == "removing")

    on_four_pods(scene)


def test_it_does_not_lower_replicas_until_every_chosen_pod_has_the_lowest_cost():
    async def scene(site):
        async def conflict(call):
            return (
                Response(409) if call.path.endswith("/py-3") and LOWEST_COST in call.body.decode() else None
            )

        command = Command(site, 2)
        command.transport.faults.append(conflict)
        with pytest.raises(StoppedError, match="timed out"):
            await command.start(timeout=10)
        assert site.get("runtimes", "py")["spec"]["replicas"] == 4
        assert command.lines == ["draining py-3", "draining py-2", "reopened py-2", "reopened py-3"]

    on_four_pods(scene)
