"""The manual's example against a Pod that fails each Run at once."""

from collections import Counter
from itertools import count
from runpy import run_path

import pytest

from kruntimes_core.testing import Cluster
from tests.docs.pages import ROOT

AvoidFailing = run_path(str(ROOT / "docs/examples/watches/avoid_failing.py"))["AvoidFailing"]
PODS = [f"py-{number}" for number in range(5)]


class Stream:
    """One Run arrives each second, and takes eight seconds unless its Pod is broken."""

    def __init__(self, *plugins):
        self.cluster, self.numbers, self.running = Cluster(), count(), []
        for plugin in plugins:
            self.cluster.enable(plugin)
        self.cluster.pods(*PODS, runs=4)

    def play(self, runs, broken):
        """Return how many Runs each Pod got."""
        placed = Counter()
        for _ in range(runs):
            name = f"r{next(self.numbers)}"
            pod = self.cluster.place(name).pod
            placed[pod] += 1
            self.running.append(None if pod in broken else name)
            if pod in broken:
                self.cluster.end(name, phase="Failed")
            self.cluster.advance(1)
            if len(self.running) > 8 and (oldest := self.running.pop(0)):
                self.cluster.end(oldest)
        return placed


def test_by_default_a_broken_pod_gets_most_runs():
    assert Stream().play(30, broken=["py-0"])["py-0"] > 15


@pytest.mark.heavy
def test_a_broken_pod_is_avoided_and_gets_runs_again_after_it_has_recovered():
    stream = Stream(AvoidFailing)
    assert stream.play(30, broken=["py-0"])["py-0"] <= 3
    stream.cluster.advance(6 * 60)
    assert stream.play(15, broken=[])["py-0"] >= 3


def test_no_pod_is_avoided_if_runs_fail_on_every_pod():
    placed = Stream(AvoidFailing).play(20, broken=PODS)
    assert (set(placed), placed.total()) == (set(PODS), 20)
