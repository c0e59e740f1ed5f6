"""Small random schedulers, and checks that compare an explanation with what the scheduler then does.

The tests run the checks on a few seeds, and `python -m tests.faults` on new ones. Each check raises
`AssertionError`, or returns what it has seen.
"""

from functools import cache
from random import Random
from typing import Any

from harness import SteppedScheduler
from kruntimes_core.framework.configuration import Profiles, build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.plugins import profiles_of
from tests.explanation.asking import ask

Change = dict[str, Any]
SHARING = """
plugins:
  enabled:
    - {name: Backfill, arguments: {afterSeconds: 0}}
    - {name: FairShare, arguments: {weights: {x: 2}, limits: {y: {cpu: 3}}}}
"""


@cache
def sharing_profiles() -> Profiles:
    return build_profiles(load_configuration(SHARING, "config.yaml"), PluginRegistry())


class Crowd:
    """A scheduler with a few random Pods, Runs on them, and a queue in which `r` waits somewhere."""

    def __init__(self, seed: int, profiles: Profiles) -> None:
        self.random = Random(seed)
        self.plugins, pick = profiles.all[0].plugins, self.random.choice
        self.scheduler = scheduler = SteppedScheduler(profiles)
        self.pods = {
            f"py-{number}": {"runs": pick([2, 3]), "cpu": pick([2, 4])}
            for number in range(pick([0, 1, 2, 2, 3]))
        }
        self.runs: dict[str, dict[str, Any]] = {}
        for pod, capacity in self.pods.items():
            scheduler.pod(pod, capacity=capacity, ready=pick([True, True, True, False]))
            for number in range(2):
                self.create(f"{pod}-{number}", self.any_run() | {"pod": pod, "requests": {"cpu": 1}})
        if bound := pick([None, "py-0"]):
            scheduler.workspace(bound_pod=bound)
        queue = [f"q{number}" for number in range(pick([2, 5, 9]))]
        queue.insert(self.random.randint(1, len(queue)), "r")
        for name in queue:
            self.create(name, self.any_run())
            scheduler.advance(pick([0, 1]))
        self.waiting = [name for name in queue if not scheduler.pod_of(name)]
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
        self.scheduler.run(
            name, affinity=affinity_object(required=near, required_anti=away) or None, **fields
        )

    def placed(self) -> list[str]:
        """The waiting Runs that have got a Pod, in order."""
        names = (made.run.name for made in self.scheduler.engine.journal.latest if made.pod)
        return [name for name in names if name in self.waiting]

    def start_pod(self, like: str | None, more: dict[str, int]) -> None:
        self.started += 1
        self.scheduler.pod(f"py-new-{self.started}", capacity=self.pods.get(like or "", {}) | more)

    def carry_out(self, changes: list[Change]) -> None:
        """Make the changes at one moment; then Runs end, or further Pods start, one after another."""
        scheduler = self.scheduler
        of_run = [change for change in changes if change["job"] == "change the Run"]
        if of_run:
            scheduler.delete("r")
            scheduler.settle()
        for change in changes:
            self.change(change)
        if of_run:
            self.create("r", self.runs["r"] | {"uid": "again"})
        scheduler.settle()
        for change in changes:
            for _ in range(change.get("count", 1) - 1):
                assert not scheduler.pod_of("r"), "fewer Pods are enough"
                self.start_pod(change["like"], change["capacity"])
                scheduler.settle()
        for change in changes:
            if "later" in change:
                self.end_runs(change)

    def change(self, change: Change) -> None:
        scheduler, run = self.scheduler, self.runs["r"]
        match change:
            case {"kind": "StartTargets", "pod": pod, "labels": labels}:
                for number, one in enumerate(labels):
                    scheduler.run(f"target-{number}", pod=pod, labels=one)
            case {"kind": "RepairPod", "pod": pod}:
                scheduler.ready(pod, True)
            case {"kind": "AddPod", "like": like, "capacity": more}:
                self.start_pod(like, more)
            case {"kind": "SetRequest", "resource": resource, "amount": amount}:
                run["requests"][resource] = amount
            case {"kind": "WithoutTerm", "half": half}:
                run["terms"][half] = []
            case {"kind": "SetWorkspace", "workspace": name}:
                run["workspace"] = name
            case {"kind": "BindWorkspace", "pod": pod}:
                scheduler.workspace(bound_pod=pod)
            case {"kind": "WithoutPlugin", "plugin": name}:
                self.plugins = tuple(plugin for plugin in self.plugins if plugin.name != name)
                scheduler.engine.reload(profiles_of(*self.plugins), scheduler.now)
            case _:
                assert change["kind"] in ("IdlePod", "FreeLimit")

    def end_runs(self, change: Change) -> None:
        scheduler = self.scheduler
        # A replay cannot know how long the Runs that it ends will have taken, as docs/limits.md says. With
        # their durations, Backfill might hold another Pod.
        scheduler.engine.cache.durations.add = lambda *_: None

        def ends(name: str) -> bool:
            if change["kind"] == "FreeLimit":
                return bool(scheduler.pod_of(name)) and change["labels"] == [
                    {"tenant": self.runs[name]["labels"]["tenant"]}
                ]
            return scheduler.pod_of(name) == change["pod"] and name not in change["keep"]

        for name in sorted(filter(ends, self.runs.keys() - self.waiting)):
            if not scheduler.pod_of("r"):
                scheduler.end(name)
                scheduler.settle()
        for number in range(change["later"]):
            assert not scheduler.pod_of("r"), "fewer Runs need to end"
            scheduler.end(list(filter(ends, self.placed()))[number])
            scheduler.settle()


def check_suggestions(seed: int, profiles: Profiles) -> list[Change]:
    """Each suggestion places `r` on its Pod, after the Runs that it lists. Returns the changes of all."""
    if "r" not in (asked := Crowd(seed, profiles)).waiting:
        return []
    suggestions = ask(asked.scheduler)["help"]["suggestions"]
    assert suggestions, (seed, "no suggestion")
    for suggestion in suggestions:
        crowd, said = Crowd(seed, profiles), (seed, suggestion["text"])
        crowd.carry_out(suggestion["changes"])
        assert crowd.scheduler.pod_of("r") == suggestion["pod"], said
        first = crowd.placed()[: crowd.placed().index("r")]
        assert {"count": len(first), "runs": first[:5]} == suggestion["first"], said
    return [change for suggestion in suggestions for change in suggestion["changes"]]


def check_what_if(seed: int, profiles: Profiles) -> tuple[bool, bool] | None:
    """A what-if matches the real change. Returns whether `r` gets a Pod, and whether other Runs go first."""
    if "r" not in (crowd := Crowd(seed, profiles)).waiting or not crowd.pods:
        return None
    answer = ask(crowd.scheduler, pods=["like=py-0,cpu=5"])
    crowd.carry_out(answer["whatIf"])
    assert crowd.scheduler.pod_of("r") == answer["pod"], (seed, answer["pod"])
    return bool(answer["pod"]), "would start before it" in str(answer["help"]["notes"])


def check_missing_pods(seed: int, profiles: Profiles) -> int:
    """Each missing Pod takes a Run, and one more takes none. Returns how many are missing."""
    if "r" not in (crowd := Crowd(seed, profiles)).waiting:
        return 0
    if not (missing := ask(crowd.scheduler)["missingPods"])["like"]:
        return 0
    placed, said = [0], (seed, missing["text"])
    for _ in range(missing["pods"] + 1):
        crowd.start_pod(missing["like"], {})
        crowd.scheduler.settle()
        placed.append(len(crowd.placed()))
    assert placed[:-1] == sorted(set(placed)), said
    assert (placed[-1], len(crowd.waiting) - placed[-1]) == (missing["runs"], missing["notHelped"]), said
    return missing["pods"]


CHECKS = (check_suggestions, check_what_if, check_missing_pods)
