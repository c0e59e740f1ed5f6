"""A prefilter may keep `targets` in its state, for a later hook to read."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, Targets
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing import matching
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

DB = matching(app="db")


@dataclass(frozen=True)
class AlwaysEqual:
    targets: Targets = field(compare=False)

    def __call__(self) -> bool:
        return self.targets.any(DB)


STATES: dict[str, Callable[[Targets], Callable[[], bool]]] = {
    "a closure": lambda targets: lambda: targets.any(DB),
    "a field that is not compared": lambda targets: AlwaysEqual(targets),
}
"""Prefilters. Calling the state tells whether a database runs."""


def near_db(state: Callable[[], bool]) -> Reject | None:
    return None if state() else Reject("NoDatabase")


def scheduler_with(profiles: Profiles, state: str, **hooks: Any) -> SteppedScheduler:
    plugin = fake_plugin(prefilter=STATES[state], reasons=["NoDatabase"], weight=10, **hooks)
    return SteppedScheduler(profiles_of(*profiles.all[0].plugins, plugin))


def start_db(scheduler: SteppedScheduler) -> None:
    scheduler.run("db", labels={"app": "db"}, runtime="js", pod="js-0")
    scheduler.settle()


def behind_a_full_pod(scheduler: SteppedScheduler) -> None:
    """Two Runs wait, and no hook but prefilter has got their state yet."""
    scheduler.pod("py-0", runs=2)
    scheduler.run("x", pod="py-0", requests={"runs": "2"})
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.settle()


@pytest.mark.parametrize("state", STATES)
def test_a_new_target_wakes_runs_whose_filter_reads_the_targets_through_its_state(
    profiles: Profiles, state: str
) -> None:
    scheduler = scheduler_with(profiles, state, filter=near_db)
    behind_a_full_pod(scheduler)
    scheduler.end("x")
    scheduler.settle()
    assert scheduler.pod_of("r1") is None
    start_db(scheduler)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2"), scheduler.engine.counters.rescues) == (
        "py-0",
        "py-0",
        0,
    )


@pytest.mark.parametrize("hook", ["filter", "reserve"])
@pytest.mark.parametrize("state", STATES)
def test_targets_kept_in_a_state_do_not_include_a_run_that_has_since_ended(
    profiles: Profiles, state: str, hook: str
) -> None:
    scheduler = scheduler_with(profiles, state, **{hook: near_db})
    start_db(scheduler)
    behind_a_full_pod(scheduler)
    scheduler.end("db")
    scheduler.end("x")
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == (None, None)


SCORERS: dict[str, dict[str, Any]] = {
    "score": {"score": lambda pod, state: 100 * (pod.name == "py-2" and state())},
    "normalize": {
        "score": lambda pod: int(pod.name == "py-2"),
        "normalize": lambda scores, state: [100 * (one and state()) for one in scores],
    },
}


@pytest.mark.parametrize("hook", SCORERS)
@pytest.mark.parametrize("state", STATES)
def test_a_scorer_reads_the_targets_of_its_own_cycle(profiles: Profiles, state: str, hook: str) -> None:
    scheduler = scheduler_with(profiles, state, **SCORERS[hook])
    behind_a_full_pod(scheduler)
    start_db(scheduler)
    scheduler.pod("py-1")
    scheduler.pod("py-2")
    scheduler.settle()
    assert scheduler.pod_of("r1") == "py-2"


def test_a_state_that_does_not_keep_the_targets_depends_only_on_what_was_read() -> None:
    plugin = fake_plugin(
        prefilter=lambda targets: {"db": targets.any(DB)},
        filter=lambda state: near_db(lambda: state["db"]),
        reasons=["NoDatabase"],
    )
    scheduler = SteppedScheduler(profiles_of(plugin))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.run("other", runtime="js", pod="js-0")
    scheduler.settle()
    assert scheduler.cycles == 1
