"""A Pod that the guard has retired takes only the Runs that are tied to it, and only until it is empty."""

import pytest

from harness import SteppedScheduler
from kruntimes_core.model.metadata import RETIRED
from kruntimes_core.testing import plugins
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.objects import affinity_object, term_object
from tests.engine.retired_pods import BY_THE_GUARD, DATABASE, DRAINED, IN_WORKSPACE, LABELLED, SANDBOX, near
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, holds, scheduler_with, submit


def retire(scheduler, pod):
    scheduler.server.change(PODS, NAMESPACE, pod, {"metadata": BY_THE_GUARD})


@pytest.fixture
def alone():
    """A scheduler without the other filters, which would hide a Run that this one wrongly accepts."""
    return SteppedScheduler(plugins.profiles_of(plugins.supplied_plugins()[0]))


@pytest.mark.parametrize(
    ("marks", "run", "placed"),
    [
        (BY_THE_GUARD, near(SANDBOX), True),
        (BY_THE_GUARD, IN_WORKSPACE, True),
        (BY_THE_GUARD, {}, False),
        (BY_THE_GUARD, near(DATABASE), False),
        (BY_THE_GUARD, near(SANDBOX, DATABASE), False),
        (BY_THE_GUARD, {"labels": {"app": "new"}, **near({"app": "new"})}, False),
        (BY_THE_GUARD, {"affinity": affinity_object(preferred=[(1, term_object(SANDBOX))])}, False),
        (BY_THE_GUARD, {"workspace": "elsewhere"}, False),
        (BY_THE_GUARD, {"workspace": "lost"}, False),
        (BY_THE_GUARD | {"ready": False}, near(SANDBOX), False),
        (LABELLED, near(SANDBOX), True),
        (LABELLED, {}, False),
        (DRAINED, near(SANDBOX), False),
        (DRAINED, IN_WORKSPACE, False),
        ({"labels": {RETIRED: "false"}}, {}, True),
    ],
)
def test_only_a_tied_run_goes_to_a_retired_pod(alone, marks, run, placed):
    alone.pod("py-0", runs=4, **marks)
    alone.pod("py-1")
    alone.run("sandbox", labels=SANDBOX, pod="py-0")
    alone.run("db", labels=DATABASE, pod="py-1")
    alone.workspace("ws")
    alone.workspace("elsewhere", bound_pod="py-1")
    alone.workspace("lost", phase="Lost")
    alone.run("r", **run)
    alone.settle()
    assert alone.pod_of("r") == ("py-0" if placed else None)


@pytest.mark.parametrize("tie", [near(SANDBOX), IN_WORKSPACE])
def test_a_tied_run_starts_when_a_slot_is_free_but_not_when_the_pod_is_empty(alone, tie):
    alone.pod(runs=2, **BY_THE_GUARD)
    alone.workspace()
    alone.run("sandbox", labels=SANDBOX, pod="py-0")
    alone.run("untied")
    for name in ("first", "second", "third"):
        alone.run(name, **tie)
        alone.settle()
    assert (alone.pod_of("first"), alone.pod_of("second")) == ("py-0", None)

    alone.end("first")
    alone.settle()
    assert (alone.pod_of("second"), alone.pod_of("third")) == ("py-0", None)

    alone.end("sandbox")
    alone.end("second")
    while alone.deliver():
        pass
    alone.settle()
    assert (alone.pod_of("third"), alone.pod_of("untied")) == (None, None)
    assert alone.engine.find(NAMESPACE, "third").equivalence_class.message.reason == "PodDrained"


def test_a_call_that_waits_for_a_drained_pod_starts_when_the_guard_retires_it(scheduler):
    scheduler.pod(runs=2, **DRAINED)
    scheduler.run("sandbox", labels=SANDBOX, pod="py-0")
    scheduler.run("call", **near(SANDBOX))
    scheduler.settle()
    assert scheduler.pod_of("call") is None
    retire(scheduler, "py-0")
    scheduler.settle()
    assert scheduler.pod_of("call") == "py-0"


def test_a_run_starts_when_its_workspace_is_bound_to_the_retired_pod(alone):
    alone.pod(runs=2, **BY_THE_GUARD)
    alone.run("old", pod="py-0")
    alone.run("r", **IN_WORKSPACE)
    alone.settle()
    alone.workspace()
    alone.settle()
    assert alone.pod_of("r") == "py-0"


def test_a_hold_leaves_a_retired_pod_and_the_calls_of_its_sandbox_go_on():
    scheduler = scheduler_with(backfill(), pods=("py-0", "py-1"))
    for pod in ("py-0", "py-1"):
        submit(scheduler, f"on-{pod}", 4, timeout=100, pod=pod, labels={"on": pod})
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    retire(scheduler, "py-0")
    submit(scheduler, "large-call", 8, **near({"on": "py-0"}))
    submit(scheduler, "call", 1, timeout=900, **near({"on": "py-0"}))
    assert (holds(scheduler), scheduler.pod_of("call")) == ({"large": "py-1"}, "py-0")


def test_calls_that_wait_for_different_sandboxes_to_start_share_one_class(scheduler):
    scheduler.pod(runs=2)
    for number in range(5):
        scheduler.run(f"call-{number}", **near({"sandbox": str(number)}))
    scheduler.settle()
    classes = {scheduler.engine.find(NAMESPACE, f"call-{number}").equivalence_class for number in range(5)}
    assert [one.size for one in classes] == [5]
