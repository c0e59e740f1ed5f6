"""Which Run may begin a hold on which Pod (its chance), and that finding it costs no needless plans."""

import weakref
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kruntimes_core import Nomination
from kruntimes_core.engine.scheduling_queue.equivalence_class import HoldChance
from kruntimes_core.engine.scheduling_queue.hold_search import HoldSearch
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.testing.harness.object_tracker import PODS
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import holds, scheduler_with, submit


class FullPods:
    """Full Pods, and a plugin that gives a hold to each Run with a name in `holders` that has a candidate."""

    def __init__(self, *holders, **cpu):
        self.scheduler = scheduler_with(fake_plugin(postfilter=self._postfilter), pods=())
        self._holders, self._calls = holders, []
        for pod, amount in cpu.items():
            self.add_pod(pod, amount)

    def _postfilter(self, run, hold, candidates):
        if hold is not None:
            return Nomination(hold.pod.name)
        pods = sorted(one.pod.name for one in candidates)
        self._calls.append((run.name, "".join(pods)))
        return Nomination(pods[0]) if pods and run.name in self._holders else None

    def add_pod(self, pod, cpu):
        self.scheduler.pod(pod, runs=100, capacity={"cpu": str(cpu)})
        for number in range(cpu):
            submit(self.scheduler, f"{pod}-{number}", 1, timeout=900, pod=pod)

    def submit(self, **cpu):
        for name, amount in cpu.items():
            submit(self.scheduler, name, amount)
        return self.calls()

    def calls(self):
        """Return the Runs without a hold that were planned since the last call, with their candidates."""
        self.scheduler.settle()
        calls, self._calls = self._calls, []
        return calls

    def chances(self):
        return {name: pods for name, pods in self.calls() if pods}


def test_each_run_is_offered_only_the_pods_that_no_earlier_run_waits_for():
    scene = FullPods(a=2, b=4, c=6)
    for name, cpu in {"never": 9, "six": 6, "five": 5, "four": 4, "three": 3, "two": 2}.items():
        submit(scene.scheduler, name, cpu)
    assert scene.chances() == {"six": "c", "four": "b", "two": "a"}
    scene.scheduler.delete("six")
    assert scene.chances() == {"five": "c"}
    scene.scheduler.delete("four")
    assert scene.chances() == {"three": "b"}
    scene.scheduler.delete("five")
    assert scene.chances() == {"three": "bc"}


def test_the_next_run_of_a_class_may_begin_a_hold_once_the_first_is_deleted():
    scene = FullPods("second", a=4)
    scene.submit(first=4, second=4)
    assert holds(scene.scheduler) == {}
    scene.scheduler.delete("first")
    assert holds(scene.scheduler) == {"second": "a"}


def test_a_holder_does_not_keep_later_runs_from_holding_other_pods():
    scene = FullPods("first", "second", a=4, b=4)
    scene.submit(first=4, second=3)
    assert holds(scene.scheduler) == {"first": "a", "second": "b"}


def test_a_pod_change_plans_only_the_runs_that_may_begin_a_hold():
    scene = FullPods(a=4, b=6)
    scene.submit(six=6, five=5, four=4, three=3, two=2)
    scene.scheduler.end("a-0")
    assert scene.calls() == [("six", "b"), ("four", "a")]


def test_a_run_that_cannot_hold_a_pod_is_not_planned_again_until_that_pod_changes():
    scene = FullPods(a=4, b=6)
    scene.scheduler.run(
        "function", pod="a", requests={"cpu": 1}, spec={"mode": {"function": {"handler": "m.h"}}}
    )
    scene.scheduler.end("a-0")
    scene.submit(six=6, four=4, three=3)
    scene.scheduler.end("b-0")
    assert [name for name, _ in scene.calls()] == ["six", "three"]
    scene.scheduler.end("function")
    assert scene.chances() == {"six": "b", "four": "a"}


def test_a_run_that_was_too_large_for_all_pods_gets_a_hold_on_a_new_larger_one():
    scene = FullPods("six", a=4)
    scene.submit(never=9, six=6)
    scene.scheduler.end("a-0")
    assert [name for name, _ in scene.calls()] == ["never"]
    scene.add_pod("b", 6)
    assert holds(scene.scheduler) == {"six": "b"}


def test_a_run_that_never_fits_does_not_make_later_ones_cost_a_plan_at_each_change():
    scene = FullPods(a=4)
    scene.submit(never=9, eight=8, seven=7, four=4)
    scene.scheduler.end("a-0")
    assert scene.calls() == [("never", ""), ("four", "a")]


def test_a_run_gets_a_hold_on_the_only_large_pod_when_the_earlier_run_is_deleted():
    scene = FullPods("five", a=2, b=6)
    scene.submit(six=6, five=5, two=2)
    scene.scheduler.delete("a", kind=PODS)
    assert holds(scene.scheduler) == {}
    scene.scheduler.delete("six")
    assert holds(scene.scheduler) == {"five": "b"}


def waiting_class(given=None, left=None, changes=None, awake=False):
    """Return a stub of a class. changes: the change count at its first Run's last chance, or None."""
    first = SimpleNamespace(holder=False, arrival=1)
    pods = [None if names is None else frozenset(names) for names in (given, left)]
    chance = None if changes is None else HoldChance(1, changes, *pods, {})
    return Mock(spec=[], first=lambda: first, hold_chance=chance, awake=awake)


def search_of(*classes):
    return HoldSearch(SimpleNamespace(version=0, refresh=lambda: None, matching=lambda _: iter(classes)))


def test_only_the_class_that_has_its_chance_may_begin_a_hold():
    first, second = waiting_class(), waiting_class()
    search = search_of(first, second)
    assert search.next_class(Pods(), {}, {}, 0) is first
    assert (search.may_hold(first), search.may_hold(second)) == (None, frozenset())


@pytest.mark.parametrize(
    ("last_chance", "changed", "asked"),
    [
        ({"given": "ab", "left": "ab"}, "c", False),
        ({"given": None, "left": None}, "c", False),
        ({"given": "ab", "left": "ab"}, "a", True),
        ({"given": "ab", "left": "a"}, "c", True),
        ({"given": "ab", "left": "ab", "awake": True}, "c", True),
    ],
)
def test_a_class_is_skipped_only_if_it_is_known_to_wait_for_none_of_the_remaining_pods(
    last_chance, changed, asked
):
    second = waiting_class(changes=1, **last_chance)
    search = search_of(waiting_class(left="ab", changes=2), second)
    search.pod_changed(changed, 2)
    assert search.next_class(Pods(), {}, {}, 2) is (second if asked else None)


def test_the_name_of_a_deleted_pod_is_not_kept():
    class Name(str):
        """Unlike a plain string, it can have a weak reference."""

    search, name = search_of(), Name("a")
    search.pod_changed(name, 1)
    kept = weakref.ref(name)
    del name
    search.sizes_changed(all_classes_woken=True)
    assert kept() is None
