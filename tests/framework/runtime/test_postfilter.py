"""What `postfilter` is shown, what becomes of its nomination, and when it is called again."""

from dataclasses import replace
from datetime import timedelta
from random import Random

import pytest
from counting.effort import counted_lines

from kruntimes_core import ActiveRun, Hold, Nomination, Reject, Request, needed_holds
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import NO_PODS, Held, HoldsView, idle_pods, postfilter
from kruntimes_core.framework.runtime.runner import Runner
from kruntimes_core.model.hold import fits_beside_staying
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.model.pod import Unavailability, lacks_capacity, offers_capacity
from kruntimes_core.testing.builders import NOW, make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import active_plugin, fake_plugin

LARGE = make_run("large", request={"cpu": 8})
CAPACITY_FILTER = active_plugin("RuntimePodAvailability")
MINUTE = timedelta(seconds=60)


def at(seconds):
    return None if seconds is None else NOW + timedelta(seconds=seconds)


def active(cpu=4, *, age=0, left=None, function=False):
    """left: the seconds until its timeout."""
    stay = None if left is None else timedelta(seconds=age + left)
    return ActiveRun(request=Request({"cpu": cpu}), started=at(-age), longest_stay=stay, function=function)


def pod(name, *runs, cpu=8, **fields):
    runs = runs or [active(left=100)]
    usage = {"cpu": sum(run.request["cpu"] for run in runs)}
    return make_pod(name, capacity={"runs": 8, "cpu": cpu}, usage=usage, runs=runs, **fields)


def hold_on(held, run=LARGE, **fields):
    return Hold(run=run, pod=held, since=at(-5), **fields)


class Planner:
    """Plans `run` with a plugin that returns a given nomination and records its arguments."""

    def __init__(self, *filters):
        self.run = LARGE
        plugin = fake_plugin(postfilter=self._postfilter)
        self._runner = Runner(Profile(plugins=(CAPACITY_FILTER, *filters, plugin)))

    def _postfilter(self, hold, candidates):
        self.needed = list(needed_holds(candidates)) if self._reads else None
        self.shown, self.candidates = hold, list(candidates) if self._reads else None
        return self._nomination

    def __call__(self, *pods, own=None, others=(), may_hold=None, reads=False, **nomination):
        self._nomination, self._reads = Nomination(**nomination), reads
        held = {hold.pod.name: Held(hold, None, ()) for hold in (own, *others) if hold}
        view = HoldsView(run=self.run, group=None, order=(), version=0, held=held, own=own, may_hold=may_hold)
        return self._runner.plan(self.run, make_snapshot(*pods), holds=view)

    def names(self, *pods, **view):
        """Return the names of the candidates' Pods, in their order."""
        self(*pods, reads=True, **view)
        return "".join(hold.pod.name for hold in self.candidates)


@pytest.fixture
def plan():
    return Planner()


def test_candidates_come_by_start_then_by_what_they_lack_and_stuck_ones_last(plan):
    pods = [
        pod("a", active(age=99, left=-61)),
        pod("b", active()),
        pod("c", active(5, left=10)),
        pod("d", active(4, left=10)),
        pod("e", active(7, left=10), cpu=14),
        pod("f", active(left=9)),
        pod("g", active(age=99, left=-60)),
    ]
    assert plan.names(*pods) == "gfedcba"


def test_no_candidate_is_closed_too_small_held_or_blocked_by_a_function(plan):
    taken = pod("t")
    pods = [
        pod("a"),
        pod("d", annotations={UNSCHEDULABLE: "true"}),
        pod("f", active(1, function=True), active(1)),
        pod("s", cpu=7),
        pod("u", unavailable=Unavailability.NOT_READY),
        taken,
    ]
    assert plan.names(*pods, others=[hold_on(taken, make_run(request={"cpu": 8}))]) == "a"


def test_only_a_new_hold_is_limited_to_the_pods_that_no_earlier_run_waits_for(plan):
    a, b = pod("a"), pod("b")
    assert [plan.names(a, b, may_hold=pods) for pods in (None, frozenset("b"), NO_PODS)] == ["ab", "b", ""]
    assert plan(a, b, may_hold=frozenset("b"), pod="a").postfilter.hold is None
    assert plan.names(a, b, own=hold_on(a), may_hold=NO_PODS) == "ab"


def test_a_pod_on_which_the_run_only_waits_for_its_turn_is_a_candidate_but_needs_no_hold(plan):
    pods = [pod("a", active(8)), pod("b", active(7), active(1)), pod("c", active(7))]
    assert plan.names(*pods) == "cab"
    assert [hold.pod.name for hold in plan.needed] == ["c", "b"]
    assert list(needed_holds(plan.candidates)) == plan.needed
    result = plan(*pods).postfilter
    assert (result.left, result.queued) == (set(), {"a": {"cpu"}})


def test_candidates_follow_the_changes_of_the_pods(plan):
    blocked = {name: pod(name, active(function=True)) for name in "ab"}
    assert plan.names(blocked["a"], pod("b"), pod("c")) == "bc"
    assert plan.names(pod("a"), blocked["b"]) == "a"
    assert plan.names(pod("a", cpu=7), pod("d")) == "d"
    assert plan.names(pod("a"), pod("c"), pod("d")) == "acd"


def test_a_hold_keeps_its_age_on_its_pod_and_counts_each_move(plan):
    a, b = pod("a"), pod("b")
    own = hold_on(a, moves=2)
    found = [
        plan(a, b, own=one, pod=name).postfilter.hold for one, name in ((None, "a"), (own, "a"), (own, "b"))
    ]
    assert [(one.since, one.moves, one.renewed) for one in found] == [
        (NOW, 0, NOW),
        (at(-5), 2, NOW),
        (NOW, 3, NOW),
    ]


@pytest.mark.parametrize("reads", [False, True])
def test_the_result_says_whether_the_plugin_read_the_candidates(plan, reads):
    assert plan(pod("a"), pod="a", reads=reads).postfilter.read_candidates is reads


@pytest.mark.parametrize(
    "now",
    [pod("b"), pod("a", uid="another"), pod("a", cpu=7), pod("a", active(function=True))],
    ids=["gone", "replaced", "too small", "function"],
)
def test_the_plugin_is_not_shown_a_hold_whose_holder_can_never_start(plan, now):
    plan(now, own=hold_on(pod("a")))
    assert plan.shown is None


@pytest.mark.parametrize("name", ["taken", "free"])
def test_a_pod_that_is_held_for_another_run_may_not_be_nominated(plan, name):
    pods = [pod("taken"), make_pod("free", capacity={"runs": 8, "cpu": 8})]
    others = [hold_on(one, make_run(request={"cpu": 8})) for one in pods]
    with pytest.raises(PluginError, match=f"nominated '{name}'"):
        plan(*pods, others=others, pod=name)


@pytest.mark.parametrize(
    ("run", "held"),
    [
        (active(age=59), True),
        (active(age=60), False),
        (active(age=99, left=-59), True),
        (active(age=99, left=-60), False),
        (active(function=True), False),
        (active(age=99, left=5, function=True), True),
    ],
)
def test_a_run_neither_holds_nor_waits_for_a_pod_blocked_by_a_run_not_expected_to_end(plan, run, held):
    pods = [pod("a", active(1), active(1, left=500), run), pod("b")]
    assert (plan(*pods, pod="a", expected_duration=MINUTE).postfilter.hold is not None) is held
    assert plan(*pods, expected_duration=MINUTE).postfilter.left == (set() if held else {"a"})


def test_a_run_leaves_to_later_runs_the_open_pods_that_it_does_not_wait_for(plan):
    a, b, c = pod("a", cpu=7), pod("b", cpu=7), pod("c")
    assert plan(a, b, c, may_hold=frozenset("bc")).postfilter.left == {"b"}
    assert plan(a, b, c, may_hold=frozenset("b")).postfilter.left == {"b"}
    assert plan(a, b).postfilter.left is None
    assert plan(a, b, c, own=hold_on(c)).postfilter.left == set()
    assert plan(c, others=[hold_on(c, make_run(request={"cpu": 8}))]).postfilter.left == set()


@pytest.mark.parametrize(
    ("ages", "asked_for", "again"),
    [
        ([10, 20], None, 40),
        ([10, 20], 39, 39),
        ([10, 20], 41, 40),
        ([10, 20], 0, 40),
        ([59.9], None, 1),
        ([60, 20], None, 40),
        ([60], 90, 90),
    ],
)
def test_the_plugin_is_called_again_at_its_retry_at_or_when_a_run_outlasts_the_expected_duration(
    plan, ages, asked_for, again
):
    held = pod("a", active(8, left=10**6), *(active(1, age=age) for age in ages), cpu=10)
    assert plan(held, pod="a", retry_at=at(asked_for), expected_duration=MINUTE).retry_at == at(again)


def test_no_further_call_is_due_without_an_expected_duration(plan):
    assert plan(pod("a", active()), pod="a").retry_at is None


def closed_while_in_use(pod):
    return Reject("Closed") if pod.name == "closed" or (pod.name == "roomy" and pod.usage) else None


@pytest.mark.parametrize("name", ["closed", "roomy"])
def test_a_pod_rejected_for_more_than_capacity_is_no_candidate_and_may_not_be_nominated(name):
    plan = Planner(fake_plugin("Closing", reasons=["Closed"], filter=closed_while_in_use))
    pods = [pod("a"), pod("closed"), pod("roomy", cpu=12)]
    assert plan.names(*pods) == "a"
    with pytest.raises(PluginError, match=f"nominated '{name}'"):
        plan(*pods, pod=name)


def test_a_resource_that_nobody_uses_does_not_make_a_candidate_worse(plan):
    def with_gpus(one, gpus):
        return replace(one, capacity={**one.capacity, "gpu": gpus})

    plan.run = make_run(request={"cpu": 8, "gpu": 1})
    assert plan.names(with_gpus(pod("a", active(5)), 4), with_gpus(pod("b", active(4)), 1)) == "ba"


def test_filters_are_not_shown_a_deleted_pod_among_the_emptied_ones():
    seen = []
    plan = Planner(fake_plugin("Seeing", filter=lambda snapshot: seen.append(set(snapshot.pods))))
    plan.names(pod("a"), pod("b"))
    plan.names(pod("b"))
    assert seen[-1] == {"b"}


def test_only_changed_pods_are_examined_again(plan, monkeypatch):
    examined = []

    def noting(function):
        return lambda pod, *more: examined.append(pod.name) or function(pod, *more)

    a = pod("a")
    plan.names(a, pod("b"))
    for module, function in ((postfilter, lacks_capacity), (idle_pods, offers_capacity)):
        monkeypatch.setattr(module, function.__name__, noting(function))
    assert plan.names(a, pod("b", active(5))) == "ab"
    assert examined == ["b", "b"]


def test_the_pods_that_a_run_waits_for_follow_the_pods_the_request_and_the_expected_duration(plan):
    random = Random(1)

    def any_pod(name):
        runs = [
            active(
                random.randint(1, 3),
                age=random.choice([0, 30, 60, 200]) + 100,
                left=random.choice([None, None, -70, 5]),
                function=random.random() < 0.1,
            )
            for _ in range(3)
        ]
        return pod(name, *runs, cpu=9)

    pods = {}
    for _ in range(200):
        name = random.choice("abcdef")
        pods[name] = any_pod(name)
        if random.random() < 0.2 and len(pods) > 1:
            del pods[random.choice(list(pods))]
        plan.run = make_run(request={"cpu": random.randint(7, 9)})
        expected = random.choice([None, *(timedelta(seconds=seconds) for seconds in (90, 130, 170, 400))])
        left = plan(*pods.values(), may_hold=frozenset(pods), expected_duration=expected).postfilter.left
        assert left == {
            name
            for name, one in pods.items()
            if not fits_beside_staying(one, plan.run.request, expected, NOW)
        }


def test_a_plan_costs_the_same_however_many_unchanged_pods_have_staying_runs():
    def lines_of_a_plan(number):
        pods = [pod(f"p{index}", active(2, age=100 + index), active(4, left=5)) for index in range(number)]
        snapshot = make_snapshot(*pods)
        plugin = fake_plugin(postfilter=lambda: Nomination(expected_duration=MINUTE))
        runner = Runner(Profile(plugins=(CAPACITY_FILTER, plugin)))
        view = HoldsView(run=LARGE, group=None, order=(), version=0, held={}, may_hold=None)
        runner.plan(LARGE, snapshot, holds=view)
        with counted_lines() as lines:
            runner.plan(LARGE, snapshot, holds=view)
        return lines()

    assert lines_of_a_plan(40) == lines_of_a_plan(4)
