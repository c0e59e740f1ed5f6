"""Waiting Runs get other labels between any two steps of work, also on a standby, and nothing goes wrong.

Each history has the checks of the order, of an idle engine and of the indexes. `tox -e faults` draws new
seeds.
"""

import pytest

from kruntimes_core.engine.scheduling_cycle import SchedulingCycles
from kruntimes_core.engine.scheduling_queue.shares import Group
from tests.engine.random_histories.checked import OrderCheckedScheduler
from tests.engine.random_histories.crowded import draw_relabelled_history
from tests.faults.mistakes import dropped_group_stays_due

SEEDS = [*range(48), 80, 310]
"""In the last two, the ranks of two tenants differ only in their names, which few seeds reach."""


def play(profiles, seeds):
    for seed in seeds:
        OrderCheckedScheduler.after(profiles, draw_relabelled_history(seed))


def test_a_short_history_places_runs_and_lets_others_wait(profiles):
    scheduler = OrderCheckedScheduler.after(profiles, draw_relabelled_history(0, changes=20))
    assert scheduler.server.invariants.binds
    assert scheduler.reached


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_history_with_changing_labels_passes_all_checks(profiles, seed):
    play(profiles, [seed])


# The property fails with deliberate faults.


@pytest.mark.slow
def test_the_seeds_crash_if_a_dropped_group_stays_due(profiles, monkeypatch):
    dropped_group_stays_due(monkeypatch)
    # The check of the indexes would often notice the fault before the crash.
    monkeypatch.setattr("tests.engine.random_histories.history.check_indexes", lambda engine: None)
    with pytest.raises(StopIteration):
        play(profiles, SEEDS)


@pytest.mark.slow
def test_the_seeds_find_a_cycle_that_goes_on_after_a_change_during_reserve(profiles, monkeypatch):
    monkeypatch.setattr(SchedulingCycles, "_must_queue_again", lambda *_: False)
    with pytest.raises(AssertionError, match="does not wait in the group of its labels"):
        play(profiles, reversed(SEEDS))


@pytest.mark.slow
def test_the_seeds_find_groups_with_equal_ranks(profiles, monkeypatch):
    rank = Group.rank.fget
    monkeypatch.setattr(Group, "rank", property(lambda group: rank(group)[:-1]))
    with pytest.raises(AssertionError, match=r"r\d+ passed r\d+"):
        play(profiles, reversed(SEEDS))
