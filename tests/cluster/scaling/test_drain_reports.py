"""What `drain` tells its user, and what it checks after the Pods have become empty."""

import asyncio
from contextlib import nullcontext

import pytest

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.scaling.progress import StoppedError
from kruntimes_core.cluster.scaling.state import SCALE_MARK
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import UNSCHEDULABLE
from tests.cluster.scaling.scene import (
    ALL,
    FUNCTION,
    Change,
    Deployment,
    Drain,
    annotate,
    drained,
    on_four_pods,
    place,
)
from tests.fake_cluster.runtimes.scene import passes


async def dry_run(command, *, with_change=False):
    await command.drainer.describe(with_change=with_change)
    return command.lines


def test_a_dry_run_names_the_runs_and_makes_the_same_checks():
    async def scene(site):
        place(site, "build", "py-0")
        place(site, "serve", "py-1", mode=FUNCTION)
        assert await dry_run(Drain(site, nodes=["worker-0"])) == [
            "would drain py-0 and wait for the Run build on py-0",
            "would drain py-3",
        ]
        assert await dry_run(Drain(site, nodes=["empty"])) == ["would drain no Pod"]
        with pytest.raises(StoppedError, match="py-1 has the function serve"):
            await dry_run(Drain(site))
        with pytest.raises(InputError, match="no Runtime Pod py-9"):
            await dry_run(Drain(site, pods=["py-9"]))
        with pytest.raises(InputError, match=r"no Runtime kubectl .* put -- before it"):
            await dry_run(Drain(site, runtimes=["kubectl", "apply"]))
        with pytest.raises(InputError, match="did you mean py"):
            await dry_run(Drain(site, runtimes=["pyy"]))
        with pytest.raises(StoppedError, match="could free a quota"):
            await dry_run(Drain(site, pods=["py-0"]).seeing(Deployment(site, rolling=True, refused=True)))

    on_four_pods(scene)


@pytest.mark.heavy
def test_problems_of_pods_that_are_not_selected_do_not_stop_drain():
    async def scene(site):
        site.runtime("js")
        await passes(1)
        annotate(site, "js-0", {SCALE_MARK: '{"id": "other"}'})
        site.change("pods", "py-3", metadata={"ownerReferences": None})
        assert await dry_run(Drain(site).forbidding("GET", "deployments")) == [
            f"would drain {name}" for name in ALL[:3]
        ]
        blocked = Deployment(site, rolling=True, refused=True)
        assert (await dry_run(Drain(site, nodes=["empty"]).seeing(blocked)))[-1] == "would drain no Pod"

    on_four_pods(scene)


@pytest.mark.heavy
def test_it_says_how_to_reopen_and_undo_says_what_it_did():
    async def scene(site):
        annotate(site, "py-0", {UNSCHEDULABLE: "true"})
        command = Drain(site, pods=["py-0", "py-1"])
        await command.start()
        assert command.lines == [
            "new Runs go to other Pods, or wait in the queue if none can take them",
            "draining py-0",
            "draining py-1",
            "drained and empty: py-0, py-1",
            "to reopen them, run: UNDO",
        ]
        second = Drain(site, pods=["py-1"])
        await second.start(Change())
        assert second.lines[-2:] == [
            "the command has not deleted py-1 within 30 s",
            "py-1 stays drained by another kruntimes drain, whose --undo reopens it",
        ]
        with pytest.raises(StoppedError, match="not all Pods could be reopened"):
            await Drain(site).forbidding("PATCH", "pods").undo()

        undoing = Drain(site, pods=["py-0", "py-1", "gone"])
        for dry in (True, False, False):
            await undoing.undo(dry_run=dry)
        assert undoing.lines == [
            "would undo the drain of py-0, py-1",
            "py-0 stays drained, because somebody else has drained it too",
            "reopened py-1",
            "none of these Pods is drained by kruntimes drain",
        ]

    on_four_pods(scene)


@pytest.mark.parametrize("with_change", [False, True])
def test_on_a_node_without_pods_it_reports_no_drain(with_change):
    async def scene(site):
        command = Drain(site, nodes=["empty"])
        await command.start(Change() if with_change else None)
        assert command.lines == []

    on_four_pods(scene)


def test_a_rollout_that_is_refused_while_it_waits_stops_it_before_the_command():
    async def scene(site):
        deployment, change = Deployment(site, refused=True), Change()
        task = Drain(site, pods=["py-1"]).seeing(deployment).start(change)
        await passes(1)
        deployment.rolling = True
        with pytest.raises(StoppedError, match="could free a quota"):
            await task
        assert (change.started.is_set(), drained(site)) == (False, [])

    on_four_pods(scene)


def test_a_pod_that_an_operator_has_drained_gets_its_mark_before_the_command_runs():
    async def scene(site):
        async def conflict(call):
            return Response(409) if call.method == "PATCH" else None

        annotate(site, "py-1", {UNSCHEDULABLE: "true"})
        command, change = Drain(site, pods=["py-1"]), Change()
        command.transport.faults.append(conflict)
        with pytest.raises(StoppedError, match="timed out"):
            await command.start(change, timeout=6)
        assert (change.started.is_set(), command.lines.count("draining py-1")) == (False, 1)

    on_four_pods(scene)


def test_it_stops_if_it_cannot_drain_a_new_pod_during_the_rollout():
    async def scene(site):
        def act():
            command.forbidding("PATCH", "pods")
            site.change("runtimes", "py", spec={"replicas": 5})

        command = Drain(site)
        with pytest.raises(ApiFailure, match="cannot patch pods"):
            await command.start(Change(act))
        assert drained(site) == ALL

    on_four_pods(scene)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("pod", "phase", "deleted", "lost"),
    [
        ("py-1", "Failed", True, True),
        ("py-1", "Succeeded", True, False),
        ("py-1", "Failed", False, False),
        ("py-2", "Failed", True, False),
    ],
    ids=["lost", "it has succeeded", "its Pod stays", "its Pod was not selected"],
)
def test_it_reports_only_a_new_run_that_may_have_ended_with_a_selected_pod(pod, phase, deleted, lost):
    async def scene(site):
        def ended(name, pod, phase):
            site.run(name)
            site.change("runs", name, "status", status={"phase": phase, "assignedPod": pod})

        def act():
            ended("late", pod, phase)
            if deleted:
                site.delete("pods", pod)

        ended("earlier", "py-1", "Failed")
        with pytest.raises(StoppedError, match=r"check late on py-1$") if lost else nullcontext():
            await Drain(site, pods=["py-1"]).start(Change(act))

    on_four_pods(scene)


@pytest.mark.heavy
def test_it_advises_to_wait_for_a_sync_only_if_no_runtime_has_changed():
    async def scene(site):
        site.runtime("js")
        deployment = Deployment(site)
        command = Drain(site, None, all_runtimes=True).seeing(deployment)
        await command.start(Change(lambda: setattr(deployment, "generation", 2)))
        (nothing,) = (line for line in command.lines if " within " in line)
        assert nothing == "nothing changed in Runtime default/js within 30 s"

        command = Drain(site, runtimes=["js"])
        await command.start(Change())
        assert command.lines[-3] == "waiting for a change of Runtime js, up to 30 s"
        assert command.lines[-2].endswith("must wait for its effect")

    on_four_pods(scene)


def test_after_ctrl_c_it_still_says_how_the_command_and_the_rollout_went():
    async def scene(site):
        command = Drain(site).seeing(Deployment(site, rolling=True))
        change = Change(seconds=2, failure="was ended")
        task = command.start(change, timeout=6)
        await change.started.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert command.lines[-6].startswith("interrupted: the Pods reopen when")
        assert command.lines[-5] == "the command was ended"
        assert command.lines[-3].endswith("or revert the change under another kruntimes drain")

    on_four_pods(scene)


def test_a_pod_counts_as_reopened_only_when_its_write_has_succeeded():
    async def scene(site):
        async def refuse(call):
            status = statuses.pop(0) if call.method == "PATCH" else None
            return status and Response(status)

        command, statuses = Drain(site, pods=["py-0", "py-1"]), [409, None, 403]
        with pytest.raises(StoppedError, match="not all Pods could be reopened"):
            await command.start(Change(lambda: command.transport.faults.append(refuse)))
        assert [line for line in command.lines if line.startswith("reopened")] == ["reopened py-1"]
        assert command.lines[-2].endswith("): py-0")

    on_four_pods(scene)
