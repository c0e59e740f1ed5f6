"""Usage and targets by Run and Pod UID, whether or not the Pod is known."""

import pytest

from harness import SteppedScheduler
from kruntimes_core.testing import run_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS


def test_usage_is_kept_by_pod_uid_whether_or_not_the_pod_is_known(scheduler: SteppedScheduler) -> None:
    scheduler.run("early", pod="py-0", pod_uid="uid-py-0", labels={"app": "a"})
    scheduler.run("other", pod="py-0", pod_uid="uid-former", labels={"app": "b"})
    scheduler.settle()
    scheduler.pod("py-0", runs=2)
    scheduler.settle()
    assert dict(scheduler.pods()["py-0"].usage) == {"runs": 1}
    assert [dict(labels) for labels in scheduler.pods()["py-0"].targets] == [{"app": "a"}]
    namespace = scheduler.engine.cache.snapshot(NAMESPACE, "py", NOW).targets
    assert sorted(dict(labels)["app"] for labels in namespace) == ["a", "b"]


def test_an_assignment_without_a_uid_counts_on_the_pod_that_bears_the_name_now(
    scheduler: SteppedScheduler,
) -> None:
    run = run_object("r", pod="py-0")
    del run["status"]["assignedPodUID"]
    scheduler.server.create(run)
    scheduler.pod("py-0")
    scheduler.settle()
    assert dict(scheduler.pods()["py-0"].usage) == {"runs": 1}
    scheduler.pod("py-0", uid="uid-next")
    scheduler.settle()
    assert dict(scheduler.pods()["py-0"].usage) == {"runs": 1}


def test_a_pod_that_is_created_again_under_its_name_carries_nothing_over(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.settle()
    scheduler.pod("py-0", runs=1, uid="uid-next")
    scheduler.settle()
    assert not scheduler.pods()["py-0"].usage
    scheduler.run("r2")
    scheduler.settle()
    assert scheduler.status("r2")["assignedPodUID"] == "uid-next"


def test_a_pod_that_moves_to_another_runtime_leaves_the_first(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.settle()
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"labels": {"runtime": "js"}}})
    scheduler.run("r-py")
    scheduler.run("r-js", runtime="js")
    scheduler.settle()
    assert (scheduler.pod_of("r-py"), scheduler.pod_of("r-js")) == (None, "py-0")


@pytest.mark.parametrize("phase", ["Hibernating", "Scheduled", "Running", "Ready"])
def test_an_active_or_unknown_phase_with_a_pod_uses_capacity(scheduler: SteppedScheduler, phase: str) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("holder", pod="py-0", phase=phase)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.end("holder", phase="Failed")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_an_active_run_with_a_partly_invalid_request_uses_the_valid_part(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=4, capacity={"gpu": "2"})
    scheduler.run("holder", pod="py-0", requests={"gpu": "2", "disk": "1K"})
    scheduler.settle()
    assert dict(scheduler.pods()["py-0"].usage) == {"runs": 1, "gpu": 2}


def test_an_active_run_with_a_deletion_timestamp_counts_until_it_is_gone(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("holder", pod="py-0", metadata={"deletionTimestamp": "2026-01-02T03:04:05Z"})
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.delete("holder")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
