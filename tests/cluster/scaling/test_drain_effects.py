"""What exit code 0 of `drain` means, and how it waits for the effects of its command."""

import asyncio
from contextlib import nullcontext

import pytest

from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.progress import StoppedError
from tests.cluster.scaling.scene import (
    ALL,
    NAMESPACE,
    Change,
    Command,
    Deployment,
    Drain,
    assert_clean,
    drained,
    on_four_pods,
    place,
    under_load,
)
from tests.fake_cluster.runtimes.scene import passes, phases


async def give_up(site):
    """Leave all Pods drained by a drain whose rollout does not end. Return the Deployment."""
    stuck = Deployment(site, rolling=True)
    with pytest.raises(StoppedError, match="timed out"):
        await Drain(site).seeing(stuck).start(Change(), timeout=10)
    assert drained(site) == ALL
    return stuck


@pytest.mark.heavy
def test_a_revert_reopens_the_pods_of_a_drain_that_has_given_up():
    async def scene(site):
        stuck = await give_up(site)
        await Drain(site).seeing(stuck).start(Change(lambda: setattr(stuck, "rolling", False)))
        assert_clean(site, 4)

    on_four_pods(scene)


def test_the_pods_reopen_at_once_if_the_command_is_not_started():
    async def scene(site):
        change = Change(context_change=lambda: "of a switch")
        began = loop_time()
        with pytest.raises(StoppedError, match="the command was not started, because of a switch"):
            await Drain(site).start(change)
        assert loop_time() - began < 10
        assert not change.started.is_set()
        assert_clean(site, 4)

    on_four_pods(scene)


@pytest.mark.heavy
def test_a_revert_that_is_not_started_leaves_the_pods_of_an_abandoned_drain_drained():
    async def scene(site):
        stuck = await give_up(site)
        with pytest.raises(StoppedError, match="not started"):
            await Drain(site).seeing(stuck).start(Change(context_change=lambda: "of a switch"))
        assert drained(site) == ALL

    on_four_pods(scene)


@pytest.mark.heavy
def test_pods_of_an_abandoned_drain_stay_drained_until_a_drain_sees_the_rollout_end():
    async def scene(site):
        stuck = await give_up(site)
        command = Drain(site, pods=["py-1"])
        with pytest.raises(StoppedError, match="not all Pods could be reopened"):
            await command.start(Change())
        assert command.lines[-2].endswith("): py-1")
        with pytest.raises(StoppedError, match="timed out"):
            await Drain(site).seeing(stuck).start(Change(), timeout=1)
        assert drained(site) == ALL
        await Drain(site).undo()
        assert_clean(site, 4)

    on_four_pods(scene)


OTHER_CHANGES = {
    "a template": (lambda site, _: site.change("runtimes", "py", spec={"port": 9000}), True),
    "a smaller size": (lambda site, _: site.change("runtimes", "py", spec={"replicas": 3}), True),
    "an upgrade of the platform": (lambda _, deployment: deployment.template.update(runtimed="2"), True),
    "a larger size": (lambda site, _: site.change("runtimes", "py", spec={"replicas": 5}), False),
    "a label": (lambda site, _: site.change("runtimes", "py", metadata={"labels": {"a": "b"}}), False),
    "a scale at the same time": (lambda site, _: Command(site, 3).start(), False),
    "a drain at the same time": (
        lambda site, _: Drain(site).start(Change(lambda: site.change("runtimes", "py", spec={"port": 9000}))),
        False,
    ),
}


@pytest.mark.heavy
@pytest.mark.parametrize("name", OTHER_CHANGES)
def test_it_fails_if_a_runtime_that_nobody_drained_loses_pods(name):
    async def scene(site):
        site.runtime("js")
        await passes(2)
        (act, fails), other = OTHER_CHANGES[name], Deployment(site)
        command = Drain(site, runtimes=["js"]).seeing(other)
        with pytest.raises(StoppedError, match=r"^Runtime py also changed") if fails else nullcontext():
            await command.start(Change(lambda: act(site, other)))
        assert "js-0" not in drained(site)

    on_four_pods(scene)


@pytest.mark.heavy
@pytest.mark.parametrize(("namespace", "title"), [(NAMESPACE, "py-2"), (None, f"{NAMESPACE}/py-2")])
def test_it_fails_if_the_command_deletes_another_busy_pod(namespace, title):
    async def scene(site):
        place(site, "build", "py-2")
        with pytest.raises(StoppedError, match=f"1 Run may have ended with a Pod: check build on {title}$"):
            await Drain(site, namespace, pods=["py-1"]).start(Change(lambda: site.delete("pods", "py-2")))

    on_four_pods(scene, run_seconds=100)


def test_a_run_that_succeeds_between_its_last_two_lists_is_not_reported():
    async def scene(site):
        place(site, "build", "py-2")
        command, change = Drain(site, pods=["py-1"]), Change(lambda: site.delete("pods", "py-1"))

        async def end_the_run_and_then_its_pod(_):
            if command.transport.calls[-2][2].path.endswith("/runs"):
                command.transport.faults.clear()
                site.change("runs", "build", "status", status={"phase": "Succeeded"})
                site.delete("pods", "py-2")

        task = command.start(change)
        await change.started.wait()
        command.transport.faults.append(end_the_run_and_then_its_pod)
        await task
        assert [*phases(site)] == ["Succeeded"]

    on_four_pods(scene, run_seconds=100)


@pytest.mark.heavy
@pytest.mark.parametrize("selection", [{"nodes": ["worker-1"]}, {"pods": ["py-1"]}])
def test_a_deletion_that_follows_the_command_late_ends_no_run(selection):
    async def scene(site):
        loop = asyncio.get_running_loop()
        command = Drain(site, **selection)
        await command.start(Change(lambda: loop.call_later(25, site.delete, "pods", "py-1")))
        assert "waiting for the deletion of py-1, up to 30 s" in command.lines
        assert not any("has not deleted" in line for line in command.lines)
        await passes(30)

    under_load(scene, 4)


def test_a_stuck_rollout_does_not_keep_the_pods_of_another_runtime_drained():
    async def scene(site):
        site.runtime("js")
        stuck, other = Deployment(site, rolling=True), Deployment(site, "js")
        change = Change(lambda: setattr(other, "generation", 2))
        task = Drain(site, runtimes=["py", "js"]).seeing(stuck, other).start(change)
        await change.started.wait()
        await passes(5)
        assert (drained(site), task.done()) == (ALL, False)
        stuck.rolling = False
        await task

    on_four_pods(scene)


UNSCHEDULABLE = {"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes"}]}
BAD_IMAGE = {"containerStatuses": [{"name": "runtime", "state": {"waiting": {"reason": "ErrImagePull"}}}]}


def add_stuck_pod(site, runtime, status):
    site.transport.lag_seconds["pods"] = 1000  # the simulated kubelet would start the Pod
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "new", "uid": "new"}
    labels = {"runtime": runtime, "app": f"kruntimes-{runtime}"}
    node = {} if status is UNSCHEDULABLE else {"nodeName": "worker-0"}
    metadata = {"name": "new", "labels": labels, "ownerReferences": [owner], "annotations": {"a": "b"}}
    site.create("pods", {"metadata": metadata, "spec": {"containers": [{"name": "c", "image": "i"}], **node}})
    site.change("pods", "new", "status", status=status)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("status", "cause"),
    [
        (None, "its new Pods are refused (no quota)"),
        (UNSCHEDULABLE, "its Pod new cannot be scheduled (0/3 nodes)"),
        (BAD_IMAGE, "its Pod new does not start (ErrImagePull)"),
    ],
)
def test_it_says_why_a_rollout_is_stuck(status, cause):
    async def scene(site):
        if status:
            add_stuck_pod(site, "py", status)
        command = Drain(site).seeing(Deployment(site, rolling=True, refused=not status))
        with pytest.raises(StoppedError) as stopped:
            await command.start(Change(), timeout=10)
        assert f"waiting for the rollout of Runtime py, which is stuck because {cause}" in command.lines
        assert cause in str(stopped.value)

    on_four_pods(scene)


@pytest.mark.parametrize("status", [UNSCHEDULABLE, BAD_IMAGE], ids=["no node", "a bad image"])
def test_scale_and_drain_refuse_to_free_a_node_that_another_rollout_waits_for(status):
    async def scene(site):
        site.runtime("js")
        await passes(2)
        add_stuck_pod(site, "js", status)
        rolling = Deployment(site, "js", rolling=True)
        for describe in (
            Command(site, 3).seeing(rolling).scaler.describe,
            lambda: Drain(site, pods=["py-1"]).seeing(rolling).drainer.describe(with_change=True),
        ):
            stops = status is UNSCHEDULABLE
            with pytest.raises(StoppedError, match="could free a node") if stops else nullcontext():
                await describe()

    on_four_pods(scene)
