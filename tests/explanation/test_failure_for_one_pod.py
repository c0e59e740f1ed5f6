"""If a plugin fails for one Pod, each report has that Pod's name, and none calls the Pod feasible."""

import json
from typing import ClassVar

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch, hookimpl
from kruntimes_core.cli.main import main
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.framework.profile import InterruptedCallError
from kruntimes_core.framework.runtime import Explainer
from kruntimes_core.testing import Cluster, PluginError
from kruntimes_core.testing.harness import PODS, RUNS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask

NAMES = ["py-0", "py-1", "py-2"]


def fail(error=ValueError):
    raise error


RULES = {
    "filter raises": lambda bad: {"filter": lambda pod: fail() if pod.name in bad else None},
    "invalid rejection": lambda bad: {"filter": lambda pod, run: False if pod.name in bad else None},
    "score raises": lambda bad: {"score": lambda pod: fail() if pod.name in bad else 1},
    "invalid score": lambda bad: {"score": lambda pod: -10 if pod.name in bad else 1},
    "raw score": lambda bad: {
        "score": lambda pod: None if pod.name in bad else 1,
        "normalize": lambda scores: scores,
    },
    "normalize": lambda bad: {
        "score": lambda pod: -10 if pod.name in bad else 1,
        "normalize": lambda scores: scores,
    },
}


def decided(names=NAMES, **hooks):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), fake_plugin(reasons=["No"], **hooks)))
    for name in reversed(names):  # so that the Pods' positions differ from the order of their names
        scheduler.pod(name)
    scheduler.run("r")
    scheduler.settle()
    return scheduler


@pytest.mark.parametrize(("names", "bad"), [(NAMES, "py-0"), (NAMES, "py-2"), (["py-1"], "py-1")])
@pytest.mark.parametrize("rule", RULES)
def test_the_answer_reports_the_pod(rule, names, bad):
    answer = ask(decided(names, **RULES[rule]({bad})), pod=bad)
    assert answer["error"].endswith(f"(for the Pod {bad})")
    (candidate,) = answer["candidates"]
    assert (candidate["verdict"], candidate["reason"], candidate["total"]) == (
        "rejected",
        "PluginError",
        None,
    )
    assert candidate["detail"] in answer["error"]
    assert (candidate["filters"][-1]["verdict"] == "failed") == ("filter" in RULES[rule](()))


def test_the_table_of_filters_counts_the_pod_as_failed():
    step = ask(decided(**RULES["filter raises"]({"py-1"})))["funnel"][-1]
    assert (step["after"], step["reasons"]) == (2, {"PluginError": 1})


def test_a_second_bad_pod_is_not_feasible_either():
    answer = ask(decided(**RULES["invalid score"]({"py-0", "py-2"})))
    assert {group["verdict"] for group in answer["groups"]} == {"rejected"}


def test_a_failure_of_reserve_concerns_only_the_chosen_pod():
    scheduler = decided(reserve=lambda pod: fail())
    planned = candidates_document(list(scheduler.engine.journal.latest)[-1], Explainer)
    for candidates in (planned, ask(scheduler)["candidates"]):
        assert [(one["pod"], one["total"]) for one in candidates if one["reason"]] == [("py-0", None)]


def test_after_a_failure_of_admit_no_pod_is_a_candidate():
    decision = decided(admit=lambda namespace_usage: fail()).engine.journal.latest[-1]
    assert decision.error.hook == "admit"
    assert candidates_document(decision, Explainer) == []


def test_a_failure_after_the_placement_concerns_only_that_pod():
    bad = set()
    scheduler = decided(**RULES["filter raises"](bad))
    bad.add("py-2")
    assert [one["verdict"] for one in ask(scheduler)["candidates"]] == ["chosen", "feasible", "rejected"]
    bad.add("py-0")
    assert ask(scheduler)["candidates"][0]["verdict"] == "chosen"


@pytest.mark.parametrize(
    "hooks",
    [
        {"filter": lambda pod: fail(InterruptedCallError)},
        {"score": lambda pod: 1, "normalize": lambda scores: []},
    ],
)
def test_no_pod_is_blamed_for_a_failure_of_all_calls_together(hooks):
    assert "for the Pod" not in ask(decided(**hooks))["error"]


def test_the_recheck_reports_the_pod():
    results = dict.fromkeys(NAMES, Reject("No"))
    scheduler = decided(filter=lambda pod: results[pod.name])
    errors = []
    scheduler.engine.journal.error_listeners.append(errors.append)
    del results["py-1"]
    scheduler.advance(301)
    assert str(errors[0]).endswith("(for the Pod py-1)")


def test_the_kit_reports_the_pod_also_for_a_hook_that_takes_watched():
    class Rule:
        watches: ClassVar = {"nodes": Watch("nodes", keep=lambda node: True)}

        @hookimpl
        def score(self, pod, watched):
            return fail() if pod.name == "py-1" else 1

    cluster = Cluster()
    cluster.enable(Rule)
    cluster.pods(*NAMES)
    with pytest.raises(PluginError, match=r"failed in score: ValueError \(for the Pod py-1\)"):
        cluster.place("r")


def test_a_plan_reports_the_same_failure_for_many_pods_once(tmp_path, capsys):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins()))
    for name in NAMES:
        scheduler.pod(name)
        scheduler.run(name)
    items = [*scheduler.server.all(PODS), *scheduler.server.all(RUNS)]
    (tmp_path / "dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    (tmp_path / "namesake.py").write_text(
        "from kruntimes_core import hookimpl\n"
        "@hookimpl\n"
        "def score(pod, run): return -10 if pod.name == run.name else 1\n"
    )
    files = ["-f", str(tmp_path / "dump.json"), "--plugin", str(tmp_path / "namesake.py")]
    main(["plan", *files, "--explain", "--now", scheduler.now.wall.isoformat()])
    shown = capsys.readouterr()
    assert shown.out.count("no candidates, because a plugin failed") == len(NAMES)
    assert shown.err.count("(for the Pod py-") == 1
