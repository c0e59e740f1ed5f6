"""`why` names the resource, the Run or the time that a Run really waits for."""

from datetime import timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.times import format_time
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask, helps, run_for
from tests.explanation.crowds import sharing_profiles

JOB = {"job": "nightly"}
WITH_JOB = affinity_object(required=[term_object(JOB)])


def actions(answer):
    return [one["text"] for one in answer["explanation"]["actions"]]


# Names that no Pod can advertise


@pytest.mark.parametrize("pods", [0, 1])
@pytest.mark.parametrize(("name", "new"), [("nvidia.com/gpu", "gpu"), ("x" * 55, "another name")])
def test_no_advice_names_a_capacity_that_a_pod_cannot_advertise(scheduler, name, new, pods):
    if pods:
        scheduler.pod()
    scheduler.run("r", requests={name: 1})
    scheduler.settle()
    answer = ask(scheduler)
    assert f"it requests {name}, which no Pod can advertise" in answer["summary"]
    (action,) = actions(answer)
    assert action.startswith(f"Create the Run again so that it requests {new} instead of {name}.")
    assert not [one for one in helps(answer) if f"{name}=" in one]
    assert answer["missingPods"]["pods"] == 0


@pytest.mark.parametrize(
    ("requests", "edits"),
    [
        (["a.io/gpu", "b.io/gpu"], "a.io-gpu instead of a.io/gpu and b.io-gpu instead of b.io/gpu"),
        (["gpu", "a.io/gpu"], "a.io-gpu instead of a.io/gpu"),
        (["a.io/runs"], "a.io-runs instead of a.io/runs"),
        (["gpu", "a.io-gpu", "a.io/gpu"], "another name instead of a.io/gpu"),
    ],
)
def test_a_new_name_is_not_that_of_another_resource(scheduler, requests, edits):
    scheduler.pod()
    scheduler.run("r", requests=dict.fromkeys(requests, 1))
    scheduler.settle()
    assert f"requests {edits}." in actions(ask(scheduler))[0]


@pytest.mark.parametrize("advertised", ["gpu", "cpu"])
def test_the_advice_to_rename_says_where_else_the_name_is_needed(scheduler, advertised):
    scheduler.pod(capacity={advertised: 1})
    scheduler.run("r", requests={"nvidia.com/gpu": 1})
    scheduler.settle()
    (action,) = actions(ask(scheduler))
    assert ("must advertise" in action) == (advertised != "gpu")
    assert "a limit on the old name" in action


def test_the_longest_name_that_a_pod_can_advertise_is_still_offered(scheduler):
    scheduler.pod()
    scheduler.run("r", requests={"x" * 54: 1})
    scheduler.settle()
    assert any("raise spec.capacity" in one for one in actions(ask(scheduler)))


def test_a_what_if_cannot_add_a_pod_that_cannot_exist(scheduler):
    scheduler.pod()
    scheduler.run("r")
    scheduler.settle()
    with pytest.raises(InputError, match=r"no Pod can advertise 'nvidia\.com/gpu'"):
        ask(scheduler, pods=["like=py-0,nvidia.com/gpu=1"])


# The resource that is used up


@pytest.mark.parametrize(
    ("used", "said"),
    [
        ([{"cpu": 4}], "the only Pod of Runtime py is short of cpu."),
        ([{"cpu": 4, "gpu": 1}], "is short of cpu and gpu."),
        ([{"cpu": 4}, {"gpu": 1}], "both Pods of Runtime py are short of cpu or gpu."),
        ([{"cpu": 4}, {"runs": 4}], "are short of cpu or slots."),
        ([{"cpu": 4, "runs": 4}], "is full."),
    ],
)
def test_the_first_sentence_names_what_is_used_up(scheduler, used, said):
    for number, requests in enumerate(used):
        scheduler.pod(f"py-{number}", runs=4, capacity={"cpu": "4096m", "gpu": 1})
        scheduler.run(f"on-{number}", pod=f"py-{number}", requests=requests)
    scheduler.run("r", requests={"cpu": 1, "gpu": 1})
    scheduler.settle()
    answer = ask(scheduler)
    assert answer["explanation"]["sentences"][0].endswith(said)
    assert answer["message"] == 'waiting for available runtime pods for runtime "py"'


def test_a_tied_run_is_told_what_its_pod_lacks(scheduler):
    scheduler.pod(runs=4, capacity={"cpu": 1})
    scheduler.run("first", pod="py-0", requests={"cpu": 1}, labels=JOB)
    scheduler.run("r", requests={"cpu": 1}, affinity=WITH_JOB)
    scheduler.settle()
    assert "it is waiting for cpu on py-0, to which" in ask(scheduler)["summary"]


@pytest.mark.parametrize("cpu", [1, 5])
def test_a_capacity_that_is_not_whole_has_decimals(scheduler, cpu):
    scheduler.pod(runs=4, capacity={"cpu": "4096m"})
    scheduler.run("first", pod="py-0", requests={"cpu": 4})
    scheduler.run("r", requests={"cpu": cpu})
    scheduler.settle()
    assert ask(scheduler)["candidates"][0]["detail"].endswith(" requested > 4.096")


# Targets on another Runtime


def two_steps(scheduler, labels=JOB, first=JOB, **more):
    scheduler.pod(runs=1, capacity={"cpu": 4})
    scheduler.pod("sh-0", runtime="sh", capacity={"cpu": 4})
    scheduler.run("step-1", runtime="sh", pod="sh-0", labels=first, **more)
    scheduler.run("r", labels=labels, affinity=WITH_JOB, **more)
    scheduler.settle()
    return ask(scheduler)


def test_a_step_is_told_to_wait_for_the_step_on_another_runtime_and_then_starts(scheduler):
    answer = two_steps(scheduler)
    assert "matches only Runs of other Runtimes, such as step-1 of Runtime sh," in answer["summary"]
    assert actions(answer) == ["Wait until the Run step-1 ends."]
    scheduler.change("step-1", status={"phase": "Succeeded"})
    scheduler.settle()
    assert ask(scheduler)["pod"] == "py-0"


def test_waiting_does_not_help_a_run_that_does_not_match_its_own_term(scheduler):
    answer = two_steps(scheduler, labels={})
    assert "such as step-1 of Runtime sh" in answer["summary"]
    assert "Waiting for them to end does not help" in answer["summary"]
    assert not [one for one in helps(answer) if one.startswith("wait")]


def test_waiting_for_the_target_can_be_combined_with_waiting_for_capacity(scheduler):
    two_steps(scheduler)
    scheduler.run("other", pod="py-0")
    scheduler.settle()
    assert "wait: the Run step-1 ends and the Runs on py-0 end" in helps(ask(scheduler))


def test_a_target_that_also_counts_against_the_limit_ends_only_once():
    labels = {**JOB, "tenant": "y"}
    answer = two_steps(SteppedScheduler(sharing_profiles()), labels, labels, requests={"cpu": 2})
    assert helps(answer)[0].startswith("wait: ")


@pytest.mark.heavy
def test_a_target_that_stays_brings_the_warning_of_a_long_wait(scheduler):
    two_steps(scheduler)
    run_for(scheduler, 3600)
    assert "It waits behind the long-running Run step-1" in ask(scheduler)["summary"]


def test_a_run_that_is_also_too_large_is_told_to_wait_for_the_target(scheduler):
    scheduler.pod()
    scheduler.pod("sh-0", runtime="sh")
    scheduler.run("step-1", runtime="sh", pod="sh-0", labels=JOB)
    scheduler.run("large", labels=JOB, affinity=WITH_JOB, requests={"gpu": 1})
    scheduler.settle()
    answer = ask(scheduler, "large")
    assert "such as step-1 of Runtime sh" in answer["summary"]
    assert "Waiting alone does not help" in answer["summary"]
    assert any("and wait until the Run step-1 ends" in one for one in actions(answer))


def test_only_the_term_that_waiting_does_not_meet_needs_a_new_run(scheduler):
    scheduler.pod(runs=4)
    scheduler.pod("sh-0", runtime="sh")
    scheduler.run("step-1", runtime="sh", pod="sh-0", labels=JOB)
    both = affinity_object(required=[term_object(JOB), term_object({"app": "db"})])
    scheduler.run("r", labels=JOB, affinity=both)
    scheduler.settle()
    first, *others = actions(ask(scheduler))
    assert first.startswith("Make sure that a Run with app=db starts on a Pod that can take this Run too")
    assert first.endswith("such as py-0, and wait until the Run step-1 ends.")
    assert not [one for one in others if "job=nightly" in one]


@pytest.mark.heavy
def test_no_run_is_to_be_started_that_would_wait_for_the_same_target(scheduler):
    scheduler.pod(runs=4)
    scheduler.pod("sh-0", runtime="sh")
    scheduler.run("step-1", runtime="sh", pod="sh-0", labels=JOB)
    scheduler.run("r", labels=JOB, affinity=WITH_JOB)
    run_for(scheduler, 3600)
    assert "drops the required runAffinity term" in actions(ask(scheduler))[0]


# A stateful plugin beside a retry_at


def with_rules(profiles, *rules):
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, *rules))
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.run("r")
    scheduler.settle()
    return ask(scheduler)


@pytest.mark.parametrize("order", [1, -1])
def test_a_stateful_plugin_does_not_hide_the_end_of_a_window(profiles, scheduler, order):
    end = scheduler.now.wall + timedelta(hours=1)

    def window(pod, snapshot):
        return Reject("Window", retry_at=end) if pod.name == "py-0" and snapshot.now < end else None

    def resting(pod):
        return Reject("Resting") if pod.name == "py-1" else None

    rules = [
        fake_plugin("Window", filter=window, reasons=["Window"]),
        fake_plugin("Rest", filter=resting, reasons=["Resting"], stateful=True),
    ]
    answer = with_rules(profiles, *rules[::order])
    assert any(f"until {format_time(end)}" in one for one in actions(answer))
    assert answer["help"]["suggestions"][0]["pod"] == "py-0"


@pytest.mark.parametrize("timed", [True, False])
def test_only_its_own_retry_at_lifts_the_rejection_of_a_stateful_plugin(profiles, scheduler, timed):
    end = scheduler.now.wall + timedelta(hours=1)
    no = Reject("Resting", retry_at=end if timed else None)
    answer = with_rules(profiles, fake_plugin(filter=lambda pod: no, reasons=["Resting"], stateful=True))
    assert helps(answer) == ([f"wait: it waits until {format_time(end)}"] if timed else [])
