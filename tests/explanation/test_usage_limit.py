"""A Run is told to wait for other Runs only if their end would lift its rejection by `admit`."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask
from tests.explanation.obstacles import with_plugins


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


def fair_share(limits):
    return f"{{name: FairShare, arguments: {{limits: {{y: {limits}}}}}}}"


def quota(team="{}", licence="{}"):
    return f"{{name: Quota, arguments: {{limits: {{team: {{ml: {team}}}, licence: {{x: {licence}}}}}}}}}"


@pytest.mark.parametrize(
    ("plugins", "expected"),
    [
        (
            [fair_share("{cpu: 2}"), quota(team="{cpu: 3}")],
            "both limits that the Run alone exceeds: the limit 2 of cpu for tenant=y in the plugin FairShare,"
            " and the limit 3 of cpu for team=ml in the plugin Quota",
        ),
        (
            [quota(team="{cpu: 3, runs: 1}", licence="{cpu: 1}")],
            "all 3 limits that the Run alone exceeds: the limit 3 of cpu for team=ml in the plugin Quota,"
            " the limit 1 of runs for team=ml in the plugin Quota,"
            " and the limit 1 of cpu for licence=x in the plugin Quota",
        ),
        (
            [fair_share("{cpu: 2}"), quota(team="{cpu: 4}")],
            "the limit of the tenant y in the plugin FairShare",
        ),
    ],
    ids=["two plugins", "one plugin", "one limit"],
)
def test_each_limit_that_blocks_a_run_for_good_is_to_be_raised(plugins, expected):
    scheduler = with_plugins(", ".join(plugins))
    scheduler.run("r", requests={"cpu": 4, "runs": 2}, labels={"tenant": "y", "team": "ml", "licence": "x"})
    scheduler.settle()
    assert ask(scheduler)["explanation"]["actions"][0]["text"] == f"Ask an operator to raise {expected}."


@pytest.mark.parametrize(
    ("fields", "cause", "action"),
    [
        ({"requests": {"cpu": 100}}, "it requests cpu=100, which is more", "Create the Run again so that"),
        ({"runtime": "pyy"}, "Runtime pyy has no Pods", "If you meant the Runtime py"),
        ({"workspace": "nope"}, "it is waiting for its persistent workspace", "Make sure that the workspace"),
        ({"runtime": "go"}, "the only Pod of Runtime go is not ready", "Wait for 1 starting Pod"),
        ({"requests": {"cpu": 4}}, None, "Wait until other Runs end"),
    ],
    ids=["too large", "no Pods", "no workspace", "unready", "only full"],
)
def test_a_full_limit_hides_no_cause_that_waiting_cannot_end(fields, cause, action):
    scheduler = with_plugins(quota(licence="{runs: 1}"))
    scheduler.pod("go-0", runtime="go")
    scheduler.ready("go-0", False)
    scheduler.pod("py-9", runs=8, capacity={"cpu": 4})
    scheduler.run("first", pod="py-9", requests={"cpu": 4}, labels={"licence": "x"})
    scheduler.run("r", labels={"licence": "x"}, **fields)
    scheduler.settle()
    answer = ask(scheduler)
    assert answer["reason"] == "LimitReached"
    assert (f"Even without that, it could not start: {cause or ''}" in answer["summary"]) == bool(cause)
    assert answer["explanation"]["actions"][0]["text"].startswith(action)
