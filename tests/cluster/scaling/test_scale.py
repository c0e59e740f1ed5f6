"""`scale` on the embedded API server, with the simulated Runtimes of `dev`, in virtual time."""

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any

import pytest

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Call, MaybeSentError
from kruntimes_core.cluster.scaling.progress import StoppedError
from kruntimes_core.cluster.scaling.state import LOWEST_COST, SCALE_MARK
from kruntimes_core.dev import workload
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import DELETION_COST, UNSCHEDULABLE
from tests.cluster.scaling.scene import (
    FUNCTION,
    LAG_SECONDS,
    Command,
    Deployment,
    annotate,
    annotations,
    assert_clean,
    call_of,
    keep_pending,
    on_four_pods,
    place,
    stranger,
    under_load,
    with_quota,
)
from tests.fake_cluster.runtimes.scene import RuntimeCluster, passes, phases

WRITES = 7
"""From four Pods to two: the claim, two drains, two costs, `replicas`, and the end of the claim."""


def test_lowering_replicas_without_scale_ends_runs() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.change("runtimes", "py", spec={"replicas": 2})

    with pytest.raises(AssertionError, match="Succeeded"):
        under_load(scene, 2)


def test_it_scales_down_and_up_and_every_run_succeeds() -> None:
    async def scene(site: RuntimeCluster) -> None:
        for replicas, writes in ((2, WRITES), (2, 0), (5, 1)):
            command = Command(site, replicas)
            await command.start()
            assert command.writes == writes

    under_load(scene, 5)


@pytest.mark.heavy
@pytest.mark.parametrize("then", [2, 3, 4])
@pytest.mark.parametrize("write", range(1, WRITES + 1))
def test_after_a_crash_at_any_write_the_next_scale_reaches_its_size(write: int, then: int) -> None:
    async def scene(site: RuntimeCluster) -> None:
        await Command(site, 2).crash_before_write(write)
        await Command(site, then).start()

    under_load(scene, then)


@pytest.mark.heavy
@pytest.mark.parametrize("write", range(1, WRITES + 1))
def test_ctrl_c_during_any_write_undoes_all_unless_replicas_is_lowered(write: int) -> None:
    async def scene(site: RuntimeCluster) -> None:
        async def interrupt(_: Call) -> None:
            task.cancel()
            await passes(0.5)

        command = Command(site, 2)
        command.before_write(write, interrupt)
        task = command.start()
        with pytest.raises(asyncio.CancelledError):
            await task
        if write == WRITES - 1:
            assert command.lines[-1].startswith("replicas is already lowered")
            await Command(site, 2).start()

    under_load(scene, 4 if write < WRITES - 1 else 2)


def test_a_delayed_write_of_replicas_gets_a_conflict_after_scale_was_undone() -> None:
    async def scene(site: RuntimeCluster) -> None:
        delayed: list[Call] = []

        async def delay(call: Call) -> None:
            delayed.append(call)
            task.cancel()
            raise MaybeSentError("no response")

        command = Command(site, 2)
        command.before_write(WRITES - 1, delay)
        task = command.start()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert b'"replicas": 2' in (delayed[0].body or b"")
        assert command.transport.serve(delayed[0]).status == 409

    under_load(scene, 4)


def test_a_late_reopening_cannot_open_a_pod_that_a_later_command_removes() -> None:
    async def scene(site: RuntimeCluster) -> None:
        async def meanwhile(call: Call) -> None:
            assert b'unschedulable": null' in (call.body or b"")
            later.start()
            while later.writes < 4:
                await passes(0.1)

        first, later = Command(site, 3, "py-1"), Command(site, 3, "py-1")
        first.before_write(4, meanwhile)
        with pytest.raises(StoppedError, match="timed out"):
            await first.start(timeout=2)
        assert annotations(site, "py-1")[UNSCHEDULABLE] == "true"
        await passes(LAG_SECONDS + 1)

    under_load(scene, 3)


@pytest.mark.heavy
@pytest.mark.parametrize("other", [(3, "py-0"), (4,)], ids=["down", "back"])
@pytest.mark.parametrize("pause", [0.1, 30], ids=["overlapping", "overtaken"])
@pytest.mark.parametrize("write", range(2, WRITES + 1))
def test_a_second_command_during_any_write_wins(write: int, pause: float, other: tuple[Any, ...]) -> None:
    async def scene(site: RuntimeCluster) -> None:
        later: list[asyncio.Task[None]] = []

        async def meanwhile(_: Call) -> None:
            later.append(Command(site, *(other if write < WRITES else other[:1])).start())
            await asyncio.wait(later, timeout=pause - 0.05)

        first = Command(site, 2)
        first.before_write(write, meanwhile)
        if write < WRITES:
            with pytest.raises(StoppedError, match="another command has taken over"):
                await first.start()
        else:
            await first.start()
        await later[0]

    under_load(scene, other[0])


def test_it_takes_the_emptiest_pod_and_says_what_it_waits_for() -> None:
    async def scene(site: RuntimeCluster) -> None:
        for number, pod in enumerate((0, 0, 1, 2, 2, 3, 3)):
            place(site, f"run-{number}", f"py-{pod}")
        trial, command = Command(site, 3), Command(site, 3)
        await trial.scaler.describe()
        assert trial.writes == 0
        assert trial.lines == [
            "would drain py-1 and wait for the Run run-2 on py-1",
            "Runtime py would be scaled from 4 to 3",
        ]
        task = command.start()
        await passes(9)
        assert annotations(site, "py-1").keys() == {UNSCHEDULABLE, SCALE_MARK}
        await task
        assert command.lines == [
            "draining py-1",
            "waiting for the Run run-2 on py-1",
            "waiting for Kubernetes to delete py-1",
            "Runtime py scaled from 4 to 3",
        ]
        await passes(1)
        assert site.names("pods") == ["py-0", "py-2", "py-3"]

    on_four_pods(scene)


@pytest.mark.parametrize("seconds", [2.5, 5.5], ids=["before the cost", "after the cost"])
def test_after_a_late_bind_scale_removes_the_deletion_cost_and_waits_for_the_run(seconds: float) -> None:
    async def scene(site: RuntimeCluster) -> None:
        task = Command(site, 3, "py-1").start()
        await passes(seconds)
        assert (DELETION_COST in annotations(site, "py-1")) == (seconds > 4)
        place(site, "late", "py-1")
        await passes(2)
        assert DELETION_COST not in annotations(site, "py-1")
        await task
        assert site.status("late")["phase"] == "Succeeded"

    on_four_pods(scene)


@pytest.mark.parametrize("timeout", [2.5, 5.5], ids=["before the cost", "after the cost"])
def test_the_timeout_restores_what_an_operator_had_set(timeout: float) -> None:
    async def scene(site: RuntimeCluster) -> None:
        annotate(site, "py-0", {UNSCHEDULABLE: "true"})
        annotate(site, "py-3", {DELETION_COST: "7"})
        await Command(site, 2).crash_before_write(WRITES - 1)
        command = Command(site, 2)
        with pytest.raises(StoppedError, match=f"timed out after {timeout} s of waiting for py-"):
            await command.start(timeout)
        assert command.lines[-2:] == ["py-0 stays drained, as it was before", "reopened py-3"]
        assert annotations(site, "py-0") == {UNSCHEDULABLE: "true"}
        assert annotations(site, "py-3") == {DELETION_COST: "7"}

    on_four_pods(scene)


def roll(site: RuntimeCluster) -> None:
    site.change("pods", "py-0", metadata={"labels": {"pod-template-hash": "new"}})


def turn_unready(site: RuntimeCluster) -> None:
    place(site, "busy", "py-0")
    site.change("pods", "py-0", "status", status={"conditions": [{"type": "Ready", "status": "False"}]})


@pytest.mark.parametrize(
    ("trouble", "message"),
    [
        (roll, "a rollout is in progress"),
        (turn_unready, "py-0 is not ready"),
        (lambda site: annotate(site, "py-0", {DELETION_COST: LOWEST_COST}), "py-0 has the lowest"),
        (lambda site: site.delete("pods", "py-0"), "replicas is 4, but the number of Pods is 3"),
    ],
)
@pytest.mark.parametrize("seconds", [0, 6.9], ids=["at the start", "just before the lowering"])
def test_it_stops_where_kubernetes_could_delete_another_pod(
    seconds: float, trouble: Callable[[RuntimeCluster], None], message: str
) -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.transport.lag_seconds["pods"] = 100  # so that nothing repairs the trouble
        command = Command(site, 3)
        task = command.start()
        if seconds:
            await passes(seconds)
        trouble(site)
        with pytest.raises(StoppedError, match=message):
            await task
        assert command.writes == (5 if seconds else 0)
        assert (site.get("runtimes", "py")["spec"]["replicas"], annotations(site, "py-3")) == (4, {})

    on_four_pods(scene)


def test_an_idle_pod_that_is_not_ready_goes_first() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.change("pods", "py-1", "status", status={"phase": "Pending"})
        command = Command(site, 3)
        await command.scaler.describe()
        assert command.lines[0] == "would drain py-1"

    on_four_pods(scene)


def test_it_stops_if_runs_keep_arriving_even_if_each_has_ended_by_the_next_list() -> None:
    async def scene(site: RuntimeCluster) -> None:
        task = Command(site, 3).start()
        for number in range(6):
            await passes(0.2)
            place(site, f"run-{number}", "py-3")
            await passes(1.8)
        with pytest.raises(StoppedError, match="Runs keep arriving on the drained Pod py-3"):
            await task
        assert_clean(site, 4)

    on_four_pods(scene, run_seconds=0.1)


def test_a_pod_with_a_function_or_a_workspace_goes_only_if_it_is_named() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.create("persistentworkspaces", workload.workspace("data", "py"))
        place(site, "serve", "py-3", mode=FUNCTION)
        await passes(1)
        with pytest.raises(StoppedError, match="because py-0 has the workspace data"):
            await Command(site, 1).start()
        await Command(site, 2).start()
        await passes(1)
        assert site.names("pods") == ["py-0", "py-3"]
        await Command(site, 1, "py-0").start()
        await passes(1)
        assert site.names("pods") == ["py-3"]

    on_four_pods(scene)


def test_pods_that_kubernetes_keeps_are_reopened() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.transport.stream_of("runtimes").silence()
        command = Command(site, 3)
        task = command.start()
        await passes(30)
        assert DELETION_COST in annotations(site, "py-3")
        site.change("runtimes", "py", spec={"replicas": 4})
        with pytest.raises(StoppedError, match="Kubernetes kept py-3"):
            await task
        assert_clean(site, 4)

    on_four_pods(scene)


@pytest.mark.parametrize(
    ("method", "plural", "message"),
    [
        ("PATCH", "pods", "cannot patch pods in default: forbidden"),
        ("PATCH", "runtimes", "cannot patch runtimes.kruntimes.io in default: forbidden"),
        ("GET", "runs", "cannot list runs.kruntimes.io in default: forbidden"),
        (
            "GET",
            "persistentworkspaces",
            "cannot list persistentworkspaces.kruntimes.io in default: forbidden",
        ),
    ],
)
def test_a_missing_permission_is_reported_and_leaves_no_annotation(
    method: str, plural: str, message: str
) -> None:
    async def scene(site: RuntimeCluster) -> None:
        command = Command(site, 3).forbidding(method, plural)
        with pytest.raises(ApiFailure, match=message):
            await command.start()
        assert_clean(site, 4)

    on_four_pods(scene)


def test_bad_input_does_not_disturb_a_command_that_is_running() -> None:
    async def scene(site: RuntimeCluster) -> None:
        task = Command(site, 3, "py-1").start()
        await passes(1)
        for command, message in (
            (Command(site, 3, runtime="js"), "there is no Runtime js in the namespace default"),
            (Command(site, 3, "py-9"), "the Runtime has no Pod py-9"),
            (
                Command(site, 3, "py-0", "py-1"),
                "--pod names 2 Pods to remove, but going from 4 to 3 replicas removes 1",
            ),
        ):
            with pytest.raises(InputError, match=message):
                await command.start()
        await task
        await Command(site, 3, "py-1").start()

    on_four_pods(scene)


# Outages


@pytest.mark.heavy
@pytest.mark.parametrize("applied", [False, True], ids=["the write is lost", "its response is lost"])
@pytest.mark.parametrize("write", range(1, WRITES + 1))
def test_it_reaches_its_size_after_an_outage_at_any_write(write, applied):
    async def scene(site):
        async def fail(call):
            if applied:
                command.transport.serve(call)
            command.outage(3)
            raise MaybeSentError("no response")

        command = Command(site, 2)
        command.before_write(write, fail)
        await command.start()
        assert command.lines[-1] == "Runtime py scaled from 4 to 2"

    under_load(scene, 2)


def test_after_an_outage_the_controllers_get_time_to_reconnect():
    async def scene(site):
        command = Command(site, 3)
        task = command.start()
        await passes(5.5)
        command.outage(10)
        await passes(10 + 20)
        assert site.get("runtimes", "py")["spec"]["replicas"] == 4
        await task
        await passes(1)
        assert_clean(site, 3)

    on_four_pods(scene)


def test_the_refusals_of_a_server_that_is_starting_are_part_of_the_outage():
    async def scene(site):
        command = Command(site, 3)
        task = command.start()
        await passes(2.5)
        command.outage(5, status=403)
        command.outage(3)
        await task
        await passes(1)
        assert_clean(site, 3)

    on_four_pods(scene)


@pytest.mark.parametrize("seconds", [5, 100], ids=["a restart", "a withdrawn permission"])
def test_a_brief_403_is_waited_out_and_a_lasting_one_is_an_error(seconds):
    async def scene(site):
        command = Command(site, 3)
        task = command.start()
        await passes(2.5)
        command.outage(seconds, status=403)
        with pytest.raises(ApiFailure, match="forbidden") if seconds > 10 else nullcontext():
            await asyncio.wait_for(task, 60)
        assert site.get("runtimes", "py")["spec"]["replicas"] == (4 if seconds > 10 else 3)

    on_four_pods(scene)


def test_before_the_first_write_an_outage_is_an_error():
    async def scene(site):
        command = Command(site, 3)
        command.outage(1)
        with pytest.raises(ApiFailure, match="connection refused"):
            await command.start()

    on_four_pods(scene)


@pytest.mark.heavy
@pytest.mark.parametrize("seconds", [60, 1000])
def test_ctrl_c_during_an_outage_reopens_the_pod_or_names_it(seconds):
    async def scene(site):
        command = Command(site, 3)
        task = command.start()
        await passes(1.5)
        command.outage(seconds)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert (UNSCHEDULABLE in annotations(site, "py-3")) == (seconds > 600)
        assert command.lines[-1].startswith("py-3 may stay drained" if seconds > 600 else "reopened py-3")

    on_four_pods(scene)


# Deployments, quotas and strangers


@pytest.mark.parametrize("replicas", [3, 5])
def test_it_refuses_a_rollout_that_only_the_deployment_shows(replicas):
    async def scene(site):
        command = Command(site, replicas).seeing(Deployment(site, rolling=True))
        with pytest.raises(StoppedError, match="a rollout is in progress"):
            await command.start()
        assert command.writes == 0

    on_four_pods(scene)


@pytest.mark.parametrize("refused", [False, True])
def test_it_frees_no_quota_for_which_the_rollout_of_another_runtime_waits(refused):
    async def scene(site):
        site.runtime("js")
        command = Command(site, 3).seeing(
            Deployment(site), Deployment(site, "js", rolling=True, refused=refused)
        )
        with pytest.raises(StoppedError, match="rollout of Runtime js") if refused else nullcontext():
            await command.start()
        assert site.get("runtimes", "py")["spec"]["replicas"] == (4 if refused else 3)

    on_four_pods(scene)


@pytest.mark.parametrize("seconds", [5, 100])
def test_it_waits_a_while_for_a_deployment_that_kubernetes_has_not_seen(seconds):
    async def scene(site):
        deployment = Deployment(site)
        deployment.observed = False
        command = Command(site, 3).seeing(deployment)
        task = command.start()
        await passes(seconds)
        assert command.writes == 0
        deployment.observed = True
        with pytest.raises(StoppedError, match="the Deployment lags") if seconds > 15 else nullcontext():
            await task

    on_four_pods(scene)


def test_it_stops_at_a_change_of_the_runtime_that_the_deployment_does_not_show_yet():
    async def scene(site):
        task = Command(site, 3).seeing(Deployment(site)).start()
        await passes(6.5)
        site.change("runtimes", "py", spec={"port": 9000})
        with pytest.raises(StoppedError, match="something else has changed the Runtime"):
            await task
        assert_clean(site, 4)

    on_four_pods(scene)


@pytest.mark.parametrize("goal", [{"replicas": 2}, {"replicas": 6}, {"add": 1}])
def test_without_the_permission_to_list_deployments_it_changes_nothing(goal):
    async def scene(site):
        command = Command(site, **goal).forbidding("GET", "deployments")
        for call in (command.scaler.describe, command.start):
            with pytest.raises(ApiFailure, match=r"cannot list deployments\.apps in default: forbidden"):
                await call()
        assert command.writes == 0

    on_four_pods(scene)


@pytest.mark.parametrize(("replicas", "left"), [(6, 4), (4, 4), (3, 3)])
def test_it_lowers_replicas_after_a_quota_blocked_the_growth(replicas, left):
    async def scene(site):
        with_quota(site, 4)
        for number in range(3):
            place(site, f"run-{number}", f"py-{number}")
        await Command(site, 8).start()
        await Command(site, replicas).seeing(Deployment(site, refused=True)).start()
        assert site.get("runtimes", "py")["spec"]["replicas"] == replicas
        await passes(20)
        assert site.names("pods") == [f"py-{number}" for number in range(left)]

    on_four_pods(scene, run_seconds=100)


def test_it_removes_pending_pods_although_others_stay_pending():
    async def scene(site):
        keep_pending(site, [f"py-{number}" for number in range(4, 8)])
        place(site, "long", "py-3")
        await Command(site, 8).start()
        await passes(2)
        command = Command(site, 6)
        await command.start()
        assert command.lines[:2] == ["draining py-7", "draining py-6"]
        assert site.status("long")["phase"] == "Running"

    on_four_pods(scene, run_seconds=100)


def test_it_chooses_again_when_its_pending_pod_starts_before_another():
    async def scene(site):
        keep_pending(site, pending := ["py-4", "py-5"])
        await Command(site, 6).start()
        await passes(2)
        command = Command(site, 5)
        task = command.start()
        await passes(1.5)
        pending.remove("py-5")
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        site.change("pods", "py-5", "status", status=ready)
        await task
        assert command.lines[:3] == ["draining py-5", "draining py-4", "reopened py-5"]
        await passes(1)
        assert_clean(site, 5)

    on_four_pods(scene)


def test_it_ignores_the_pod_of_another_application():
    async def scene(site):
        stranger(site)
        await Command(site, 3).start()
        await passes(1)
        assert site.names("pods") == ["py-0", "py-1", "py-2", "web"]

    on_four_pods(scene)


def test_it_stops_if_a_waiting_run_is_tied_to_the_drained_pod():
    async def scene(site):
        place(site, "sandbox", "py-1")
        task = Command(site, 3, "py-1").start()
        await passes(2)
        call_of(site, "call", "sandbox")
        with pytest.raises(StoppedError, match="the Run call can start only on py-1, and the Run sandbox"):
            await task
        assert_clean(site, 4)

    on_four_pods(scene)


# --partial


def test_partial_removes_the_idle_pods_at_the_timeout():
    async def scene(site):
        place(site, "long", "py-0")
        place(site, "longer", "py-1")
        command = Command(site, 1, partial=True)
        await command.start(timeout=30)
        assert (
            command.lines[-1] == "Runtime py scaled from 4 to 2, not to 1, because of the Run longer on py-1"
        )
        await passes(1)
        assert site.names("pods") == ["py-0", "py-1"]
        assert_clean(site, 2)

        with pytest.raises(StoppedError, match="no Pod has become idle, because of the Run longer on py-1"):
            await Command(site, 1, partial=True).start(timeout=30)
        assert_clean(site, 2)
        assert set(phases(site)) == {"Running"}

    on_four_pods(scene, run_seconds=1000)


def test_partial_reaches_the_size_if_the_runs_end_in_time():
    async def scene(site):
        await Command(site, 1, partial=True).start(timeout=30)

    under_load(scene, 1)


def test_partial_keeps_the_pods_of_functions_and_of_tied_runs():
    async def scene(site):
        place(site, "serve", "py-3", mode=FUNCTION)
        place(site, "sandbox", "py-1")
        call_of(site, "call", "sandbox")
        await Command(site, 1, partial=True).start()
        await passes(1)
        assert site.names("pods") == ["py-1", "py-3"]

    on_four_pods(scene, run_seconds=1000)


@pytest.mark.heavy
def test_a_controller_that_is_two_minutes_late_ends_no_run():
    async def scene(site):
        site.transport.lag_seconds["runtimes"] = 120
        await Command(site, 3).start()

    under_load(scene, 3)
