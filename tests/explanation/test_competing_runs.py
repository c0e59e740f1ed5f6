"""Suggestions, what-ifs and counts of Pods are true with the other waiting Runs in place.

The oracle is the scheduler that answered: changes are made to the objects of its API server.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from random import Random
from typing import Any

import pytest

from kruntimes_core import Reject
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.explanation import AnswerDocument, Questions, replay
from kruntimes_core.framework.configuration import Profiles, build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.harness import Host
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, watched
from tests.explanation.asking import ask, helps

Change = dict[str, Any]
WORLDS = 24
EQUAL_SHARES = 71
"""A rare world: two tenants have the same key and the same accumulated use."""
SHARING = """
plugins:
  enabled:
    - {name: Backfill, arguments: {afterSeconds: 0}}
    - {name: FairShare, arguments: {weights: {x: 2}, limits: {y: {cpu: 3}}}}
"""


@pytest.fixture(scope="module")
def sharing() -> Profiles:
    return build_profiles(load_configuration(SHARING, "config.yaml"), PluginRegistry())


@pytest.fixture(params=["profiles", "sharing"])
def either(request: pytest.FixtureRequest) -> Any:
    return request.getfixturevalue(request.param)


class Crowd:
    """A scheduler with a few random Pods, Runs on them, and a queue in which `r` waits somewhere."""

    def __init__(self, seed: int, profiles: Profiles) -> None:
        self.random = Random(seed)
        self.plugins, pick = profiles.all[0].plugins, self.random.choice
        self.host = host = Host(profiles)
        self.pods = {
            f"py-{number}": {"runs": pick([2, 3]), "cpu": pick([2, 4])}
            for number in range(pick([0, 1, 2, 2, 3]))
        }
        self.runs: dict[str, dict[str, Any]] = {}
        for pod, capacity in self.pods.items():
            host.pod(pod, capacity=capacity, ready=pick([True, True, True, False]))
            for number in range(2):
                self.create(f"{pod}-{number}", self.any_run() | {"pod": pod, "requests": {"cpu": 1}})
        if bound := pick([None, "py-0"]):
            host.workspace(bound_pod=bound)
        queue = [f"q{number}" for number in range(pick([2, 5, 9]))]
        queue.insert(self.random.randint(1, len(queue)), "r")
        for name in queue:
            self.create(name, self.any_run())
            host.advance(pick([0, 1]))
        self.waiting = [name for name in queue if not host.pod_of(name)]
        self.started = 0

    def any_run(self) -> dict[str, Any]:
        pick = self.random.choice
        return {
            "labels": {"app": pick("abc"), "tenant": pick("xxyyz")},
            "spec": pick([{}, {"timeout": "10s"}, {"timeout": "60s"}, {"timeout": "60s"}]),
            "requests": {"cpu": pick([1, 1, 1, 2, 3, 5])},
            "terms": {
                half: list(pick(["", "", "", "", "a", "c"])) for half in ("runAffinity", "runAntiAffinity")
            },
            "workspace": pick([None] * 7 + ["ws"]),
        }

    def create(self, name: str, run: dict[str, Any]) -> None:
        self.runs[name], fields = run, dict(run)
        near, away = ([term_object({"app": app}) for app in apps] for apps in fields.pop("terms").values())
        self.host.run(name, affinity=affinity_object(required=near, required_anti=away) or None, **fields)

    def placed(self) -> list[str]:
        """The waiting Runs that have got a Pod, in order."""
        names = (made.run.name for made in self.host.engine.journal.latest if made.pod)
        return [name for name in names if name in self.waiting]

    def start_pod(self, like: str | None, more: dict[str, int]) -> None:
        self.started += 1
        self.host.pod(f"py-new-{self.started}", capacity=self.pods.get(like or "", {}) | more)

    def carry_out(self, changes: list[Change]) -> None:
        """Make the changes at one moment; then Runs end, or further Pods start, one after another."""
        host = self.host
        of_run = [change for change in changes if change["job"] == "change the Run"]
        if of_run:
            host.delete("r")
            host.settle()
        for change in changes:
            self.change(change)
        if of_run:
            self.create("r", self.runs["r"] | {"uid": "again"})
        host.settle()
        for change in changes:
            for _ in range(change.get("count", 1) - 1):
                assert not host.pod_of("r"), "fewer Pods are enough"
                self.start_pod(change["like"], change["capacity"])
                host.settle()
        for change in changes:
            if "later" in change:
                self.end_runs(change)

    def change(self, change: Change) -> None:
        host, run = self.host, self.runs["r"]
        match change:
            case {"kind": "StartTargets", "pod": pod, "labels": labels}:
                for number, one in enumerate(labels):
                    host.run(f"target-{number}", pod=pod, labels=one)
            case {"kind": "RepairPod", "pod": pod}:
                host.ready(pod, True)
            case {"kind": "AddPod", "like": like, "capacity": more}:
                self.start_pod(like, more)
            case {"kind": "SetRequest", "resource": resource, "amount": amount}:
                run["requests"][resource] = amount
            case {"kind": "WithoutTerm", "half": half}:
                run["terms"][half] = []
            case {"kind": "SetWorkspace", "workspace": name}:
                run["workspace"] = name
            case {"kind": "BindWorkspace", "pod": pod}:
                host.workspace(bound_pod=pod)
            case {"kind": "WithoutPlugin", "plugin": name}:
                self.plugins = tuple(plugin for plugin in self.plugins if plugin.name != name)
                host.engine.reload(profiles_of(*self.plugins), host.now)
            case _:
                assert change["kind"] in ("IdlePod", "FreeLimit")

    def end_runs(self, change: Change) -> None:
        host = self.host

        def ends(name: str) -> bool:
            if change["kind"] == "FreeLimit":
                return bool(host.pod_of(name)) and change["labels"] == [
                    {"tenant": self.runs[name]["labels"]["tenant"]}
                ]
            return host.pod_of(name) == change["pod"] and name not in change["keep"]

        for name in sorted(filter(ends, self.runs.keys() - self.waiting)):
            if not host.pod_of("r"):
                host.end(name)
                host.settle()
        for number in range(change["later"]):
            assert not host.pod_of("r"), "fewer Runs need to end"
            host.end(list(filter(ends, self.placed()))[number])
            host.settle()


def waiting_crowds(profiles: Profiles) -> Iterator[tuple[int, Crowd, AnswerDocument]]:
    for seed in (*range(WORLDS), EQUAL_SHARES):
        if "r" in (crowd := Crowd(seed, profiles)).waiting:
            yield seed, crowd, ask(crowd.host)


def test_each_suggestion_places_the_run_after_the_runs_that_it_names(either: Profiles) -> None:
    seen: Counter[str] = Counter()
    for seed, _, answer in waiting_crowds(either):
        assert answer["help"]["suggestions"], seed
        for suggestion in answer["help"]["suggestions"]:
            crowd, said = Crowd(seed, either), (seed, suggestion["text"])
            crowd.carry_out(suggestion["changes"])
            assert crowd.host.pod_of("r") == suggestion["pod"], said
            first = crowd.placed()[: crowd.placed().index("r")]
            assert {"count": len(first), "runs": first[:5]} == suggestion["first"], said
            for change in suggestion["changes"]:
                seen[change["kind"] + "+" * (change.get("count", 0) > 1 or change.get("later", 0) > 0)] += 1
    assert min(seen["AddPod+"], seen["IdlePod+"], seen["SetRequest"], seen["WithoutPlugin"]) >= 3, seen


def test_a_what_if_ends_as_the_change_does(either: Profiles) -> None:
    outcomes: Counter[tuple[bool, bool]] = Counter()
    for seed, crowd, _ in waiting_crowds(either):
        if crowd.pods:
            answer = ask(crowd.host, pods=["like=py-0,cpu=5"])
            crowd.carry_out(answer["whatIf"])
            assert crowd.host.pod_of("r") == answer["pod"], seed
            outcomes[bool(answer["pod"]), "room goes first" in str(answer["help"]["notes"])] += 1
    assert min(outcomes[True, True], outcomes[False, True]) >= 2, outcomes


def test_each_missing_pod_takes_a_run_and_one_more_takes_none(either: Profiles) -> None:
    counts = []
    for seed, crowd, answer in waiting_crowds(either):
        if not (missing := answer["missingPods"])["like"]:
            continue
        placed = [0]
        for _ in range(missing["pods"] + 1):
            crowd.start_pod(missing["like"], {})
            crowd.host.settle()
            placed.append(len(crowd.placed()))
        assert placed[:-1] == sorted(set(placed)), seed
        assert (placed[-1], len(crowd.waiting) - placed[-1]) == (missing["runs"], missing["notHelped"]), seed
        counts.append(missing["pods"])
    assert max(counts) >= 3


def behind_small_runs(host: Host, small: int = 100, **large: Any) -> Host:
    host.pod(runs=4, capacity={"cpu": 4})
    for number in range(4 + small):
        host.run(f"small-{number:03}", requests={"cpu": 1})
    host.run("r", **large)
    host.settle()
    return host


def test_a_large_run_behind_small_ones_learns_how_many_pods_it_needs(host: Host) -> None:
    answer = ask(behind_small_runs(host, requests={"cpu": 16}))
    assert helps(answer)[0] == (
        "the fleet: 26 more Pods like py-0 start one after another with cpu=16,"
        " with room going first to small-004 and 99 other Runs"
    )
    assert answer["missingPods"]["text"] == (
        "25 more Pods like py-0 would place 100 waiting Runs, and no such Pod helps 1 other"
    )
    tried = ask(host, pods=["like=py-0,cpu=16"])
    assert (tried["outcome"], tried["reason"]) == ("Waiting", "InsufficientCapacity")
    assert "the room goes first to small-004 and 3 other Runs" in tried["help"]["notes"]


def rejections_in_plan(host: Host) -> list[tuple[str, str]]:
    made = next(made for made in host.engine.journal.latest if made.run.name == "r")
    return [(one["plugin"], one["reason"]) for one in candidates_document(made, host.runners.of)]


def test_a_run_at_its_limit_gets_advice_about_the_limit(sharing: Profiles) -> None:
    host = Host(sharing)
    host.pod(runs=9, capacity={"cpu": 9})
    for name, cpu in (("running", 2), ("r", 2), ("huge", 4)):
        host.run(name, labels={"tenant": "y"}, requests={"cpu": cpu})
    host.settle()
    answer = ask(host)
    assert helps(answer) == [
        "wait: the Runs with tenant=y end",
        "change the Run: it requests cpu=1 instead of 2",
        "an operator: the plugin FairShare is disabled",
    ]
    assert answer["funnel"][0] == {
        "plugin": "FairShare",
        "alone": 0,
        "after": 0,
        "reasons": {"LimitReached": 1},
    }
    assert (answer["reason"], answer["missingPods"]["pods"]) == ("LimitReached", 0)
    assert [ask(host, "huge")[key] for key in ("tier", "reason")] == ["never", "LargerThanLimit"]
    assert rejections_in_plan(host) == [("FairShare", "LimitReached")]


def test_a_hold_shows_in_the_funnel_and_a_tenant_that_uses_less_goes_first(sharing: Profiles) -> None:
    host = Host(sharing)
    host.pod(runs=9, capacity={"cpu": 4})
    for name, tenant, cpu in (("running", "x", 2), ("large", "x", 4), ("r", "x", 2), ("other", "z", 4)):
        host.run(name, labels={"tenant": tenant}, requests={"cpu": cpu})
        host.advance(1)
    answer = ask(host)
    assert (answer["reason"], answer["plugin"]) == ("RoomHeld", "Backfill")
    assert answer["groups"][0]["text"] == "Backfill: RoomHeld (held for large)"
    assert rejections_in_plan(host) == [("Backfill", "RoomHeld")]
    assert [answer["funnel"][-1][key] for key in ("plugin", "alone")] == ["Backfill", 0]
    assert "the fleet: 2 more Pods like py-0 start" in str(helps(answer))
    assert ask(host, pods=["like=py-0"])["help"]["notes"][0].startswith("the room goes first to other")


def test_a_holder_is_told_to_wait_for_the_pod_that_is_held_for_it(sharing: Profiles) -> None:
    host = Host(sharing)
    for pod, timeout in (("py-0", "2h"), ("py-1", "1m")):
        host.pod(pod, runs=4, capacity={"cpu": 4})
        host.run(f"on-{pod}", requests={"cpu": 3}, spec={"timeout": timeout})
        host.settle()
    host.run("r", requests={"cpu": 4})
    host.settle()
    answer = ask(host)
    assert (answer["holds"][0]["pod"], helps(answer)[0]) == ("py-1", "wait: the Runs on py-1 end")


def test_the_first_advice_for_a_run_at_its_limit_is_not_to_request_nothing(sharing: Profiles) -> None:
    host = Host(sharing)
    host.pod(runs=9, capacity={"cpu": 1})
    host.pod("sql-0", runtime="sql", runs=9, capacity={"cpu": 9})
    host.run("filling", requests={"cpu": 1})
    host.run("query", runtime="sql", labels={"tenant": "y"}, requests={"cpu": 3})
    host.settle()
    host.run("r", labels={"tenant": "y"}, requests={"cpu": 1})
    host.settle()
    assert helps(ask(host))[:2] == [
        "the fleet, wait: one more Pod like py-0 starts and the Runs with tenant=y end",
        "change the Run: it requests no cpu",
    ]


def test_a_long_queue_for_new_pods_does_not_crowd_out_other_advice(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay, "MOST_PLANS", 101)
    for number in range(12):
        host.pod(f"py-{number}", runs=2, capacity={"cpu": 2})
    for number in range(12 + 150):
        host.run(f"q{number:03}", requests={"cpu": 2})
    host.run("r", requests={"cpu": 1})
    host.settle()
    answer = ask(host)
    assert (helps(answer), answer["help"]["queueTooLong"]) == (["change the Run: it requests no cpu"], True)


def test_changes_are_named_in_the_order_in_which_they_must_happen(host: Host) -> None:
    host.pod(annotations={"kruntimes.io/unschedulable": "true"})
    for name in ("older", "r"):
        host.run(name)
    host.settle()
    assert helps(ask(host))[-1] == (
        "an operator, wait: the annotation kruntimes.io/unschedulable is removed from py-0"
        " and 1 Run on py-0 ends, with room going first to older"
    )


def test_a_runtime_without_pods_needs_one_unless_its_runs_wait_for_something_else(host: Host) -> None:
    host.run("r", workspace="missing")
    host.settle()
    assert ask(host)["missingPods"]["pods"] == 0
    for number in range(3):
        host.run(f"q{number}", requests={"gpu": number})
    host.settle()
    missing = ask(host)["missingPods"]
    assert (missing["pods"], missing["like"], missing["complete"]) == (1, None, False)


def test_runs_that_a_broken_plugin_holds_back_compete_once_it_is_disabled(profiles: Profiles) -> None:
    host = Host(profiles_of(*profiles.all[0].plugins, fake_plugin("Broken", filter=lambda pod: 1 / 0)))
    host.pod()
    for name in ("older", "r"):
        host.run(name)
    host.settle()
    assert helps(ask(host))[0] == (
        "an operator, wait: the plugin Broken is disabled and 1 Run on py-0 ends,"
        " with room going first to older"
    )


def test_no_pod_is_counted_for_runs_that_a_stateful_plugin_holds_back(profiles: Profiles) -> None:
    quota = fake_plugin("Quota", reasons=["No"], stateful=True, filter=lambda pod: Reject("No"))
    host = behind_small_runs(Host(profiles_of(*profiles.all[0].plugins, quota)), 9)
    assert [ask(host)["missingPods"][key] for key in ("pods", "notHelped")] == [0, 14]


def test_a_queue_too_long_to_follow_gives_no_false_advice(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay, "MOST_PLANS", 101)
    answer = ask(behind_small_runs(host, 150, requests={"cpu": 1}))
    assert (helps(answer), answer["help"]["queueTooLong"]) == ([], True)
    assert answer["summary"].endswith(
        "A long queue goes first, too long to find what places this Run (wait, the fleet)."
        " With about 25 more Pods like py-0, 100 waiting Runs would start."
    )
    assert (answer["missingPods"]["pods"], answer["missingPods"]["complete"]) == (25, False)
    assert ask(host, pods=["like=py-0,runs=140,cpu=140"])["reason"] == "Queued"


def test_a_count_that_holds_make_too_costly_goes_on_without_them(
    sharing: Profiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay, "MOST_PLANS", 200)
    host = Host(sharing)
    host.pod(runs=2, capacity={"cpu": 2})
    for number in range(100):
        host.run(f"q{number}", labels={"tenant": f"t{number % 20}"}, requests={"cpu": 1})
    host.settle()
    count = Questions(host.engine).missing_pods("team-a", "py", host.now)
    missing = count.advance(count.profile, lambda: False)
    assert missing is not None
    assert (missing["pods"], missing["runs"], missing["complete"]) == (49, 98, False)


def test_a_count_grows_with_the_runs_although_they_all_differ(profiles: Profiles) -> None:
    def calls_for(runs: int) -> int:
        noting, calls = watched(profiles)
        host = Host(noting)
        host.pod(runs=2, capacity={"memory": 10**6})
        for number in range(runs):
            host.run(f"q{number}", requests={"memory": 1 + number})
        host.settle()
        count = Questions(host.engine).missing_pods("team-a", "py", host.now)
        calls.clear()
        missing = count.advance(count.profile, lambda: False)
        assert missing is not None
        assert missing["pods"] == runs // 2 - 1
        return calls.count("filter")

    assert calls_for(80) < 2.2 * calls_for(40)
