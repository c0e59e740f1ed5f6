"""A Run is placed only if the state that `prefilter` gives at that moment allows it."""

from itertools import count

import pytest

from kruntimes_core import InvalidRun, Reject
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.testing import Cluster, make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.paced_recheck import FORMS, Form

NO = Reject("Frozen")
_TIMES = count()
STATES = FORMS | {"with a time": Form(lambda names: (names, next(_TIMES)), lambda state: state[0])}
SNAPSHOT = make_snapshot(*[make_pod(f"py-{number}") for number in range(5)])


def freeze(closed, form, hook):
    """Return a plugin that keeps Runs off the Pods in `closed`, or in `admit` off all Pods if it has any."""
    make, read = STATES[form]
    hooks = {
        "admit": lambda state: NO if read(state) else None,
        "filter": lambda pod, state: NO if pod.name in read(state) else None,
    }
    return fake_plugin(reasons=["Frozen"], prefilter=lambda: make(frozenset(closed)), **{hook: hooks[hook]})


def runner_of(*plugins):
    """Return a runner that has cached the results of a first plan."""
    runner = Runner(Profile(plugins=plugins))
    assert runner.plan(make_run("first"), SNAPSHOT).pod.name == "py-0"
    return runner


@pytest.mark.parametrize("hook", ["admit", "filter"])
@pytest.mark.parametrize("form", STATES)
def test_runs_wait_from_the_start_of_a_freeze_and_start_after_its_end(form, hook):
    cluster = Cluster()
    cluster.enable(freeze(closed := set(), form, hook))
    cluster.pods("py-0", "py-1", runs=4)
    assert cluster.place("before").pod == "py-0"
    closed.update(["py-0", "py-1"])
    waiting = [cluster.place(name) for name in "abc"]
    assert [(run.pod, run.reason) for run in waiting] == [(None, "Frozen")] * 3
    closed.clear()
    cluster.advance(300)
    assert all(cluster.run(name).pod for name in "abc")


@pytest.mark.parametrize("form", STATES)
def test_a_run_goes_to_a_pod_that_the_new_state_leaves_open(form):
    runner = runner_of(freeze(closed := set(), form, "filter"))
    closed.update(["py-0", "py-1"])
    assert runner.plan(make_run("r"), SNAPSHOT).pod.name == "py-2"


@pytest.mark.parametrize("hook", ["admit", "filter"])
@pytest.mark.parametrize("form", ["value", "list"])
def test_the_check_of_a_changed_pod_uses_the_new_state(form, hook):
    runner = runner_of(freeze(closed := set(), form, hook))
    assert runner.check(make_run("r"), SNAPSHOT, "py-0").pod.name == "py-0"
    closed.add("py-0")
    assert runner.check(make_run("r"), SNAPSHOT, "py-0") is None


@pytest.mark.parametrize(("make", "prefilters"), [(lambda _: 1, 1), (lambda time: [time], 1), (int, 2)])
def test_a_state_that_is_the_same_or_differs_at_each_call_causes_no_new_plan(make, prefilters):
    states = []
    filtered = []
    runner = runner_of(
        fake_plugin(
            prefilter=lambda: states.append(make(len(states))) or states[-1],
            filter=lambda pod, state: filtered.append(pod.name),
        )
    )
    assert len(states) == 1
    filtered.clear()
    result = runner.plan(make_run("r"), SNAPSHOT)
    assert len(states) == 1 + prefilters
    assert set(filtered) == {"py-0"}
    assert result.prefilter_state.states == (states[1],)  # which `reserve` gets


def test_a_state_that_closes_another_pod_at_each_call_causes_no_loop():
    turns = count(-1)
    runner = runner_of(
        fake_plugin(
            reasons=["Frozen"],
            prefilter=lambda: [f"py-{next(turns)}"],
            filter=lambda pod, state: NO if pod.name in state else None,
        )
    )
    assert runner.plan(make_run("r"), SNAPSHOT).pod.name == "py-0"
    assert next(turns) == 2


def test_the_second_plan_uses_no_cached_state_of_another_plugin():
    second = {"py-4"}
    other = fake_plugin(
        "Other",
        reasons=["Frozen"],
        prefilter=lambda: list(second),
        filter=lambda pod, state: NO if pod.name in state else None,
    )
    runner = runner_of(freeze(first := set(), "value", "filter"), other)
    first.add("py-0")
    second.add("py-1")
    assert runner.plan(make_run("r"), SNAPSHOT).pod.name == "py-2"


def test_a_scorer_gets_a_changed_state_at_once():
    liked = ["py-0"]
    runner = runner_of(
        fake_plugin(prefilter=lambda: liked[-1], score=lambda pod, state: int(pod.name == state))
    )
    liked.append("py-3")
    assert runner.plan(make_run("r"), SNAPSHOT).pod.name == "py-3"


def test_a_prefilter_that_now_raises_places_no_run():
    errors = []

    def prefilter():
        if errors:
            raise errors[-1]

    runner = runner_of(fake_plugin(prefilter=prefilter))
    errors.append(OSError("unreadable"))
    with pytest.raises(PluginError, match="unreadable"):
        runner.plan(make_run("r"), SNAPSHOT)
    errors.append(InvalidRun("Banned", "by the list"))
    assert runner.plan(make_run("r"), SNAPSHOT).reason == "Banned"
