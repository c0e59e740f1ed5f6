"""The event loop waits for each call of the engine, so a call that concerns all waiting Runs must be short.

With 30,000 waiting Runs, a quarter of a second leaves 8 microseconds for each Run.
"""

import pytest
from counting.crowd import Surroundings
from counting.effort import counted_lines

from kruntimes_core.engine import events
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins

MOST_LINES_FOR_EACH_RUN = 100
FEW, MORE = 20, 40


def with_all(*more):
    competing = map(active_plugin, ("Backfill", "FairShare", "PrioritySort"))
    return profiles_of(*supplied_plugins(), *competing, *more)


def with_defaults():
    return profiles_of(*supplied_plugins())


def with_a_broken_plugin():
    return with_all(fake_plugin(prefilter=lambda labels: labels["missing"]))


def long_queue(profiles, waiting, *, planned=True):
    """Return a scheduler with a full Pod, and so many waiting Runs that each have a request of their own."""
    site = Surroundings(profiles)
    site.see_pod("py-0", runs=1, capacity={"memory": 1000})
    site.see_run("active", pod="py-0")
    for number in range(waiting):
        labels = {"tenant": f"t{number % 2}", "priority": str(number % 3)}
        site.see_run(f"r{number}", request={"runs": 1, "memory": number + 1}, labels=labels)
    if planned:
        site.scheduler.work()
    return site


def forbid_workspaces(engine, now):
    engine.handle(events.WorkspacesListed(observations=(), forbidden=True), now)


def lines_for_each_run(site_with, action):
    def lines(waiting):
        scheduler = site_with(waiting).scheduler
        step = action(scheduler.engine, scheduler.now)
        with counted_lines() as count:
            step()
        return count()

    return (lines(MORE) - lines(FEW)) / (MORE - FEW)


@pytest.mark.parametrize(
    ("before", "after", "planned"),
    [
        (with_all, with_all, True),
        (with_all, with_all, False),
        (with_all, with_defaults, True),
        (with_defaults, with_all, True),
        (with_a_broken_plugin, with_all, True),
    ],
)
def test_a_reload_takes_a_few_lines_for_each_run(before, after, planned):
    def reload(engine, now):
        profiles = after()
        return lambda: engine.reload(profiles, now)

    lines = lines_for_each_run(lambda waiting: long_queue(before(), waiting, planned=planned), reload)

    assert 0 < lines <= MOST_LINES_FOR_EACH_RUN


def test_a_reload_keeps_the_sums_of_the_active_runs():
    def reload(engine, now):
        profiles = with_all()
        return lambda: engine.reload(profiles, now)

    def with_active_runs(count):
        site = Surroundings(with_all())
        site.see_pod("py-0", runs=count)
        site.make_runs(count, "active", pod="py-0", labels={f"label-{number}": "a" for number in range(5)})
        return site

    assert 0 < lines_for_each_run(with_active_runs, reload) <= MOST_LINES_FOR_EACH_RUN


def test_the_first_work_after_a_reload_takes_a_few_lines_for_each_run():
    def first_work(engine, now):
        engine.reload(with_all(), now)
        return lambda: engine.take(now)

    assert lines_for_each_run(lambda waiting: long_queue(with_all(), waiting), first_work) <= 18


def test_a_change_that_concerns_all_runs_takes_a_few_lines_for_each():
    def change(engine, now):
        return lambda: forbid_workspaces(engine, now)

    assert 0 < lines_for_each_run(lambda waiting: long_queue(with_all(), waiting), change) <= 120


@pytest.mark.parametrize("change", ["suspend", "resume"])
def test_the_queue_of_a_paused_namespace_is_left_as_it_is(change):
    def change_and_take(engine, now):
        if change == "resume":
            engine.suspend(NAMESPACE, now)
            assert engine.take(now) is None
        return lambda: (getattr(engine, change)(NAMESPACE, now), engine.take(now))

    lines = lines_for_each_run(
        lambda waiting: long_queue(with_defaults(), waiting, planned=False), change_and_take
    )

    assert lines <= 6


CHANGES = {
    "reload": lambda engine, now: engine.reload(with_all(), now),
    "same plugins": lambda engine, now: engine.reload(engine.profiles, now),
    "workspaces forbidden": forbid_workspaces,
    "suspend": lambda engine, now: engine.suspend(NAMESPACE, now),
}


@pytest.mark.parametrize("change", CHANGES)
def test_the_runs_of_a_tenant_keep_their_order(change):
    site = long_queue(with_all(), 12)
    scheduler = site.scheduler

    CHANGES[change](scheduler.engine, scheduler.now)
    site.see_pod("py-1", runs=4, capacity={"memory": 1000})
    if change == "suspend":
        scheduler.work()
        scheduler.engine.resume(NAMESPACE, scheduler.now)
    scheduler.work()

    # Each tenant gets two slots, for its Runs of the highest priority.
    assert {entry.run.name for entry in scheduler.engine.runs if entry.assumption} == {
        "r2",
        "r8",
        "r5",
        "r11",
    }
