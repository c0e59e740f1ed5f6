"""The `status.message` of a waiting Run gives the current reason, and a lost write of it is repeated."""

import asyncio
import json
from typing import Any

from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.testing import affinity_object, condition_object, term_object
from kruntimes_core.testing.builders import NOW
from tests.cluster.played import scheduler_scene

PODS = 'waiting for available runtime pods for runtime "py": there are none'
ANTI = "waiting for a runtime pod without the runs that required run anti-affinity excludes"
AWAY_FROM_A = affinity_object(required_anti=[term_object({"app": "a"})])


def writes(site: SchedulerCluster, name: str) -> list[dict[str, Any]]:
    """The status patches that were sent for a Run, whether accepted or not."""
    return [
        json.loads(call.body or b"{}")["status"]
        for _, what, call in site.api.calls
        if what.verb == "patch" and what.name == name
    ]


@scheduler_scene()
async def test_the_message_is_written_once_for_each_change_of_reason(site: SchedulerCluster) -> None:
    site.run("r", affinity=AWAY_FROM_A)
    site.start()
    await site.passes(100)
    site.run("x", labels={"app": "a"}, pod="py-0")
    await site.passes(1)
    site.pod("py-0", runs=4)
    await site.passes(100)
    site.end("x")
    await site.passes(2)
    assert [write.get("message") for write in writes(site, "r")] == [PODS, ANTI, None]
    assert site.pod_of("r") == "py-0"
    assert "message" not in site.status("r")


@scheduler_scene()
async def test_a_message_that_is_still_true_is_written_again_after_a_conflict(
    site: SchedulerCluster,
) -> None:
    async def edited_before_it_arrives(call: Call) -> Response | None:
        if target(call).verb == "patch" and len(writes(site, "r")) == 1:
            site.change("r", metadata={"labels": {"team": "b"}})
        return None

    # What the watch tells of the edit comes late: the scheduler has to look for itself.
    site.api.lag_seconds["runs"] = 10
    site.api.faults.append(edited_before_it_arrives)
    site.run("r")
    site.start()
    await site.passes(2)
    assert site.status("r")["message"] == PODS
    assert len(writes(site, "r")) == 2


@scheduler_scene()
async def test_a_message_that_is_no_longer_true_when_its_conflict_is_known_is_not_written(
    site: SchedulerCluster,
) -> None:
    async def capacity_comes_first(call: Call) -> Response | None:
        if target(call).verb != "patch" or len(writes(site, "r")) > 1:
            return None
        site.pod("py-0", runs=1)
        await asyncio.sleep(0.5)
        return status(409, "Conflict")

    site.api.faults.append(capacity_comes_first)
    site.run("r")
    site.start()
    await site.passes(3)
    assert site.pod_of("r") == "py-0"
    assert [write.get("message") for write in writes(site, "r")] == [PODS, None]


@scheduler_scene()
async def test_a_bind_clears_the_schedulers_own_message_but_not_another_writers(
    site: SchedulerCluster,
) -> None:
    stopped = condition_object("Running", False, since=NOW)
    theirs = {"attempt": 2, "conditions": [stopped], "message": "the runtime pod was lost"}
    site.pod("py-0", runs=9)
    site.run("ours", status={"message": PODS})
    site.run("theirs", status=theirs)
    site.start()
    await site.passes(3)
    assert "message" not in site.status("ours")
    assert site.status("theirs")["message"] == "the runtime pod was lost"
    (bind,) = writes(site, "theirs")
    assert bind["phase"] == "Scheduled"
    assert "message" not in bind


@scheduler_scene()
async def test_another_writers_message_is_replaced_only_by_a_waiting_message(
    site: SchedulerCluster,
) -> None:
    stopped = condition_object("Running", False, since=site.clock.now().wall)
    theirs = {"attempt": 2, "conditions": [stopped], "message": "the runtime pod was lost"}
    site.run("r", status=theirs)
    site.start()
    await site.passes(0.5)
    # Its delay goes on: there is no reason to wait that anybody could do something about.
    assert site.status("r")["message"] == "the runtime pod was lost"
    await site.passes(2)
    assert site.status("r")["message"] == PODS
    site.change("r", status={"message": "somebody writes again"})
    await site.passes(1)
    site.pod("py-0", runs=1)
    await site.passes(2)
    assert site.pod_of("r") == "py-0"
    assert site.status("r")["message"] == "somebody writes again"
