"""What the replays of one explanation cost."""

from __future__ import annotations

from harness import SteppedScheduler, watched
from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask, helps
from tests.explanation.crowds import sharing_profiles


def test_a_run_that_reserve_refuses_on_one_pod_takes_few_plans() -> None:
    picky = fake_plugin(
        "Picky", reasons=["No"], reserve=lambda pod: Reject("No") if pod.name == "free" else None
    )
    noting, calls = watched(profiles_of(*sharing_profiles().all[0].plugins, picky))
    scheduler = SteppedScheduler(noting)
    scheduler.pod("free", runs=1)
    scheduler.pod("full", runs=1)
    scheduler.run("on-full", pod="full")
    scheduler.run("r")
    scheduler.settle()
    calls.clear()
    answer = ask(scheduler)
    assert not answer["help"]["queueTooLong"]
    assert helps(answer)[0] == "wait: the Runs on full end"
    assert calls.count("admit") < 40  # Each plan calls it once.
