"""`scale --add`, and what both ways to scale up say about missing Pods."""

import asyncio

import pytest

from kruntimes_core.cluster.client.transport import MaybeSentError
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.progress import StoppedError
from kruntimes_core.model.metadata import RETIRED
from tests.cluster.scaling.scene import (
    Command,
    Deployment,
    assert_clean,
    keep_pending,
    on_four_pods,
    under_load,
    with_quota,
)
from tests.fake_cluster.runtimes.scene import passes

NO_NODE = {"conditions": [{"type": "PodScheduled", "status": "False", "message": "no node"}]}


def waiting(reason):
    return {"containerStatuses": [{"name": "runtime", "state": {"waiting": {"reason": reason}}}]}


def size(site):
    return site.get("runtimes", "py")["spec"]["replicas"]


def resize(site, replicas):
    site.change("runtimes", "py", spec={"replicas": replicas})


async def refusal(command, *, dry_run=False):
    with pytest.raises(StoppedError) as stopped:
        await (command.scaler.describe() if dry_run else command.start())
    assert command.writes == 0
    return str(stopped.value)


def test_each_add_is_one_write_even_right_after_another():
    async def scene(site):
        for add, line in ((2, "from 4 to 6"), (1, "from 6 to 7")):
            command = Command(site, add=add).seeing(Deployment(site))
            await command.start()
            assert (command.writes, command.lines[-1]) == (1, f"Runtime py scaled {line}")

    under_load(scene, 7)


@pytest.mark.parametrize(
    ("other", "writes", "line"),
    [
        (3, 2, "scaled from 4 to 6"),
        (5, 2, "scaled from 4 to 6"),
        (6, 1, "scaled from 4 to 6"),
        (9, 1, "has replicas: 9, because something else has raised it meanwhile"),
    ],
)
def test_after_a_conflict_it_keeps_its_goal_and_lowers_nothing(other, writes, line):
    async def scene(site):
        async def meanwhile(_):
            resize(site, other)

        command = Command(site, add=2)
        command.before_write(1, meanwhile)
        await command.start()
        assert (size(site), command.writes, command.lines) == (max(other, 6), writes, [f"Runtime py {line}"])

    on_four_pods(scene)


def lose_the_first_write(command, seconds, *, applied):
    async def fail(call):
        if applied:
            command.transport.serve(call)
        command.outage(seconds)
        raise MaybeSentError("no response")

    command.before_write(1, fail)


@pytest.mark.parametrize("applied", [False, True], ids=["the write is lost", "its response is lost"])
def test_pods_are_added_once_whether_or_not_a_write_without_a_response_was_applied(applied):
    async def scene(site):
        with_quota(site, 4)  # so that its own write makes Pods go missing
        command = Command(site, add=2)
        lose_the_first_write(command, 3, applied=applied)
        await command.start()
        assert (size(site), command.lines[-1]) == (6, "Runtime py scaled from 4 to 6")

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("seconds", "applied", "line"),
    [
        (10, True, "replicas is already raised to 6, so do not add the Pods again"),
        (10, False, "trying again"),
        (100, True, "replicas may already be 6: check that before you add Pods again"),
    ],
)
def test_at_the_timeout_it_says_whether_the_pods_were_added(seconds, applied, line):
    async def scene(site):
        command = Command(site, add=2)
        lose_the_first_write(command, seconds, applied=applied)
        with pytest.raises(StoppedError, match="timed out"):
            await command.start(timeout=5)
        assert command.lines[-1].startswith(line)
        assert size(site) == (6 if applied else 4)

    on_four_pods(scene)


@pytest.mark.heavy
@pytest.mark.parametrize(("write", "then"), [(2, 5), (3, 5), (6, 5), (7, 3)])
def test_after_a_crashed_scale_it_adds_to_the_current_replicas(write, then):
    """The sixth write of the crashed command lowers `replicas` to 2."""

    async def scene(site):
        await Command(site, 2).crash_before_write(write)
        await Command(site, add=1).start()

    under_load(scene, then)


def test_it_stops_a_scale_that_is_still_draining():
    async def scene(site):
        earlier = Command(site, 2).start()
        await passes(1.5)
        await Command(site, add=1).start()
        with pytest.raises(StoppedError, match="another command has taken over"):
            await asyncio.wait_for(earlier, 60)

    under_load(scene, 5)


class LateDeployment(Deployment):
    """It keeps four replicas until `follows_at`."""

    follows_at = float("inf")

    def body(self):
        body = super().body()
        if loop_time() < self.follows_at:
            body["spec"]["replicas"] = 4
        return body


def test_it_succeeds_only_when_the_deployment_has_followed():
    async def scene(site):
        deployment = LateDeployment(site)
        deployment.follows_at = loop_time() + 5
        command = Command(site, add=2).seeing(deployment)
        await command.start()
        assert loop_time() >= deployment.follows_at
        assert command.lines[-1] == "Runtime py scaled from 4 to 6"

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("goal", "timeout", "seconds"),
    [pytest.param({"add": 2}, 600, 90, marks=pytest.mark.heavy), ({"replicas": 6}, 10, 10)],
)
def test_it_fails_with_the_cause_if_the_deployment_does_not_follow(goal, timeout, seconds):
    async def scene(site):
        command, began = Command(site, **goal).seeing(LateDeployment(site)), loop_time()
        with pytest.raises(StoppedError, match=r"replicas: 6, but its Deployment has not followed.* invalid"):
            await command.start(timeout)
        assert loop_time() - began == pytest.approx(seconds, abs=2)
        assert not any("scaled" in line for line in command.lines)

    on_four_pods(scene)


@pytest.mark.parametrize("replicas", [4, 6])
def test_it_fails_with_the_cause_if_the_runtime_has_no_deployment(replicas):
    async def scene(site):
        with pytest.raises(StoppedError, match=f"replicas: {replicas}, but it has no Deployment.* invalid"):
            await Command(site, replicas).seeing().start(timeout=5)

    on_four_pods(scene)


def test_it_waits_for_the_deployment_of_a_new_runtime():
    async def scene(site):
        command = Command(site, 6).seeing()
        task = command.start()
        await passes(3)
        assert not task.done()
        command.transport.faults.clear()
        command.seeing(Deployment(site))
        await task
        assert command.lines[-1] == "Runtime py scaled from 4 to 6"

    on_four_pods(scene)


# Missing Pods


def test_under_a_full_quota_add_refuses_and_raising_replicas_warns():
    async def scene(site):
        with_quota(site, 4)
        resize(site, 8)
        deployment, began = Deployment(site, refused=True), loop_time()
        reason = "Runtime py has 4 of 8 Pods, because its new Pods are refused (no quota)"
        for dry_run in (True, False):
            said = await refusal(Command(site, add=1).seeing(deployment), dry_run=dry_run)
            assert said == f"added nothing, since more replicas would not help: {reason}"
        assert loop_time() == began
        for replicas, warnings in ((9, [f"warning: more replicas may not help: {reason}"]), (9, []), (7, [])):
            command = Command(site, replicas).seeing(deployment)
            await command.start()
            assert (size(site), command.lines[:-1]) == (replicas, warnings)

    on_four_pods(scene)


def test_an_outdated_replica_failure_does_not_stop_add():
    async def scene(site):
        await Command(site, add=1).seeing(Deployment(site, refused=True)).start()
        await passes(2)
        assert_clean(site, 5)

    on_four_pods(scene)


def test_a_retired_pod_is_not_a_replica_but_is_reported_as_using_quota():
    async def scene(site):
        with_quota(site, 4)
        site.change("pods", "py-0", metadata={"labels": {RETIRED: "true"}})
        said = await refusal(Command(site, add=1).seeing(Deployment(site, refused=True)))
        assert "has 3 of 4 Pods" in said
        assert said.endswith("retired Pods use quota until their Runs have ended (py-0)")

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("seen", "reason"),
    [
        ("missing", "its Deployment runtime-py is missing (read the log of the platform"),
        ("lagging", "not yet updated its Deployment runtime-py (if that lasts, read the log of the platform"),
        ("silent", "its Deployment runtime-py gives no reason"),
    ],
)
def test_add_waits_15_seconds_for_pods_that_are_missing_without_a_known_reason(seen, reason):
    async def scene(site):
        with_quota(site, 4)
        resize(site, 5)
        deployment, began = Deployment(site), loop_time()
        deployment.observed = seen != "lagging"
        command = Command(site, add=1).seeing(*([] if seen == "missing" else [deployment]))
        assert reason in await refusal(command)
        assert loop_time() - began == pytest.approx(15)

    on_four_pods(scene)


def test_during_a_rollout_add_refuses_and_says_what_blocks_the_rollout():
    async def scene(site):
        said = await refusal(Command(site, add=1).seeing(Deployment(site, rolling=True, refused=True)))
        assert said.startswith("a rollout is in progress")
        assert said.endswith("because its new Pods are refused (no quota)")

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        (NO_NODE, "cannot be scheduled (no node)"),
        (waiting("ErrImagePull"), "does not start (ErrImagePull)"),
        (waiting("ContainerCreating"), ""),
        ({"phase": "Running", **waiting("CrashLoopBackOff")}, ""),
    ],
)
def test_a_pod_that_is_not_ready_is_missing_only_if_a_problem_keeps_it_pending(status, reason):
    async def scene(site):
        keep_pending(site, ["py-4"])
        resize(site, 5)
        await passes(2)
        site.change("pods", "py-4", "status", status=status)
        command = Command(site, add=1).seeing(Deployment(site))
        if reason:
            assert (await refusal(command)).endswith(f"has 4 of 5 Pods, because its Pod py-4 {reason}")
        else:
            await command.start()
            assert command.lines == [
                "warning: the current size includes Pods that are not ready: py-4",
                "Runtime py scaled from 5 to 6",
            ]

    on_four_pods(scene)
