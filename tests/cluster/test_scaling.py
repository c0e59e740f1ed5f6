"""`scale` on the embedded API server, with the simulated Runtimes of `dev`, in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
from virtual.transport import FaultyTransport

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Call, MaybeSentError, NotSentError, Response
from kruntimes_core.cluster.scaling.choice import StoppedError
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.cluster.scaling.scaler import Scaler
from kruntimes_core.cluster.scaling.state import CLAIM, DELETION_COST, LOWEST_COST, MARK
from kruntimes_core.lab.dev import workload
from kruntimes_core.lab.runtimes.behaviour import Behaviour
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import UNSCHEDULABLE
from tests.lab.runtimes.scene import NAMESPACE, RuntimeCluster, passes, phases, play

WRITES = 7
"""From four Pods to two: the claim, two drains, two costs, `replicas`, and the end of the claim."""
LAG_SECONDS = 2.5


class Command:
    """One call of `scale`, with a connection of its own."""

    def __init__(self, site: RuntimeCluster, replicas: int, *pods: str, runtime: str = "py") -> None:
        self.lines: list[str] = []
        self.transport = FaultyTransport(site.api)
        api = RuntimeApi(self.transport, site.clock, NAMESPACE, runtime)
        self.scaler = Scaler(api, replicas, pods, self.lines.append)

    @property
    def writes(self) -> int:
        return sum(call.method != "GET" for _, _, call in self.transport.calls)

    def start(self, timeout: float = 600) -> asyncio.Task[None]:
        return asyncio.create_task(self.scaler.scale(timeout))

    def before_write(self, number: int, act: Callable[[Call], Coroutine[Any, Any, None]]) -> None:
        async def fault(call: Call) -> None:
            if call.method != "GET" and self.writes == number:
                await act(call)

        self.transport.faults.append(fault)

    async def crash_before_write(self, number: int) -> None:
        """To the cluster, a command whose requests no longer arrive has crashed."""

        async def fault(_: Call) -> None:
            if self.writes >= number:
                raise NotSentError("crashed")

        self.transport.faults.append(fault)
        with pytest.raises(ApiFailure, match="crashed"):
            await self.start()


def annotations(site: RuntimeCluster, pod: str) -> dict[str, str]:
    found = site.get("pods", pod)["metadata"]["annotations"]
    return {key: found[key] for key in (UNSCHEDULABLE, DELETION_COST, MARK) if key in found}


def annotate(site: RuntimeCluster, pod: str, changes: dict[str, str | None]) -> None:
    site.change("pods", pod, metadata={"annotations": changes})


def place(site: RuntimeCluster, run: str, pod: str, **spec: Any) -> None:
    site.run(run, **spec)
    site.bind(run, pod)


def assert_clean(site: RuntimeCluster, *sizes: int) -> None:
    """The Runtime has one of these sizes, and no trace of a command."""
    runtime, pods = site.get("runtimes", "py"), site.names("pods")
    assert len(pods) == runtime["spec"]["replicas"]
    assert len(pods) in sizes
    assert CLAIM not in runtime["metadata"].get("annotations", {})
    assert [annotations(site, pod) for pod in pods] == [{}] * len(pods)


def on_four_pods(
    scene: Callable[[RuntimeCluster], Coroutine[Any, Any, None]], run_seconds: float = 10
) -> None:
    async def whole(site: RuntimeCluster) -> None:
        site.runtime("py", 4)
        await passes(2)
        await scene(site)

    play(whole, Behaviour(run=(run_seconds, run_seconds)))


def under_load(scene: Callable[[RuntimeCluster], Coroutine[Any, Any, Any]], *sizes: int) -> None:
    """Every open Pod always has a Run, and the controller lags. So a wrong deletion always ends a Run."""

    async def feed(site: RuntimeCluster) -> None:
        for number in range(1000):
            for name in site.names("pods"):
                pod = site.get("pods", name)
                started = pod["status"].get("phase") == "Running"
                closed = "deletionTimestamp" in pod["metadata"] or UNSCHEDULABLE in annotations(site, name)
                if started and not closed:
                    place(site, f"run-{number}-{name}", name)
            await passes(2)

    async def loaded(site: RuntimeCluster) -> None:
        site.transport.lag_seconds["runtimes"] = LAG_SECONDS
        feeding = asyncio.create_task(feed(site))
        await passes(0.3)
        await scene(site)
        await passes(LAG_SECONDS + 2)
        assert not feeding.done()
        feeding.cancel()
        await passes(5)
        assert set(phases(site)) == {"Succeeded"}
        assert_clean(site, *sizes)

    on_four_pods(loaded, run_seconds=4)


def test_lowering_replicas_without_the_command_ends_runs() -> None:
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


@pytest.mark.parametrize("then", [2, 3, 4])
@pytest.mark.parametrize("write", range(1, WRITES + 1))
def test_after_a_crash_before_any_write_the_next_command_gets_its_size(write: int, then: int) -> None:
    async def scene(site: RuntimeCluster) -> None:
        await Command(site, 2).crash_before_write(write)
        await Command(site, then).start()

    under_load(scene, then)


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


def test_a_lowering_that_arrives_after_the_undoing_is_refused() -> None:
    async def scene(site: RuntimeCluster) -> None:
        delayed: list[Call] = []

        async def delay(call: Call) -> None:
            delayed.append(call)
            raise MaybeSentError("no response")

        command = Command(site, 2)
        command.before_write(WRITES - 1, delay)
        with pytest.raises(ApiFailure, match="no response"):
            await command.start()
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
        assert annotations(site, "py-1").keys() == {UNSCHEDULABLE, MARK}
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
def test_a_late_bind_is_waited_for_without_the_cost(seconds: float) -> None:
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
        place(site, "serve", "py-3", mode={"function": {"handler": "main.handle"}})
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
def test_a_missing_permission_is_reported_and_nothing_stays(method: str, plural: str, message: str) -> None:
    async def forbid(call: Call) -> Response | None:
        return Response(403) if call.method == method and plural in call.path.split("/") else None

    async def scene(site: RuntimeCluster) -> None:
        command = Command(site, 3)
        command.transport.faults.append(forbid)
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
