"""For each situation of a Run: its phase, and what the scheduler does."""

from typing import Any

import pytest
from engine_scenes import NO_PODS_MESSAGE, NOT_READY_MESSAGE, TOO_LARGE_MESSAGE, condition

from harness import SteppedScheduler
from kruntimes_core import InvalidRun
from kruntimes_core.engine.counters import SyncResult
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

AFFINITY_MESSAGE = "waiting for a runtime pod that satisfies required run affinity"
ANTI_MESSAGE = "waiting for a runtime pod without the runs that required run anti-affinity excludes"


@pytest.mark.parametrize(
    ("prepare", "run", "text"),
    [
        (lambda scheduler: None, {}, NO_PODS_MESSAGE),
        (lambda scheduler: scheduler.pod("py-0", ready=False), {}, NOT_READY_MESSAGE),
        (lambda scheduler: scheduler.pod("py-0", runs=1), {"requests": {"runs": "2"}}, TOO_LARGE_MESSAGE),
        (
            lambda scheduler: scheduler.pod("py-0"),
            {"affinity": affinity_object(required=[term_object({"app": "a"})])},
            AFFINITY_MESSAGE,
        ),
        (
            lambda scheduler: (
                scheduler.pod("py-0", runs=4),
                scheduler.run("x", labels={"app": "a"}, pod="py-0"),
            ),
            {"affinity": affinity_object(required_anti=[term_object({"app": "a"})])},
            ANTI_MESSAGE,
        ),
    ],
    ids=["no pod", "no ready pod", "no capacity", "affinity", "anti-affinity"],
)
def test_what_cannot_be_satisfied_now_stays_pending_with_a_bounded_message(
    scheduler: SteppedScheduler, prepare: Any, run: dict[str, Any], text: str
) -> None:
    prepare(scheduler)
    scheduler.run("r", **run)
    scheduler.settle()
    assert scheduler.status("r")["phase"] == "Pending"
    assert scheduler.texts("r") == [text]
    assert scheduler.engine.counters.syncs[SyncResult.NO_PODS] == 1


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"requests": {"gpu": "1e999999999"}}, "InvalidResources"),
        ({"requests": {"gpu": "500m"}}, "InvalidResources"),
        ({"requests": {"gpu": "-1"}}, "InvalidResources"),
        ({"affinity": affinity_object(required=[term_object()])}, "InvalidAffinity"),
        (
            {"spec": {"workspace": {"name": "ws", "kind": "Deployment"}}},
            "InvalidWorkspace",
        ),
        (
            {
                "affinity": affinity_object(
                    required=[term_object(expressions=[{"key": "app", "operator": "in", "values": ["a"]}])]
                )
            },
            "InvalidAffinity",
        ),
    ],
)
@pytest.mark.parametrize("pods", [0, 2])
def test_an_invalid_constraint_fails_once_and_never_loops(
    scheduler: SteppedScheduler, fields: dict[str, Any], reason: str, pods: int
) -> None:
    for number in range(pods):
        scheduler.pod(f"py-{number}")
    scheduler.run("r", **fields)
    scheduler.run("ok")
    scheduler.advance(100)
    status = scheduler.status("r")
    assert status["phase"] == "Failed"
    assert status["completionTime"] == "2026-01-02T03:04:05Z"
    assert status["message"]
    for kind in ("Running", "Completed"):
        assert (condition(scheduler, kind)["status"], condition(scheduler, kind)["reason"]) == (
            "False",
            reason,
        )
    assert len(scheduler.writes("r")) == 1
    assert scheduler.pod_of("ok") == ("py-0" if pods else None)


def test_an_active_runs_own_invalid_selector_harms_nobody(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.run("x", pod="py-0", affinity=affinity_object(required=[term_object()]))
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert not scheduler.writes("x")


def test_a_prefilter_may_end_a_run_with_a_reason_of_its_own() -> None:
    def prefilter(labels: Any) -> None:
        if "tenant" not in labels:
            raise InvalidRun("TenantMissing", "set the label tenant")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(prefilter=prefilter)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.run("ok", labels={"tenant": "a"})
    scheduler.settle()
    assert scheduler.status("r")["message"] == "set the label tenant"
    assert condition(scheduler, "Completed")["reason"] == "TenantMissing"
    assert scheduler.pod_of("ok") == "py-0"


def test_a_preference_that_cannot_be_met_is_no_constraint(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.run("r", affinity=affinity_object(preferred=[(100, term_object({"app": "nowhere"}))]))
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_bound_run_is_not_moved_when_its_pod_becomes_unready(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.run("r")
    scheduler.settle()
    scheduler.ready("py-0", False)
    scheduler.advance(120)
    assert scheduler.pod_of("r") == "py-0"
    assert len(scheduler.writes("r")) == 1
