"""What `why` prints by default for each cause: the cause, the place in the queue, and what to do."""

import shlex
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from parsing import refusal_of_drain

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.cli.answer_output import answer_lines
from kruntimes_core.cli.options import ClusterOptions
from kruntimes_core.cli.printed_commands import on_cluster
from kruntimes_core.explanation import Answer, AnswerDocument, AnswerOptions, BasisSource, Questions, WhatIf
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.metadata import RETIRED
from kruntimes_core.output.screen import Screen
from kruntimes_core.server.answer_query import QuestionOptions
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import SCALE_CAUTIONS, ask, run_for
from tests.explanation.crowds import sharing_profiles


def shown(answer: AnswerDocument, wide: bool = False) -> str:
    return "\n".join(answer_lines(answer, Screen(), QuestionOptions(), wide))


def with_rule(profiles: Profiles, **rule: Any) -> SteppedScheduler:
    scheduler = SteppedScheduler(
        profiles_of(*profiles.all[0].plugins, fake_plugin("Zone", reasons=["WrongZone"], **rule))
    )
    scheduler.pod()
    scheduler.run("r")
    return scheduler


def full(profiles: Profiles, ahead: int = 8) -> SteppedScheduler:
    scheduler = SteppedScheduler(profiles)
    for pod in ("py-0", "py-1"):
        scheduler.pod(pod, runs=2, capacity={"cpu": 2})
    for name in (*(f"q{number:02}" for number in range(4 + ahead)), "r"):
        scheduler.run(name, requests={"cpu": 1})
    return scheduler


def one_pod(run: dict[str, Any] | None = None, **pod: Any) -> Callable[[Profiles], SteppedScheduler]:
    def scene(profiles: Profiles) -> SteppedScheduler:
        scheduler = SteppedScheduler(profiles)
        scheduler.pod(**{"runs": 2, **pod})
        scheduler.run("r", **run or {})
        return scheduler

    return scene


def of_tenants(*runs: tuple[str, str, int]) -> Callable[[Profiles], SteppedScheduler]:
    """The tenant y may use 3 of the Pod's 4 CPUs. runs: the name, tenant and CPUs of each, in order."""

    def scene(_: Profiles) -> SteppedScheduler:
        scheduler = SteppedScheduler(sharing_profiles())
        scheduler.pod(runs=9, capacity={"cpu": 4})
        for name, tenant, cpu in runs:
            scheduler.run(name, labels={"tenant": tenant}, requests={"cpu": cpu})
            scheduler.advance(1)
        return scheduler

    return scene


def stale(profiles: Profiles) -> SteppedScheduler:
    scheduler = SteppedScheduler(profiles)
    scheduler.pod()
    scheduler.silence("py-0")
    scheduler.advance(20)
    scheduler.run("r")
    return scheduler


at_limit = of_tenants(("running", "y", 2), ("r", "y", 2))
CAUSES: dict[str, tuple[Callable[[Profiles], SteppedScheduler], list[str]]] = {
    "full": (full, ["both Pods of Runtime py are full.", "About 8 Runs are ahead of it.", "Wait, because"]),
    "no Pods": (
        one_pod({"runtime": "sql"}),
        ["Runtime sql has no Pods", "why it has no Pods", "kubectl describe deployment runtime-sql -n"],
    ),
    "typo": (one_pod({"runtime": "pyy"}), ["If you meant the Runtime py, create the Run again"]),
    "too large": (
        one_pod({"requests": {"gpu": 4}}, capacity={"gpu": 2}),
        ["Waiting does not help.", "spec.capacity of Runtime py to gpu=4", "it requests gpu=2 instead of 4"],
    ),
    "limit": (at_limit, ["(cpu: 2 in use + 2 requested > limit 3)"]),
    "above the limit": (
        of_tenants(("r", "y", 4)),
        ["Waiting does not help.", "raise the limit of the tenant y", "it requests cpu=3 instead of 4"],
    ),
    "other tenants": (
        of_tenants(("running", "z", 4), ("other", "x", 1), ("r", "z", 1)),
        ["Its tenant z has had more than its share of the Runtime, so other tenants go first."],
    ),
    "own hold": (
        of_tenants(("running", "x", 2), ("r", "x", 4)),
        ["short of cpu", "py-0 is held for the Run r,"],
    ),
    "hold": (
        of_tenants(("running", "x", 2), ("large", "x", 4), ("r", "x", 2)),
        ["is held for another Run", "py-0 is held for the Run large,", "Wait, because"],
    ),
    "affinity": (
        one_pod({"affinity": affinity_object(required=[term_object({"app": "db"})])}),
        ["Make sure that a Run with app=db starts", "AffinityNotSatisfied"],
    ),
    "workspace": (
        one_pod({"workspace": "ws"}),
        ["kubectl describe persistentworkspaces.kruntimes.io ws -n team-a"],
    ),
    "drained": (
        one_pod(annotations={"kruntimes.io/unschedulable": "true"}),
        ["drained", "kubectl annotate pod py-0 kruntimes.io/unschedulable- -n team-a", "--add 1"],
    ),
    "not ready": (one_pod(ready=False), ["Pod of Runtime py is not ready.", "kubectl describe pod py-0 -n"]),
    "stale": (stale, ["is without a fresh heartbeat.", "kubectl describe pod py-0 -n team-a"]),
    "plugin error": (
        lambda profiles: with_rule(profiles, filter=lambda pod: pod.labels["zone"]),
        ["an error blocks it", "correct or upgrade the plugin Zone"],
    ),
    "other filter": (
        lambda profiles: with_rule(profiles, filter=lambda pod: Reject("WrongZone", "needs zone=b")),
        ["the rule of the plugin Zone", "Zone: WrongZone (needs zone=b)"],
    ),
}


def asked(scheduler: SteppedScheduler, after: float = 0) -> AnswerDocument:
    run_for(scheduler, after)
    return ask(scheduler)


@pytest.mark.parametrize("cause", CAUSES)
def test_each_cause_is_reported_with_its_remedy(profiles: Profiles, cause: str) -> None:
    scene, expected = CAUSES[cause]
    text = shown(asked(scene(profiles)))
    assert [words for words in expected if words not in text] == [], text
    assert text.count("kruntimes scale") <= 1
    assert "--replicas" not in text


def test_only_wide_output_has_the_detailed_sections(profiles: Profiles) -> None:
    answer = asked(full(profiles))
    for heading in ("What would help:", "Filters, on 2 Pods", "Candidates:", "History:", "Basis:"):
        assert (heading in shown(answer), heading in shown(answer, wide=True)) == (False, True)


def test_a_long_wait_gets_one_number_which_at_most_doubles_the_pods(profiles: Profiles) -> None:
    scheduler = full(profiles)
    for number in range(6):  # these come later, and need no Pods for `r` to start
        scheduler.run(f"z{number}", requests={"cpu": 1})
    assert "scale" not in shown(asked(scheduler))
    for size, wanted, text in (
        (2, 4, f"Or double the number of Pods, to shorten the wait. {SCALE_CAUTIONS}"),
        (4, 7, f"Or add 3 Pods, so that it need not wait. {SCALE_CAUTIONS}"),
    ):
        answer = asked(scheduler, after=90)
        command = f"kruntimes scale py --add {wanted - size} -n team-a"
        assert answer["explanation"]["actions"][1:] == [{"text": text, "command": command}]
        assert "more Pods" not in shown(answer)
        for number in range(size, wanted):
            assert scheduler.pod_of("r") is None
            scheduler.pod(f"py-{number}", runs=2, capacity={"cpu": 2})
            scheduler.settle()
    assert scheduler.pod_of("r") == "py-6"


@pytest.mark.parametrize(
    "pod",
    [
        {"labels": {RETIRED: "true"}},
        {"metadata": {"deletionTimestamp": "2036-01-01T00:00:00Z"}},
        {"phase": "Failed"},
    ],
)
def test_pods_without_a_successor_lead_to_the_deployment_and_not_to_more_replicas(profiles, pod):
    actions = asked(one_pod(**pod)(profiles), after=90)["explanation"]["actions"]
    assert [one["command"] for one in actions] == ["kubectl describe deployment runtime-py -n team-a"]


def test_advice_to_patch_includes_a_drain_and_mentions_the_guard_and_manifests(profiles, tmp_path):
    scheduler = CAUSES["too large"][0](profiles)
    action = asked(scheduler)["explanation"]["actions"][-1]
    assert action["command"].startswith(
        "kruntimes drain py -n team-a -- kubectl patch runtimes.kruntimes.io py "
    )
    kubeconfig = tmp_path / "kubeconfig"
    kubeconfig.write_text(
        "contexts: [{name: prod, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: 'https://c'}}]"
    )
    assert (
        refusal_of_drain(on_cluster(action["command"], ClusterOptions(str(kubeconfig), "prod")), {}) is None
    )
    assert "under a drain. New Runs then wait until the rollout has ended. Check first " in action["text"]
    assert " If the guard is installed, you need only the part of the command after `--`. " in action["text"]
    assert action["text"].endswith("its next apply undoes the patch:")
    without_command = estimated(scheduler, 50, pods=["like=py-0"])["explanation"]["actions"][-1]
    assert without_command["text"].endswith("under a drain.")


def test_each_caution_has_its_own_line_between_the_action_and_the_command(profiles):
    assert shown(asked(full(profiles), after=90)).splitlines()[-4:] == [
        "  Or double the number of Pods, to shorten the wait.",
        "  - If a manifest sets `replicas`, raise it there too, or its next apply removes the added Pods.",
        "  - Without the guard, removing those Pods ends their Runs.",
        "      kruntimes scale py --add 2 -n team-a",
    ]


def test_a_run_at_its_limit_is_told_to_wait_or_to_have_the_limit_raised(profiles: Profiles) -> None:
    assert [one["text"] for one in asked(at_limit(profiles), after=90)["explanation"]["actions"]] == [
        "Wait until other Runs of the tenant y end; more Pods do not lift the limit.",
        "Or ask an operator to raise the limit of the tenant y in the plugin FairShare.",
    ]


def test_an_admit_rule_that_ignores_usage_is_not_described_as_a_limit(profiles: Profiles) -> None:
    text = shown(asked(with_rule(profiles, admit=lambda: Reject("WrongZone", "closed today"))))
    assert ("(closed today)" in text, "the rule of the plugin Zone" in text) == (True, True)
    assert "limit" not in text


def test_a_run_that_waits_its_turn_is_not_advised_to_drop_its_requests(scheduler: SteppedScheduler) -> None:
    scheduler.pod(runs=4, capacity={"cpu": 1})
    for name in ("running", "r"):
        scheduler.run(name, requests={"cpu": 1})
    answer = asked(scheduler, after=90)
    assert "it requests no cpu" in [one["text"] for one in answer["help"]["suggestions"]]
    assert "requests no cpu" not in shown(answer, wide=True)


def test_a_hold_does_not_say_that_a_run_which_never_started_is_past_its_timeout() -> None:
    scheduler = SteppedScheduler(sharing_profiles())
    scheduler.pod(runs=9, capacity={"cpu": 4})
    scheduler.run("placed", requests={"cpu": 2}, spec={"timeout": "10s"})
    scheduler.settle()
    scheduler.run("r", requests={"cpu": 4})
    scheduler.advance(20)
    text = shown(ask(scheduler))
    assert scheduler.status("placed")["phase"] == "Scheduled"
    assert ("the Runs there have not ended yet" in text, "timeout" in text) == (True, False)


def estimated(scheduler: SteppedScheduler, seconds: float, **what_if: Any) -> AnswerDocument:
    scheduler.settle()
    question = Questions(scheduler.engine).about("team-a", "r", scheduler.now, BasisSource.HOST)
    assert question is not None
    options = AnswerOptions(what_if=WhatIf.parse(**what_if))
    answer = Answer(replace(question, expected_start_seconds=seconds), options)
    return answer.advance(question.profile, lambda: False) or {}


@pytest.mark.parametrize(("seconds", "said", "scales"), [(50, "50s", False), (298, "5m", True)])
def test_the_estimate_is_shown_and_decides_whether_the_wait_is_long(
    profiles: Profiles, seconds: int, said: str, scales: bool
) -> None:
    answer = estimated(full(profiles), seconds)
    assert answer["expectedStartSeconds"] == seconds
    assert f"At the recent pace it starts in about {said} (an estimate)." in shown(answer)
    assert ("kruntimes scale" in shown(answer)) is scales


@pytest.mark.parametrize("cause", ["too large", "not ready", "affinity", "plugin error", "above the limit"])
def test_there_is_no_estimate_where_waiting_does_not_help(profiles: Profiles, cause: str) -> None:
    assert estimated(CAUSES[cause][0](profiles), 50)["expectedStartSeconds"] is None


def test_a_run_that_has_waited_long_is_offered_pods_even_if_its_estimate_is_short(profiles: Profiles) -> None:
    scheduler = full(profiles)
    asked(scheduler, after=1800)
    assert "kruntimes scale" in shown(estimated(scheduler, 50))


def test_a_what_if_has_no_estimate(profiles: Profiles) -> None:
    answer = estimated(full(profiles), 50, pods=["like=py-0"])
    assert (answer["outcome"], answer["expectedStartSeconds"]) == ("Waiting", None)


def test_a_name_in_a_command_stays_one_word(scheduler: SteppedScheduler) -> None:
    scheduler.run("r", runtime="a; b")
    command = asked(scheduler)["explanation"]["actions"][-1]["command"]
    assert shlex.split(command)[:4] == ["kubectl", "describe", "deployment", "runtime-a; b"]
