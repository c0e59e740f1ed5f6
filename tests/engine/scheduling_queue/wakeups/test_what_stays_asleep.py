"""A change wakes the Runs whose last results depend on it, and leaves the others asleep."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing import matching
from kruntimes_core.testing.plugins import fake_plugin, profiles_of


def reading_targets(read):
    """Runs wait until `read(labels, targets)` is true."""

    def prefilter(labels, targets):
        return bool(read(labels, targets))

    def closed(state):
        return None if state else Reject("Closed")

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=prefilter, filter=closed, reasons=["Closed"]))
    )
    scheduler.pod("py-0", runs=9)
    return scheduler


READS = {
    "any": lambda labels, targets: targets.any(matching(app=labels["near"])),
    "count": lambda labels, targets: targets.count(matching(app=labels["near"])),
    "all": lambda labels, targets: any(one.get("app") == labels["near"] for one in targets),
}


@pytest.mark.parametrize("gone", ["a", "b", "c", "ab", "other"])
@pytest.mark.parametrize("read", READS)
def test_a_target_wakes_its_readers_after_another_reader_is_gone(read, gone):
    scheduler = reading_targets(READS[read])
    for name in "abc":
        scheduler.run(name, labels={"near": "db"})
    scheduler.run("other", labels={"near": "web"})
    scheduler.settle()
    gone = [gone] if gone == "other" else list(gone)
    for name in gone:
        scheduler.delete(name)
    scheduler.run("db", labels={"app": "db"}, runtime="js", pod="js-0")
    scheduler.settle()
    assert {scheduler.pod_of(name) for name in "abc" if name not in gone} == {"py-0"}


@pytest.mark.parametrize("read", ["any", "count"])
def test_a_target_does_not_wake_runs_that_wait_for_other_labels(read):
    scheduler = reading_targets(READS[read])
    scheduler.run("r", labels={"near": "db"})
    scheduler.settle()
    scheduler.run("web", labels={"app": "web"}, runtime="js", pod="js-0")
    scheduler.settle()
    assert (scheduler.cycles, scheduler.wakeups) == (1, {})
