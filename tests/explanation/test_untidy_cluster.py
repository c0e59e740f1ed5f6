"""Answers beside Pods of an older template, and with filters that read an age or a watched object."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask, helps
from tests.explanation.untidy import POLICY, add_pod, set_policy, warm_up

LEAVING = ["Failed", "Terminating"]


def full_pod(*rules, waiting=1, **requests):
    """An old Pod whose two slots are in use, and a queue that ends with `r`."""
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), *rules))
    add_pod(scheduler, "py-0", 3600, capacity={"runs": 2, "cpu": 4})
    scheduler.run("busy", pod="py-0", requests={"runs": 2})
    for name in [*(f"q{number}" for number in range(waiting - 1)), "r"]:
        scheduler.run(name, requests=requests)
    scheduler.settle()
    return scheduler


def actions(answer):
    return [(action["text"].split(". ")[0], action["command"]) for action in answer["explanation"]["actions"]]


@pytest.mark.parametrize("state", LEAVING)
@pytest.mark.parametrize("old", [{"runs": 8, "cpu": 8}, {"runs": 1}])
def test_a_leaving_pod_is_not_the_model_of_a_new_one(state, old):
    scheduler = full_pod(waiting=4, cpu=1)
    for name in ("old-0", "old-1"):
        add_pod(scheduler, name, 7200, state, capacity=old)
    scheduler.advance(60)
    answer = ask(scheduler)
    assert answer["missingPods"]["text"] == "2 more Pods like py-0 would start 4 waiting Runs"
    assert helps(answer)[1].startswith("the fleet: 2 more Pods like py-0 start")
    assert actions(answer)[1][1] == "kruntimes scale py --add 1 -n team-a"


def test_an_ended_pod_is_the_last_choice_for_a_model(scheduler):
    add_pod(scheduler, "ended", state="Failed", runs=8)
    scheduler.run("r")
    scheduler.settle()
    assert ask(scheduler)["missingPods"]["text"] == "1 more Pod like ended would start 1 waiting Run"
    add_pod(scheduler, "terminating", state="Terminating")
    scheduler.settle()
    assert ask(scheduler)["missingPods"]["like"] == "terminating"


@pytest.mark.parametrize(
    "change", [{"status": {"phase": "Failed"}}, {"metadata": {"deletionTimestamp": "2026-01-02T04:00:00Z"}}]
)
def test_a_large_pod_gives_the_reason_only_until_it_leaves(scheduler, change):
    def seen():
        scheduler.settle()
        answer = ask(scheduler)
        (row,) = scheduler.engine.pending.listing(scheduler.now).groups
        assert (row.reason, row.tier.value) == (answer["reason"], answer["tier"])
        assert scheduler.status("r")["message"] == answer["message"]
        return answer["reason"], answer["tier"]

    scheduler.pod("small", runs=1)
    scheduler.pod("large", runs=4, phase="Pending", ready=False)
    scheduler.run("r", requests={"runs": 2})
    assert seen() == ("PodNotRunning", "now")
    scheduler.server.change(PODS, NAMESPACE, "large", change)
    scheduler.advance(60)
    assert seen() == ("PodTooSmall", "never")
    scheduler.delete("large", kind=PODS)
    scheduler.settle()
    scheduler.pod("next", runs=4, ready=False)
    scheduler.advance(60)
    assert seen() == ("PodNotReady", "now")


def test_an_ended_pod_gives_the_reason_of_a_run_that_is_tied_to_it(scheduler):
    scheduler.pod("py-1")
    add_pod(scheduler, "py-0", state="Failed")
    scheduler.workspace(bound_pod="py-0")
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    assert ask(scheduler)["reason"] == "PodNotRunning"
    assert scheduler.status("r")["message"].endswith("none is ready")


@pytest.mark.parametrize("polls", [False, True])
def test_a_new_pod_is_judged_after_its_warm_up(polls):
    scheduler = full_pod(warm_up(polls), waiting=2)
    scheduler.advance(60)
    answer = ask(scheduler)
    assert helps(answer)[1].startswith("the fleet: one more Pod like py-0 starts (with a warm-up of 20s)")
    assert answer["missingPods"]["text"].endswith("would start 2 waiting Runs (with a warm-up of 20s)")
    assert actions(answer)[1] == (
        "Or add 1 Pod, so that it can start (a new Pod takes Runs only after a warm-up of 20s)",
        "kruntimes scale py --add 1 -n team-a",
    )


def test_a_pod_that_is_warming_up_already_is_not_missing():
    scheduler = full_pod(warm_up(), waiting=3)
    add_pod(scheduler, "py-young", 10, capacity={"runs": 2, "cpu": 4})
    scheduler.settle()
    assert ask(scheduler)["missingPods"]["text"].startswith("1 more Pod like py-0 would start 1 waiting Run ")
    assert any("one more Pod" in text for text in helps(ask(scheduler)))
    assert not any("more Pod" in text for text in helps(ask(scheduler, "q0")))


def test_the_pods_are_compared_after_their_warm_up():
    young = warm_up().hooks["filter"].function
    rule = fake_plugin(
        "Rule",
        reasons=["Young", "No"],
        filter=lambda pod, snapshot: young(pod, snapshot) or (Reject("No") if pod.node == "bad" else None),
    )
    scheduler = full_pod(rule)
    for name in ("bad-0", "bad-1"):
        add_pod(scheduler, name, 3600, capacity={"runs": 2, "cpu": 4}, node="bad")
    scheduler.settle()
    text = ask(scheduler)["missingPods"]["text"]
    assert text.startswith("1 more Pod like py-0 would start")
    assert "Rule would reject a new Pod like bad-0" in text


@pytest.mark.parametrize("until", [NOW + timedelta(hours=1), datetime.max.replace(tzinfo=UTC)])
def test_a_rejection_that_no_age_lifts_is_no_warm_up(until):
    rule = fake_plugin("Night", reasons=["No"], filter=lambda: Reject("No", retry_at=until))
    missing = ask(full_pod(rule))["missingPods"]
    assert missing["text"] == "adding Pods like py-0 does not help the waiting Runs"


def with_greatest_age(other_rule):
    def reject(pod, snapshot):
        return Reject("Old") if snapshot.now - pod.created >= timedelta(days=1) else other_rule(pod, snapshot)

    return fake_plugin("Rule", reasons=["Old", "Young", "Window"], filter=reject)


@pytest.mark.parametrize("others", [[], [warm_up()]])
@pytest.mark.parametrize("hours", [1, 48])
def test_an_age_at_which_the_filter_still_rejects_the_pod_is_no_warm_up(hours, others):
    rule = with_greatest_age(lambda *_: Reject("Window", retry_at=NOW + timedelta(hours=hours)))
    scheduler = full_pod(rule, *others)
    scheduler.advance(60)
    assert "warm-up" not in str(ask(scheduler))


@pytest.mark.parametrize("polls", [False, True])
def test_a_filter_may_have_both_a_warm_up_and_a_greatest_age(polls):
    scheduler = full_pod(with_greatest_age(warm_up(polls).hooks["filter"].function))
    assert ask(scheduler)["missingPods"]["text"].endswith("(with a warm-up of 20s)")


@pytest.mark.parametrize("name", ["GPU", "gpus", "mem"])
def test_the_advertised_resources_are_named_before_the_advice_to_add_one(scheduler, name):
    scheduler.pod(capacity={"gpu": 1, "memory": 8})
    add_pod(scheduler, "old", state="Failed", capacity={name: 1})
    scheduler.run("r", requests={name: 1})
    scheduler.settle()
    assert ask(scheduler)["explanation"]["sentences"][1] == (
        f"The Pods do not advertise {name}, only gpu, memory, runs."
        " If you meant one of these, request it in a new Run: a second name would overcommit it."
    )


def test_no_other_name_is_offered_if_the_run_requests_all_that_is_advertised():
    answer = ask(full_pod(cpu=1, gpu=1))
    assert answer["explanation"]["sentences"][1] == "The Pods do not advertise gpu, only cpu, runs."
    assert "advertise" not in ask(full_pod(cpu=5))["summary"]


@pytest.mark.parametrize(("provides", "cpu"), [((), 1), (("capacity",), 1), ((), 5)])
def test_the_advice_names_the_filter_that_rejects_full_or_small_pods_anyway(provides, cpu):
    rule = fake_plugin("Rule", reasons=["No"], filter=lambda: Reject("No"))
    answer = ask(full_pod(replace(rule, provides=frozenset(provides)), cpu=cpu))
    assert answer["plugin"] == "RuntimePodAvailability"
    assert actions(answer)[0][0] == "Change the Run or the cluster to meet the rule of the plugin Rule."


@pytest.mark.parametrize("full", [False, True])
def test_a_lookup_that_got_no_value_is_reported(full):
    scheduler = full_pod(POLICY)
    if not full:
        scheduler.end("busy")
    for state in ("closed", None):
        set_policy(scheduler, state)
        scheduler.settle()
        summary = ask(scheduler)["summary"]
        assert "The plugin Policy decides by configmaps (ops/policy)" in summary
        assert ("It got no value for ops/policy" in summary) == (state is None)
