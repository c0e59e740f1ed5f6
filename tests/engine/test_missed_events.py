"""Changes that a watch missed, and objects that were recreated with the same name."""

import pytest

from harness import SteppedScheduler, defer_request
from kruntimes_core.engine import events
from kruntimes_core.testing import run_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS, RUNS


def test_a_run_that_vanished_while_the_watch_was_down_frees_its_capacity(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("x", pod="py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.watches.pause(RUNS)
    scheduler.delete("x")
    scheduler.watches.resume(RUNS)
    scheduler.relist(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_reserved_run_that_a_list_does_not_have_gives_its_capacity_back(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.observe()
    scheduler.work()
    scheduler.delete("r1")
    scheduler.relist(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("r2") == "py-0"


def test_a_pod_that_a_list_does_not_have_is_never_chosen(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.settle()
    scheduler.watches.pause(PODS)
    scheduler.delete("py-0", kind=PODS)
    scheduler.relist(PODS)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"


@pytest.mark.parametrize("deleted_first", [True, False])
def test_a_run_that_is_created_again_under_its_name_is_another_run(
    scheduler: SteppedScheduler, deleted_first: bool
) -> None:
    """The late deletion of the first Run frees no capacity, and its late bind changes nothing."""
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1", uid="U1")
    scheduler.disturb("r1", defer_request)
    scheduler.settle()
    write, _ = scheduler.deferred["U1"]
    gone = events.RunGone(namespace=NAMESPACE, name="r1", uid="U1", version="900")
    scheduler.watches.pause(RUNS)
    scheduler.run("r1", uid="U2", labels={"second": "yes"})
    scheduler.watches.skip(RUNS)
    scheduler.watches.resume(RUNS)
    successor = events.RunObserved(scheduler.server.decoder.run(scheduler.server.get(RUNS, NAMESPACE, "r1")))
    for event in (gone, successor) if deleted_first else (successor, gone):
        scheduler.tell(event)
    scheduler.settle()
    assert scheduler.status("r1")["assignedPodUID"] == "uid-py-0"
    assert dict(scheduler.pods()["py-0"].usage) == {"runs": 1}
    status = scheduler.status("r1")
    scheduler.release("r1")
    scheduler.settle()
    assert scheduler.status("r1") == status
    assert write.guard != scheduler.server.accepted[-1].guard


def test_a_late_event_of_a_former_run_does_not_bring_it_back(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    decode = scheduler.server.decoder.run
    scheduler.tell(events.RunObserved(decode(run_object("r1", uid="U2", version="500"))))
    scheduler.tell(events.RunObserved(decode(run_object("r1", uid="U1", version="400"))))
    entry = scheduler.engine.find(NAMESPACE, "r1")
    assert entry is not None
    assert entry.run.uid == "U2"
    assert scheduler.engine.sizes["runs"] == 1
