"""Obsolete entries leave the timers and the queue, at a cost that does not grow with their length."""

import pytest
from counting.effort import counted_lines

from kruntimes_core.engine.clock import Timers
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.model.run import RunObservation
from kruntimes_core.testing import make_run
from kruntimes_core.testing.plugins import profiles_of


@pytest.mark.heavy
def test_a_push_costs_the_same_in_a_long_queue():
    seen = RunObservation(run=make_run("r"))

    def lines_each(runs):
        profiles = CurrentProfiles(profiles_of())
        queue = ActiveQueue(profiles, Groups(profiles, clock=None, reranked=None))
        with counted_lines() as lines:
            for _ in range(runs):
                queue.push(RunEntry(seen))
        return lines() / runs

    assert lines_each(16_384) < lines_each(2_048) + 1


def test_setting_a_timer_looks_at_few_others():
    timers, looks = Timers(), []
    for at in range(20_000):
        timers.at(at, lambda: looks.append(None) is None, lambda: None)
    assert len(looks) <= 2 * len(timers)


def test_obsolete_timers_do_not_pile_up():
    timers = Timers()
    for at in range(20_000):
        timers.at(at, lambda at=at: at < 3_000, lambda: None)
        assert len(timers) <= 6_000
