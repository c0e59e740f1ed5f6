"""A Run is told to wait for other Runs only if their end would lift its rejection by `admit`."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask


def advice(profiles, admit, *active, **declared):
    plugin = fake_plugin("Seats", admit=admit, reasons=["NoSeat"], **declared)
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, plugin))
    scheduler.pod("a", runs=8)
    for licence in active:
        scheduler.run(f"uses-{licence}", pod="a", labels={"licence": licence})
    scheduler.run("r")
    scheduler.settle()
    return " ".join(action["text"] for action in ask(scheduler)["explanation"]["actions"])


def seats(free):
    def admit(namespace_usage):
        used = (namespace_usage.of("licence", name).get("runs", 0) for name in ("matlab", "maple"))
        return Reject("NoSeat") if any(count >= free for count in used) else None

    return admit


@pytest.mark.parametrize("active", [[], ["other"], ["matlab"]])
def test_no_run_is_awaited_if_the_seats_are_used_outside_the_cluster(profiles, active):
    assert advice(profiles, seats(free=0), *active).startswith("Change the Run or the cluster")


@pytest.mark.parametrize("active", [["matlab"], ["matlab", "maple"]])
def test_the_runs_that_use_the_seats_are_awaited(profiles, active):
    assert advice(profiles, seats(free=1), *active).startswith("Wait until other Runs end")


def test_nothing_is_claimed_about_what_a_stateful_plugin_counts(profiles):
    expected = "Wait for the plugin Seats, which decides by its own state."
    assert advice(profiles, seats(free=0), stateful=True) == expected
