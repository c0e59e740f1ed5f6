"""A plugin that keeps putting later Runs first is named, and no start is estimated while that lasts."""

from itertools import count

import pytest

from harness import SteppedScheduler
from kruntimes_core.explanation.obstacle_words import LONG_WAIT
from kruntimes_core.explanation.queue_document import queue_document
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask

URGENT = {"labels": {"priority": "1"}}


class Line:
    """One Pod, on which the oldest Run ends every ten seconds."""

    def __init__(self, *plugins, slots=1):
        plugins = [active_plugin(one) if isinstance(one, str) else one for one in plugins]
        self.scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), *plugins))
        self.scheduler.pod(runs=slots, capacity={"cpu": 8})
        self.names, self.numbers = [], count()

    def add(self, runs=1, name=None, **fields):
        for _ in range(runs):
            self.names.append(name or f"run-{next(self.numbers)}")
            self.scheduler.run(self.names[-1], **fields)
        self.scheduler.settle()
        return self

    def turns(self, turns, arriving=0, **fields):
        for _ in range(turns):
            self.add(arriving, **fields)
            self.scheduler.advance(10)
            running = next(filter(self.scheduler.pod_of, self.names))
            self.names.remove(running)
            self.scheduler.end(running)
            self.scheduler.settle()
        return self

    def queue(self):
        listing = self.scheduler.engine.pending.listing(self.scheduler.now)
        list(listing.find_first(100))
        return queue_document(listing.groups, self.scheduler.now.wall, listing.runs)

    def start(self, name="r"):
        """Return the estimate, on which `why` and `queue` must agree."""
        (listed,) = (run for run in self.queue()["runs"] if run["name"] == name)
        assert ask(self.scheduler, name)["expectedStartSeconds"] == listed["expectedStartSeconds"]
        return listed["expectedStartSeconds"]

    def said(self, **what_if):
        return ask(self.scheduler, **what_if)["summary"]

    def real_wait(self, **stream):
        return next(10 * turn for turn in count(1) if self.turns(1, **stream).scheduler.pod_of("r"))


def behind(runs, *plugins, **fields):
    return Line(*plugins).add(runs, **fields).add(name="r", **fields)


@pytest.mark.heavy
@pytest.mark.parametrize(
    "plugin",
    [
        pytest.param(lambda: active_plugin("PrioritySort"), id="PrioritySort"),
        pytest.param(lambda: active_plugin("FairQueue"), id="FairQueue"),
        pytest.param(lambda: fake_plugin(queue_key=lambda run: "priority" not in run.labels), id="own"),
    ],
)
def test_a_stream_of_urgent_runs_takes_the_estimate_away_until_it_stops(plugin):
    line = behind(12, plugin := plugin()).turns(12, arriving=1, **URGENT)
    assert line.start() is None
    assert f"keep passing it, because the plugin {plugin.name} orders the queue" in line.said()
    assert LONG_WAIT in line.said()
    assert "starts by itself" not in line.said()
    assert [row["lastExpectedStartSeconds"] for row in line.queue()["groups"]] == [None]
    line.turns(2)
    assert "keep passing" not in line.said()
    assert line.start() == line.queue()["groups"][0]["lastExpectedStartSeconds"] == line.real_wait()


def test_the_urgent_runs_keep_their_own_estimates():
    line = behind(1, "PrioritySort").turns(8, arriving=1, **URGENT).add(name="urgent", **URGENT)
    assert (line.start(), line.start("urgent")) == (None, 10)


def test_a_higher_priority_brings_the_estimate_back():
    line = behind(1, "PrioritySort").turns(8, arriving=1, **URGENT)
    assert line.start() is None
    line.scheduler.server.change(RUNS, NAMESPACE, "r", {"metadata": URGENT})
    line.scheduler.settle()
    assert line.start() == line.real_wait(arriving=1, **URGENT)


def test_a_stream_counts_although_its_own_backlog_is_long():
    assert behind(1, "PrioritySort").turns(20, arriving=4, **URGENT).start() is None


def test_repeated_bursts_count_between_the_bursts_too():
    line = behind(1, "PrioritySort").add(10, **URGENT).turns(10).add(10, **URGENT)
    assert [line.turns(3).start() for _ in range(3)] == [None] * 3


def test_a_single_burst_is_counted_as_ahead():
    line = behind(1, "PrioritySort").add(12, **URGENT).turns(6)
    assert line.start() == line.real_wait()


def test_urgent_runs_with_another_request_count_when_the_queue_stands_still():
    line = behind(9, "PrioritySort").turns(6)
    assert line.start() == 30
    line.turns(12, arriving=1, requests={"cpu": 1}, **URGENT)
    assert line.start() is None
    assert "the plugin PrioritySort" in line.said()


def test_urgent_runs_that_pass_a_hold_count_although_they_never_wait():
    line = Line("PrioritySort", active_plugin("Backfill", {"afterSeconds": 0}), slots=4)
    line.add(requests={"cpu": 1}).add(name="r", requests={"cpu": 8})
    line.turns(8, arriving=1, requests={"cpu": 1}, **URGENT)
    assert "the plugin PrioritySort" in line.said()


def test_a_hold_is_not_advised_against_urgent_runs():
    line = behind(1, "PrioritySort").turns(8, arriving=1, **URGENT)
    actions = [one["text"] for one in ask(line.scheduler)["explanation"]["actions"]]
    assert "Backfill" not in " ".join(actions)
    assert "fewer Runs arrive" in actions[-1]


def test_a_what_if_without_the_plugin_does_not_blame_it():
    line = behind(3, "PrioritySort").turns(8, arriving=1, **URGENT)
    assert "keep passing" not in line.said(without=["PrioritySort"])


@pytest.mark.parametrize(
    ("plugins", "labels"),
    [((), URGENT["labels"]), (("PrioritySort",), {}), (("FairQueue",), {})],
    ids=["no plugin", "PrioritySort", "FairQueue"],
)
def test_a_queue_in_order_of_arrival_keeps_its_estimate(plugins, labels):
    line = behind(12, *plugins).turns(8, arriving=1, labels=labels)
    assert line.start() == line.real_wait(arriving=1, labels=labels)


@pytest.mark.heavy
@pytest.mark.parametrize("plugins", ["FairQueue", "FairShare", "FairQueue FairShare"])
def test_tenants_that_take_turns_keep_their_estimates(plugins):
    line = behind(12, *plugins.split(), labels={"tenant": "a"})
    line.add(12, labels={"tenant": "b"}).add(12, labels={"tenant": "c"}).turns(18)
    assert line.start() == pytest.approx(line.real_wait(), rel=0.25)


def test_a_tenant_keeps_its_estimate_beside_the_stream_of_another():
    stream = {"arriving": 1, "labels": {"tenant": "b"}}
    line = behind(20, "FairQueue", labels={"tenant": "a"}).turns(14, **stream)
    assert 0.5 <= line.start() / line.real_wait(**stream) <= 2


def test_a_queue_that_moves_keeps_its_estimate_beside_urgent_runs_with_another_request():
    stream = {"arriving": 1, "requests": {"cpu": 1}, **URGENT}
    line = behind(9, active_plugin("FairQueue", {"priorityFactor": 3})).turns(24, **stream)
    assert line.start() == pytest.approx(line.real_wait(**stream), rel=0.25)
