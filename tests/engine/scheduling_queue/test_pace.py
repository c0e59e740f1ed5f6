"""The record of how quickly queues move stays small, however many classes come and go."""

import gc

from kruntimes_core.engine.clock import EngineClock, Now
from kruntimes_core.engine.scheduling_queue.pace import Pace, Paces
from kruntimes_core.testing.builders import NOW


def paces_in_memory():
    gc.collect()
    return sum(type(one) is Pace for one in gc.get_objects())


def test_pace_records_of_dropped_classes_are_bounded_and_the_latest_are_kept():
    before, paces = paces_in_memory(), Paces(EngineClock(Now(NOW, 0)))
    for key in range(10_000):
        pace = paces.class_created(key)
        paces.placed(pace)
        paces.class_dropped(key, pace)
    assert paces_in_memory() - before <= 2048
    assert (len(paces.class_created(0).gaps), len(paces.class_created(9_999).gaps)) == (0, 1)
