"""How the bench handles watch events: deletions, gaps, and the order in which it checks versions."""

import asyncio
import io
from collections.abc import Mapping
from random import Random
from typing import Any, cast

from kruntimes_core.bench.live.watch import BenchWatch
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log


class ScriptedWatch:
    """A `BenchWatch` that gets its events from the test."""

    def __init__(self) -> None:
        clock = SystemClock()
        self.watch = BenchWatch(cast("Transport", None), clock, Random(0), Log(io.StringIO(), clock), "b")
        self.runs, self.pods = (reflector.handler for reflector in self.watch._reflectors)

    def broken(self, *own: str) -> list[str]:
        """The rules that were broken by others than the bench."""
        return [violation.invariant.value for violation in self.watch.violations(own)]


def pod(version: int) -> dict[str, Any]:
    conditions = [{"type": one, "status": "True"} for one in ("Ready", "kruntimes.io/RuntimedReady")]
    return obj("p", version, phase="Running", conditions=conditions)


def run(version: int, phase: str = "Pending", name: str = "r") -> dict[str, Any]:
    placed = {} if phase == "Pending" else {"assignedPod": "p", "assignedPodUID": "uid-p"}
    return obj(name, version, phase=phase, **placed)


def obj(name: str, version: int, **status: Any) -> dict[str, Any]:
    metadata = {"namespace": "ns", "name": name, "uid": f"uid-{name}", "resourceVersion": str(version)}
    return {"metadata": metadata, "status": status}


def test_events_are_checked_in_resource_version_order_and_not_in_arrival_order() -> None:
    scene = ScriptedWatch()
    scene.runs.on_update(run(9))
    scene.runs.on_update(run(11, "Scheduled"))
    scene.pods.on_update(pod(10))
    assert scene.broken() == []


def test_the_benchs_own_writes_and_deletions_are_not_violations() -> None:
    scene = ScriptedWatch()
    scene.runs.on_update(run(1))
    scene.runs.on_update(run(2, "Failed"))
    assert scene.broken() == ["runLost"]
    assert scene.broken("2") == []
    with scene.watch.clearing():
        scene.runs.on_delete(run(3, "Failed"))
    assert scene.broken("2") == []
    assert scene.watch.runs == {}
    scene.runs.on_update(run(4, name="other"))
    scene.runs.on_delete(run(5, name="other"))
    assert scene.broken("2") == ["runLost"]


def test_a_relist_counts_as_a_gap_and_records_deleted_objects() -> None:
    scene = ScriptedWatch()
    for handler in (scene.runs, scene.pods):
        handler.on_replace((), "1")
    scene.runs.on_update(run(2))
    assert scene.watch.gaps == 0
    scene.runs.on_replace((), "3")
    assert (scene.watch.gaps, scene.watch.runs, scene.watch.history[-1].gone) == (1, {}, True)


def test_listeners_get_each_version_and_each_deletion_once() -> None:
    scene, heard = ScriptedWatch(), list[tuple[str, bool]]()
    scene.watch.listeners.append(lambda seen, at: heard.append((seen.version, seen.gone)))
    listed: Mapping[str, Any] = run(2)
    scene.runs.on_replace((scene.runs.decode(listed),), "2")
    scene.runs.on_replace((scene.runs.decode(listed),), "2")
    scene.runs.on_delete(run(3))
    scene.runs.on_delete(run(4))
    assert heard == [("2", False), ("3", True)]


def test_a_wait_ends_when_its_condition_is_true_or_it_times_out() -> None:
    async def main() -> tuple[bool, bool]:
        scene = ScriptedWatch()
        asyncio.get_running_loop().call_soon(lambda: scene.runs.on_update(run(1)))
        return await scene.watch.until(lambda: bool(scene.watch.runs), 5), await scene.watch.until(
            lambda: False, 0.01
        )

    assert asyncio.run(main()) == (True, False)
