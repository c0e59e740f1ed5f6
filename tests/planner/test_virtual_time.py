"""The virtual-time loop: the order of events at one instant, and its memory use."""

import gc

import pytest

from harness import installed_profiles
from kruntimes_core.engine.api_calls import Applied, Refused
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.model.decode import Decoder
from kruntimes_core.planner.virtual_time import VirtualTimeDriver
from kruntimes_core.testing import pod_object, run_object
from kruntimes_core.testing.builders import NOW


class OneRun(VirtualTimeDriver):
    """A Pod that stays fresh, and a Run whose binds are refused until `accepts` is set."""

    def __init__(self):
        super().__init__(installed_profiles(), Settings(heartbeat_staleness=10**15), NOW)
        self.accepts, self.writes = False, 0
        self.tell(PodsListed(observations=(Decoder().pod(pod_object("py-0")),)))
        self.tell(WorkspacesListed(observations=()))
        self.tell(RunsListed(observations=(Decoder().run(run_object("r")),)))
        self.engine.lead(self.now)

    def serve_write(self, write):
        self.writes += 1
        return Applied("2") if self.accepts else Refused(403)


def test_actions_run_before_scheduling_decisions_at_the_same_instant():
    driver, writes = OneRun(), []
    driver.later(1, lambda: writes.append(driver.writes))  # the first backoff ends then too
    driver.later(1, lambda: setattr(driver, "accepts", True))
    driver.advance(100)
    assert (writes, driver.writes) == ([1], 2)
    assert (driver.now.wall - NOW).total_seconds() == 100


@pytest.mark.slow
def test_memory_does_not_grow_with_the_requests():
    def objects_after(hours):
        driver.advance(hours * 3600)
        gc.collect()
        return len(gc.get_objects())

    driver = OneRun()
    driver.engine.journal.most = 10
    before, writes = objects_after(1), driver.writes
    after = objects_after(10)
    assert driver.writes - writes == 600
    assert after - before < 100
