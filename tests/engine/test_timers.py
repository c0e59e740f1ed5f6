"""Timers that are void leave the memory, at a cost that does not grow with the number of timers."""

from kruntimes_core.engine.clock import Timers


def test_setting_a_timer_looks_at_few_others():
    timers, looks = Timers(), []
    for at in range(20_000):
        timers.at(at, lambda: looks.append(None) is None, lambda: None)
    assert len(looks) <= 2 * len(timers)


def test_void_timers_do_not_pile_up():
    timers = Timers()
    for at in range(20_000):
        timers.at(at, lambda at=at: at < 3_000, lambda: None)
        assert len(timers) <= 6_000
