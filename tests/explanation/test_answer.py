"""What an explanation says about a Run, and what it leaves alone."""

from datetime import timedelta
from typing import Any

import pytest

from harness import SteppedScheduler, refuse, watched
from kruntimes_core import InvalidRun, LabelSelector, Reject
from kruntimes_core.engine.decisions import HISTORY_LENGTH
from kruntimes_core.engine.events import WorkspacesListed
from kruntimes_core.explanation.answer import MOST_CANDIDATES
from kruntimes_core.explanation.changes import labels_for
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.messages import InputError
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask, helps

NO = Reject("No")
NEAR_DB = affinity_object(required=[term_object({"app": "db"})])


def with_rule(profiles: Profiles, run: dict[str, Any] | None = None, **rule: Any) -> SteppedScheduler:
    """A scheduler with one more plugin, which has tried the Run `r` on one Pod."""
    scheduler = SteppedScheduler(
        profiles_of(*profiles.all[0].plugins, fake_plugin("Rule", reasons=["No"], **rule))
    )
    scheduler.pod(runs=2, capacity={"cpu": "1000"})
    scheduler.run("r", **run or {})
    scheduler.settle()
    return scheduler


def test_help_asks_a_filter_again_only_about_changed_pods(profiles: Profiles) -> None:
    asked: list[str] = []
    counting = fake_plugin("Counting", filter=lambda pod: asked.append(pod.name))
    scheduler = SteppedScheduler(profiles_of(counting, *profiles.all[0].plugins))
    for number in range(5):
        scheduler.pod(f"py-{number}")
        scheduler.run(f"x{number}", pod=f"py-{number}")
    scheduler.run("r")
    scheduler.settle()
    asked.clear()
    assert [one["pod"] for one in ask(scheduler)["help"]["suggestions"]] == ["py-0", "py-new-1"]
    assert asked.count("py-4") == 1


def test_help_asks_a_filter_that_reads_the_snapshot_about_all_pods_again(profiles: Profiles) -> None:
    scheduler = with_rule(profiles, filter=lambda snapshot: NO if len(snapshot.pods) < 2 else None)
    best = ask(scheduler)["help"]["suggestions"][0]
    assert (best["text"], best["pod"]) == ("one more Pod like py-0 starts", "py-0")


def test_the_explanation_of_a_waiting_run_has_a_summary_a_funnel_and_suggestions(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.pod("py-1")
    scheduler.pod("py-2", ready=False)
    scheduler.run("db", pod="py-0", labels={"app": "db"})
    scheduler.run("other", pod="py-0")
    for name in ("older", "r"):
        scheduler.run(name, affinity=NEAR_DB)
    scheduler.advance(150)
    answer = ask(scheduler)
    assert answer["summary"] == (
        f"{NAMESPACE}/r has been Pending for 2m30s: it is waiting for capacity on py-0, to which its"
        " affinity or its workspace ties it. 1 Run is ahead of it."
        " What to do: Wait until the Runs on py-0 other than db end (and 1 more that starts meanwhile)."
    )
    assert [tuple(step.values()) for step in answer["funnel"]] == [
        ("RuntimePodAvailability", 1, 1, {"InsufficientCapacity": 1, "PodNotReady": 1}),
        ("RunAffinity", 1, 0, {"AffinityNotSatisfied": 2}),
        ("WorkspacePlacement", 3, 0, {}),
    ]
    # Without RunAffinity, the older Run would take the free slot.
    assert helps(answer)[1:] == ["change the Run: it drops the required runAffinity term app=db"]
    assert (answer["tier"], answer["plugin"], answer["ahead"]) == ("now", "RunAffinity", 1)
    (candidate,) = ask(scheduler, pod="py-2")["candidates"]
    assert [one["verdict"] for one in candidate["filters"]] == ["rejected", "rejected", "passed"]


@pytest.mark.parametrize(
    ("run", "notes"),
    [
        ({"runtime": "pyy"}, ["no Pod has the Runtime pyy: did you mean py?"]),
        ({"affinity": NEAR_DB}, ["no active Run matches app=db: start one, or check the labels"]),
        ({"affinity": NEAR_DB, "labels": {"app": "db"}, "requests": {"gpu": 1}}, []),
    ],
)
def test_a_runtime_or_an_affinity_target_that_does_not_exist_is_noted(
    scheduler: SteppedScheduler, run: dict[str, Any], notes: list[str]
) -> None:
    scheduler.pod()
    scheduler.run("r", **run)
    scheduler.settle()
    assert [note for note in ask(scheduler)["help"]["notes"] if note.startswith("no ")] == notes


@pytest.mark.parametrize(("runtime", "asks"), [("pyhton", True), ("sql", False)])
def test_the_advice_for_a_misspelled_runtime_suggests_the_similar_name(
    scheduler: SteppedScheduler, runtime: str, asks: bool
) -> None:
    scheduler.pod(runtime="python")
    scheduler.run("r", runtime=runtime)
    scheduler.settle()
    assert (
        "What to do: If you meant the Runtime python, create the Run" in ask(scheduler)["summary"]
    ) is asks


def test_a_pod_that_has_failed_is_replaced_and_not_waited_for(scheduler: SteppedScheduler) -> None:
    scheduler.pod(phase="Failed", ready=False)
    scheduler.run("r")
    scheduler.settle()
    answer = ask(scheduler)
    assert helps(answer) == ["the fleet: a new Pod replaces the ended Pod py-0"]
    assert "Find out why no new Pod has replaced py-0, which has ended" in answer["summary"]


@pytest.mark.parametrize("elsewhere", [False, True])
def test_the_advice_for_a_missing_affinity_target_is_to_start_one(
    scheduler: SteppedScheduler, elsewhere: bool
) -> None:
    scheduler.pod(runs=2)
    if elsewhere:
        scheduler.pod("sql-0", runtime="sql")
        scheduler.run("db", runtime="sql", pod="sql-0", labels={"app": "db"})
    scheduler.run("r", affinity=NEAR_DB)
    scheduler.settle()
    answer = ask(scheduler)
    assert helps(answer) == [
        "start a Run: a Run with app=db starts on py-0",
        "change the Run: it drops the required runAffinity term app=db",
    ]
    (note,) = [note for note in answer["help"]["notes"] if note.startswith("to recreate the Run, delete it")]
    assert "artifacts are deleted with it" in note


@pytest.mark.parametrize("text", ["a", "a=b,!c", "a in (b,c),a!=b", "a,a!=", "a in (b,c),a in (c,d),e!=f"])
def test_the_labels_suggested_for_a_target_match_the_selector(text: str) -> None:
    selector = LabelSelector.parse(text)
    assert selector.matches(labels_for(selector))


def test_a_run_that_never_fits_learns_by_how_much(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", capacity={"gpu": "1", "memory": "2Gi"})
    scheduler.pod("py-1", capacity={"gpu": "2", "memory": "4Gi"})
    scheduler.run("r", requests={"gpu": 4, "memory": "8Gi"})
    scheduler.settle()
    answer = ask(scheduler)
    assert (answer["tier"], answer["never"]) == ("never", True)
    assert helps(answer) == [
        "the fleet: one more Pod like py-1 starts with gpu=4, memory=8Gi",
        "change the Run: it requests gpu=2 instead of 4 and it requests memory=4Gi instead of 8Gi",
    ]


def test_the_explanation_has_the_current_reason_although_the_message_is_older(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod()
    scheduler.run("r", affinity=NEAR_DB)
    scheduler.settle()
    scheduler.silence("py-0")
    scheduler.advance(16)
    assert "affinity" in scheduler.status("r")["message"]
    assert ask(scheduler)["reason"] == "HeartbeatStale"


def test_the_limit_of_a_foreign_filter_is_found_by_asking_it(profiles: Profiles) -> None:
    run = {"requests": {"cpu": 900}}
    scheduler = with_rule(profiles, run, filter=lambda run: NO if run.request.get("cpu", 0) > 37 else None)
    assert helps(ask(scheduler))[0] == "change the Run: it requests cpu=37 instead of 900"


def test_the_advice_is_to_wait_until_the_retry_at_of_a_filter(profiles: Profiles) -> None:
    opens = NOW + timedelta(seconds=8)
    scheduler = with_rule(
        profiles, filter=lambda snapshot: Reject("No", retry_at=opens) if snapshot.now < opens else None
    )
    assert helps(ask(scheduler))[0] == f"wait: it waits until {opens:%FT%TZ}"


@pytest.mark.parametrize(("hook", "stateful"), [("filter", True), ("reserve", True), ("reserve", False)])
def test_a_stateful_filter_or_a_reserve_hook_is_reported_but_not_called(
    profiles: Profiles, hook: str, stateful: bool
) -> None:
    calls: list[object] = []

    def rule(pod: object) -> Reject:
        calls.append(pod)
        return NO

    hooks: dict[str, Any] = {hook: rule}
    scheduler = with_rule(profiles, stateful=stateful, **hooks)
    calls.clear()
    answer = ask(scheduler)
    assert (answer["reason"], answer["help"]["leftOut"], helps(answer)) == ("No", ["Rule"], [])
    assert answer["groups"][0]["text"] == "Rule: No"
    assert "Wait for the plugin Rule, which decides by its own state" in answer["summary"]
    assert "Rule was not asked" in ask(scheduler, ifs=["label.a=b"])["summary"]
    assert calls == []


@pytest.mark.parametrize("hook", ["prefilter", "filter", "score", "reserve", "queue_key"])
def test_a_broken_plugin_is_reported_and_not_called_again(profiles: Profiles, hook: str) -> None:
    calls: list[object] = []

    def rule(run: object) -> None:
        calls.append(run)
        raise KeyError("zone")

    hooks: dict[str, Any] = {hook: rule}
    scheduler = with_rule(profiles, **hooks)
    answer = ask(scheduler)
    assert (answer["tier"], answer["plugin"], len(calls)) == ("error", "Rule", 1)
    assert f"failed in {hook}: KeyError" in answer["summary"]
    assert helps(answer) == ["an operator: the plugin Rule is disabled"]
    assert ask(scheduler, without=["Rule"])["pod"] == "py-0"


def test_a_filter_may_rely_on_the_filters_before_it(profiles: Profiles) -> None:
    scheduler = with_rule(profiles, {"requests": {"gpu": 1}}, filter=lambda pod: pod.capacity["gpu"] and None)
    answer = ask(scheduler)
    assert (answer["tier"], answer["candidates"][0]["filters"][-1]["verdict"]) == ("never", "failed")
    assert "change the Run: it requests no gpu" not in helps(answer)


def test_an_invalid_run_is_explained_as_invalid_also_after_a_failover(profiles: Profiles) -> None:
    def rule(labels: object) -> None:
        if not labels:
            raise InvalidRun("NoTeam", "give the label team")

    scheduler = with_rule(profiles, prefilter=rule)
    for asked in (scheduler, SteppedScheduler(scheduler.engine.profiles, server=scheduler.server)):
        assert "r is invalid (NoTeam): give the label team. What to do: Correct that" in ask(asked)["summary"]
    assert ask(scheduler, ifs=["label.team=a"])["pod"] == "py-0"


def test_a_run_that_ended_while_it_waited_is_not_said_to_wait(scheduler: SteppedScheduler) -> None:
    scheduler.run("r")
    scheduler.settle()
    scheduler.change("r", status={"phase": "Timeout", "message": "it took too long"})
    scheduler.settle()
    assert ask(scheduler)["summary"].startswith(
        f"{NAMESPACE}/r has no Pod, and its phase is Timeout: it took too long"
    )


def test_binding_a_workspace_is_not_advised_if_the_scheduler_may_not_read_workspaces(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.tell(WorkspacesListed(observations=(), forbidden=True))
    scheduler.pod()
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    answer = ask(scheduler)
    assert "is bound to" not in str(helps(answer))
    assert "list and watch persistentworkspaces" in answer["basis"]["notes"][0]


def test_a_run_is_explained_while_queued_while_being_bound_and_after_a_refused_bind(
    contested: SteppedScheduler,
) -> None:
    assert "waiting for its turn" in ask(contested, "r1")["summary"]
    contested.work()
    assert "is being bound to py-0" in ask(contested, "r1")["summary"]
    contested.disturb("r1", refuse(403))
    contested.settle()
    answer = ask(contested, "r1")
    assert (answer["tier"], answer["reason"], answer["pod"]) == ("error", "FailedUpdateStatus", None)


def test_a_placed_run_has_its_history_and_the_pods_of_that_moment(scheduler: SteppedScheduler) -> None:
    scheduler.run("r")
    scheduler.run("other", pod="py-0")
    scheduler.advance(3)
    scheduler.pod()
    scheduler.advance(70)
    scheduler.end("other")
    scheduler.advance(2)
    scheduler.pod("py-1")
    scheduler.settle()
    answer = ask(scheduler)
    assert [(one["reason"], one["wokenBy"], one["seconds"]) for one in answer["history"]] == [
        ("NoRuntimePods", None, 3),
        ("InsufficientCapacity", "runtime_pod", 70),
        ("Assigned", "capacity_released", 2),
    ]
    assert "was placed on py-0 2s ago" in answer["summary"]
    assert (answer["pods"], answer["basis"]["notes"]) == (1, [])
    scheduler.end("r")
    scheduler.settle()
    assert [one["seconds"] for one in ask(scheduler)["history"]] == [3, 70, None]


def test_a_placement_without_a_record_says_why(contested: SteppedScheduler) -> None:
    contested.engine.journal.most = 1
    contested.settle()
    successor = SteppedScheduler(contested.engine.profiles, server=contested.server)
    for scheduler, why in (
        (contested, "its record is no longer kept"),
        (successor, "placed before this scheduler began"),
    ):
        answer = ask(scheduler, "r1")
        assert answer["basis"]["notes"][0].startswith(why)
        assert answer["candidates"][0]["verdict"] == "chosen"  # the Run is not in its own way


def test_history_is_bounded_and_an_ended_run_keeps_none(scheduler: SteppedScheduler) -> None:
    scheduler.pod()
    scheduler.run("r", workspace="ws")
    for phase in ["Pending", "Lost"] * HISTORY_LENGTH:
        scheduler.workspace(phase=phase)
        scheduler.settle()
    assert [one["wokenBy"] for one in ask(scheduler)["history"]] == ["workspace"] * HISTORY_LENGTH
    scheduler.end("r")
    scheduler.settle()
    entry = scheduler.engine.find(NAMESPACE, "r")
    assert entry is not None
    assert entry.history == ()


def test_the_search_finds_the_one_helpful_pod_among_many_and_keeps_the_result_cache(
    profiles: Profiles,
) -> None:
    noting, calls = watched(profiles)
    scheduler = SteppedScheduler(noting)
    for number in range(100):
        scheduler.pod(f"py-{number}", ready=False)
    scheduler.workspace(bound_pod="py-77")
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    answer = ask(scheduler)
    assert helps(answer)[0] == "an operator: py-77 becomes ready"
    assert (len(answer["candidates"]), answer["help"]["complete"]) == (MOST_CANDIDATES, False)
    assert "the search was limited to the nearest Pods and the fewest changes" in answer["help"]["notes"]
    before = scheduler.pods()
    calls.clear()
    scheduler.ready("py-77", True)
    scheduler.settle()
    assert calls.count("filter") == 3
    assert set(scheduler.pods().changed_since(before.mark) or ()) == {"py-77"}


@pytest.mark.slow
def test_the_search_ends_although_there_are_billions_of_sets(scheduler: SteppedScheduler) -> None:
    scheduler.pod()
    scheduler.run("r", affinity=affinity_object(required=[term_object({"app": f"a{n}"}) for n in range(32)]))
    scheduler.settle()
    answer = ask(scheduler)
    assert helps(answer) == ["an operator: the plugin RunAffinity is disabled"]
    assert not answer["help"]["complete"]


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"ifs": ["gpu=1"]}, "write request.RESOURCE=AMOUNT"),
        ({"ifs": ["request.cpu=500m"]}, "not a whole number"),
        ({"ifs": ["label.a b=c"]}, "not a change of a Run"),
        ({"without": ["runaffinity"]}, "write RunAffinity"),
        ({"without": ["RuntimePodAvailability"]}, "no other plugin would keep Runs off"),
        ({"pods": ["py-0"]}, "write like=POD"),
        ({"pods": ["like=py-9"]}, "did you mean py-0"),
        (
            {"pods": ["like=py3-0"]},
            "py3-0 has the Runtime py3, but the Run needs the Runtime py: .* as py-0$",
        ),
        ({"pod": "py3-0"}, "py3-0 has the Runtime py3"),
        ({"pod": "py-9"}, "the Runtime py has no Pod 'py-9'"),
    ],
)
def test_a_bad_question_is_refused(
    contested: SteppedScheduler, options: dict[str, Any], problem: str
) -> None:
    contested.pod("py3-0", runtime="py3")
    contested.settle()
    with pytest.raises(InputError, match=problem):
        ask(contested, "r1", **options)
