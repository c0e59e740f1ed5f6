"""A few faults during a long queue, and the mistakes that they must find. `tox -e faults` has all scenes."""

import pytest

from kruntimes_core.engine.call_line import CallLine
from kruntimes_core.engine.scheduling_queue import dependency_index
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns
from tests.faults.disturbances import outage, runs_end_unseen
from tests.faults.growth import problems_of

pytestmark = pytest.mark.slow


def calls_queued_twice(patch):
    patch.setattr(CallLine, "drop", lambda line, namespace: None)


def all_runs_of_a_selector_visited(patch):
    matching = dependency_index._SelectorReaders.matching

    def visiting(readers, labels):
        for selector in matching(readers, labels):
            for entry in readers.entries(selector):
                assert selector in entry.prefilter_state.reads.any_of
            yield selector

    patch.setattr(dependency_index._SelectorReaders, "matching", visiting)


def all_selectors_compared(patch):
    patch.setattr(dependency_index, "shape_of", lambda selector: None)


def woken_classes_checked_again(patch):
    def usage_changed(self, namespace, labels, usage, cause):
        for waiting in self._reading_usage.reading(namespace, labels):
            if not waiting.usage_reads.is_valid_for(namespace, usage):
                self._wake(waiting, cause)

    patch.setattr(UnschedulableRuns, "usage_changed", usage_changed)


SCENES = {
    calls_queued_twice: ((outage, "equal"), "CallLine._calls grows"),
    all_runs_of_a_selector_visited: ((runs_end_unseen, "one selector"), "the longest step grows"),
    all_selectors_compared: ((runs_end_unseen, "a selector for each job"), "the longest step grows"),
    woken_classes_checked_again: ((runs_end_unseen, "at a limit of its own"), "the longest step grows"),
}


@pytest.mark.parametrize("mistake", SCENES)
def test_nothing_grows_too_much_unless_there_is_a_mistake(mistake, monkeypatch):
    scene, symptom = SCENES[mistake]
    assert problems_of(scene) == []
    mistake(monkeypatch)
    assert symptom in "\n".join(problems_of(scene))
