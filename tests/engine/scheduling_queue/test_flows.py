"""What `queue_key` learns about overtaken Runs from `last_in_order` and `overtaken`."""

import pytest

from kruntimes_core import hookimpl
from kruntimes_core.engine.scheduling_queue import flows
from kruntimes_core.testing import Cluster, InputError


def overtaking(**attributes):
    """Runs 2 to 4 of team a do not fit now, Run 5 never does, and Run 6 has overtaken them all."""
    seen = {}

    class ByName:
        flow_labels = {"team": ""}  # noqa: RUF012

        @hookimpl
        def queue_key(self, run, last_in_order, overtaken):
            seen[run.name] = last_in_order, overtaken
            return int(run.name)

    cluster = Cluster()
    cluster.enable(type("ByName", (ByName,), attributes))
    cluster.pods("py-0", runs=8, capacity={"cpu": 5})
    for name, cpu in enumerate((3, 3, 3, 3, 80, 1), start=1):
        cluster.place(str(name), request={"cpu": cpu}, labels={"team": "a"})
    return cluster, seen


def test_the_overtaken_runs_are_those_that_still_wait_and_could_fit():
    cluster, seen = overtaking()
    cluster.place("7", request={"cpu": 3})
    cluster.end("1")
    cluster.place("8", request={"cpu": 3})
    assert (seen["7"], seen["8"]) == ((1, (2, 3, 4)), (2, (3, 4)))


@pytest.mark.parametrize(("labels", "expected"), [({"team": ""}, (7, ())), ({}, (1, (2, 3, 4)))])
def test_a_run_overtakes_only_in_its_own_flow(labels, expected):
    cluster, seen = overtaking(flow_labels=labels)
    cluster.place("7", request={"cpu": 1}, labels={"team": "b"})
    cluster.place("8", request={"cpu": 3})
    assert seen["8"] == expected


def test_a_run_without_a_label_is_in_the_flow_of_the_declared_value():
    cluster, seen = overtaking(flow_labels={"team": "a"})
    cluster.place("7", request={"cpu": 1})
    cluster.place("8", request={"cpu": 3})
    assert seen["8"] == (1, (2, 3, 4))


def test_the_number_of_overtaken_runs_passed_to_queue_key_is_limited(monkeypatch):
    monkeypatch.setattr(flows, "MOST_OVERTAKEN", 2)
    cluster, seen = overtaking()
    cluster.place("7", request={"cpu": 3})
    assert seen["7"] == (1, (2, 3))


@pytest.mark.parametrize("labels", ["team", ["team"], {"a b": ""}, {1: ""}, {"team": 0}])
def test_invalid_flow_labels_are_refused(labels):
    with pytest.raises(InputError, match="flow_labels is"):
        overtaking(flow_labels=labels)
