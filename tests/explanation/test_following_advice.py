"""Each kind of advice is carried out as it is printed. The Run must then start, and no other Run may end.

`Reader` does only what a user can do on the platform: all Pods of a Runtime have the same capacity, and a
change of it replaces them. tests/e2e/test_changes.py runs the printed commands themselves.
"""

import json
import re
import shlex
from datetime import timedelta
from functools import cache
from itertools import count

import pytest

from harness import SteppedScheduler, installed_profiles, refuse
from kruntimes_core import Reject
from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.metadata import DRAIN_MARK, UNSCHEDULABLE
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import apply
from kruntimes_core.testing.harness.object_tracker import PODS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask

DB = [term_object({"app": "db"})]


defaults = cache(installed_profiles)


@cache
def limited(cpu):
    text = f"plugins: {{enabled: [{{name: FairShare, arguments: {{limits: {{y: {{cpu: {cpu}}}}}}}}}]}}"
    return build_profiles(load_configuration(text, "config.yaml"), PluginRegistry())


def with_rule(profiles, name, **hooks):
    return profiles_of(*profiles.all[0].plugins, fake_plugin(name, reasons=["Refused"], **hooks))


def licences(seats, profiles):
    def admit(state, namespace_usage):
        return (
            Reject("Refused")
            if state + namespace_usage.of("licence", "solver").get("runs", 0) > seats
            else None
        )

    return with_rule(profiles, "Seats", prefilter=lambda request: request["runs"], admit=admit)


class Reader:
    """A cluster in which the Run `r` waits, and a user who follows the advice about it."""

    def __init__(self, profiles):
        self.profiles = profiles
        self.scheduler = SteppedScheduler(profiles)
        self.capacity, self.pods, self.others, self.finished = {}, {}, [], set()
        self._uids = count()
        self.runtime("py", {"runs": 2, "cpu": 4, "memory": "1Gi"})

    def runtime(self, name, capacity):
        self.capacity[name], self.pods[name] = capacity, []
        self.add_pod(name)

    def add_pod(self, runtime="py"):
        self.pods[runtime].append(name := f"{runtime}-{len(self.pods[runtime])}")
        self.scheduler.pod(name, runtime=runtime, capacity=self.capacity[runtime])

    def start(self, *names, **fields):
        for name in names:
            self.scheduler.run(name, **fields)
            self.scheduler.settle()
            assert self.scheduler.pod_of(name)
            self.scheduler.change(name, status={"phase": "Running"})
            self.others.append(name)

    def submit(self, **fields):
        self.fields = fields
        self.scheduler.run("r", uid=f"r-{next(self._uids)}", **fields)
        self.scheduler.settle()

    def submit_again(self, **changed):
        self.scheduler.delete("r")
        self.submit(**self.fields | changed)

    def let_finish(self):
        for name in set(self.others) - self.finished:
            self.scheduler.end(name)
            self.finished.add(name)
        self.scheduler.settle()

    def reload(self, profiles):
        self.scheduler.engine.reload(profiles, self.scheduler.now)

    def annotate(self, pod, **annotations):
        self.scheduler.server.change(PODS, NAMESPACE, pod, {"metadata": {"annotations": annotations}})

    def lost(self):
        """Return the other Runs that did not finish by themselves, and have lost their phase or their Pod."""
        scheduler = self.scheduler
        return [
            name
            for name in set(self.others) - self.finished
            if scheduler.status(name)["phase"] not in ("Scheduled", "Running")
            or not scheduler.server.exists(PODS, NAMESPACE, scheduler.pod_of(name))
        ]

    def follow(self, action):
        text = action["text"].removeprefix("Or ").removesuffix(".")
        if action["command"]:
            self.execute(shlex.split(action["command"]))
        else:
            self.do(text[0].lower() + text[1:])
        self.scheduler.settle()

    def execute(self, words):  # noqa: C901 - one case for each command
        assert words[-2:] == ["-n", NAMESPACE]
        match words[:-2]:
            case ["kruntimes", "scale", runtime, "--add", added]:
                for _ in range(int(added)):
                    self.add_pod(runtime)
            case ["kruntimes", "drain", "--pod=py-0", "--undo"]:
                self.annotate("py-0", **{UNSCHEDULABLE: None, DRAIN_MARK: None})
            case ["kruntimes", "drain", "py", "-n", _, "--", *change]:
                self.let_finish()
                self.execute([*change, *words[-2:]])
            case ["kubectl", "patch", "runtimes.kruntimes.io", runtime, "--type=merge", "-p", patch]:
                self.capacity[runtime] |= json.loads(patch)["spec"]["capacity"]["resources"]
                for pod in list(self.pods[runtime]):
                    self.scheduler.delete(pod, kind=PODS)
                    self.add_pod(runtime)
            case ["kubectl", "annotate", "pod", pod, key] if key.endswith("-"):
                self.annotate(pod, **{key[:-1]: None})
            # For the next three, the user removes the fault of the object that the command shows.
            case ["kubectl", "describe", "pod", pod]:
                self.scheduler.ready(pod, True)
            case ["kubectl", "describe", "deployment", name]:
                runtime = name.removeprefix("runtime-")
                self.capacity.setdefault(runtime, {"runs": 1})
                self.pods.setdefault(runtime, [])
                self.add_pod(runtime)
            case ["kubectl", "describe", "persistentworkspaces.kruntimes.io", name]:
                self.scheduler.workspace(name, bound_pod="py-0")
            case _:
                pytest.fail(f"unknown command: {words}")

    def do(self, text):  # noqa: C901 - one branch for each kind of advice
        amounts = dict(re.findall(r"(\w+)=(\w+)", text))
        if found := re.match(r"wait (\d+)s, until", text):
            self.scheduler.advance(int(found[1]))
        elif text.startswith("wait for `kruntimes drain` to end"):
            self.annotate("py-0", **{UNSCHEDULABLE: None, DRAIN_MARK: None})
        elif text == "correct that, and create the Run again":
            self.submit_again(requests=None)
        elif text.endswith("accept the scheduler's writes of runs/status"):
            self.scheduler.transport = apply
            self.scheduler.advance(60)
        elif re.match(r"wait(,| until)|ask the owners of the Runs in its way", text):
            self.let_finish()
        elif text.startswith("create the Run again so that it requests"):
            self.submit_again(requests=self.fields["requests"] | amounts)
        elif text.startswith("create the Run again so that it drops the required"):
            self.submit_again(affinity=None)
        elif text == "create the Run again so that it names no workspace":
            self.submit_again(workspace=None)
        elif found := re.match(r"if (?:you meant )?the Runtime (\w+)", text):
            self.submit_again(runtime=found[1])
        elif text.startswith("create a Runtime like py"):
            self.runtime("new", self.capacity["py"] | amounts)
            self.submit_again(runtime="new")
        elif found := re.match(r"make sure that a Run with \S+ starts on a Pod .*, such as ([\w-]+)", text):
            self.scheduler.run("target", pod=found[1], labels=amounts)
        elif text == "ask an operator to raise the limit of the tenant y in the plugin FairShare":
            self.reload(limited(4))
        elif text == "ask an operator to raise the limit in the plugin Seats":
            self.reload(licences(2, defaults()))
        elif text == "ask an operator to correct or upgrade the plugin Zone":
            self.reload(with_rule(defaults(), "Zone", filter=lambda pod: None))
        elif text == "change the Run or the cluster to meet the rule of the plugin Zone":
            self.annotate("py-0", zone="b")
        elif found := re.match(r"have the plugin (\w+) disabled", text):
            self.reload(profiles_of(*(one for one in self.profiles.all[0].plugins if one.name != found[1])))
        else:
            pytest.fail(f"nobody can do this on the platform: {text}")


SCENES = {}


def scene(*expected, profiles=defaults):
    """Register a scene with the first words of each action that it must get."""

    def register(arrange):
        SCENES[arrange.__name__] = arrange, profiles, expected

    return register


@scene("Wait", "Or add 1 Pod")
def full(reader):
    reader.start("a", "b")
    reader.submit()
    reader.scheduler.advance(90)


@scene("Add 1 Pod", "Or ask the owners")
def behind_functions(reader):
    reader.start("a", "b", spec={"mode": {"function": {}}})
    reader.submit()


@scene("Wait for `kruntimes drain`", "Or if no `kruntimes drain` and no rollout is running")
def during_a_drain(reader):
    reader.start("a")
    reader.annotate("py-0", **{UNSCHEDULABLE: "true", DRAIN_MARK: "{}"})
    reader.submit()


@scene("Correct that")
def invalid(reader):
    reader.start("a")
    reader.submit(requests={"cpu": "0.5"})


@scene("Ask an operator to let the API server accept")
def writes_refused(reader):
    reader.start("a")
    reader.scheduler.transport = refuse(403)
    reader.submit()


@scene("Wait", "Or add 1 Pod")
def full_beside_a_pod_that_has_failed(reader):
    reader.scheduler.pod("evicted", runs=2, phase="Failed", ready=False, beating=False)
    reader.start("a", "b")
    reader.submit()
    reader.scheduler.advance(90)


@scene(
    "Create the Run again so that it requests memory=1Gi",
    "Or raise spec.capacity of Runtime py to memory=2Gi",
)
def too_large(reader):
    reader.start("a")
    reader.submit(requests={"memory": "2Gi"})


@scene(
    "Create the Run again so that it requests cpu=4", "Or if the Runtime large can", "Or raise spec.capacity"
)
def too_large_beside_other_runtimes(reader):
    reader.runtime("broken", {"runs": 1, "cpu": 8})
    reader.scheduler.ready("broken-0", False)
    reader.runtime("large", {"runs": 1, "cpu": 8})
    reader.runtime("small", {"runs": 1, "cpu": 4})
    reader.start("a")
    reader.submit(requests={"cpu": 8})


@scene("Create a Runtime like py with the capacity gpu=4", "Or raise spec.capacity of Runtime py to gpu=4")
def unknown_resource(reader):
    reader.start("a")
    reader.submit(requests={"gpu": 4})


@scene("If you meant the Runtime py", "Or check the name")
def typo(reader):
    reader.start("a")
    reader.submit(runtime="pyy")


@scene("Add 1 Pod", "Or reopen the drained Pod py-0")
def drained(reader):
    reader.start("a")
    reader.annotate("py-0", **{UNSCHEDULABLE: "true"})
    reader.submit()


@scene("Find out why py-0 is not ready", "Or add 1 Pod")
def not_ready(reader):
    reader.start("a")
    reader.scheduler.ready("py-0", False)
    reader.submit()


@scene("Find out why no new Pod has replaced sql-failed")
def only_pod_failed(reader):
    reader.start("a")
    reader.scheduler.pod("sql-failed", runtime="sql", phase="Failed", ready=False)
    reader.submit(runtime="sql")


@scene("Make sure that a Run with app=db starts", "Or create the Run again so that it drops")
def no_target(reader):
    reader.runtime("sql", {"runs": 1})
    reader.start("a", runtime="sql")
    reader.submit(affinity=affinity_object(required=DB))


@scene("Wait", "Or create the Run again so that it drops", "Or add 1 Pod")
def anti_affinity(reader):
    reader.start("a", labels={"app": "db"})
    reader.submit(affinity=affinity_object(required_anti=DB))
    reader.scheduler.advance(90)


@scene("Make sure that the workspace ws exists", "Or create the Run again so that it names no workspace")
def no_workspace(reader):
    reader.start("a")
    reader.submit(workspace="ws")


@scene("Wait until other Runs of the tenant y end", "Or ask an operator", profiles=lambda: limited(3))
def at_the_limit(reader):
    reader.start("a", labels={"tenant": "y"}, requests={"cpu": 2})
    reader.submit(labels={"tenant": "y"}, requests={"cpu": 2})


@scene("Ask an operator", "Or create the Run again so that it requests cpu=3", profiles=lambda: limited(3))
def above_the_limit(reader):
    reader.start("a")
    reader.submit(labels={"tenant": "y"}, requests={"cpu": 4})


@scene("Wait until other Runs end that count", "Or ask an operator", profiles=lambda: licences(1, limited(3)))
def no_licence(reader):
    reader.start("a", labels={"tenant": "x", "licence": "solver"})
    reader.submit(labels={"tenant": "y", "licence": "solver"})


def opens_later():
    opens = NOW + timedelta(seconds=20)
    return with_rule(
        defaults(),
        "Hours",
        admit=lambda now: Reject("Refused", retry_at=opens) if now < opens else None,
    )


@scene("Wait 20s, until", profiles=opens_later)
def closed(reader):
    reader.scheduler.run("a", pod="py-0", phase="Scheduled")
    reader.others.append("a")
    reader.submit()


def zoned(rule):
    return lambda: with_rule(
        defaults(),
        "Zone",
        prefilter=lambda labels: labels.get("zone"),
        filter=lambda state, pod: Reject("Refused") if state and rule(pod) != state else None,
    )


@scene(
    "Change the Run or the cluster",
    "Or have the plugin",
    profiles=zoned(lambda pod: pod.annotations.get("zone")),
)
def other_filter(reader):
    reader.start("a")
    reader.submit(labels={"zone": "b"})


@scene(
    "Ask an operator to correct", "Or have the plugin", profiles=zoned(lambda pod: pod.annotations["zone"])
)
def plugin_error(reader):
    reader.start("a")
    reader.submit(labels={"zone": "b"})


@pytest.mark.parametrize(
    ("name", "place"), [(name, n) for name in SCENES for n in range(len(SCENES[name][2]))]
)
def test_the_advice_starts_the_run_and_ends_no_other(name, place):
    arrange, profiles, expected = SCENES[name]
    arrange(reader := Reader(profiles()))
    actions = ask(reader.scheduler)["explanation"]["actions"]
    texts = [one["text"] for one in actions]
    assert len(texts) == len(expected), texts
    assert texts[place].startswith(expected[place]), texts
    assert reader.scheduler.pod_of("r") is None
    reader.follow(actions[place])
    assert reader.scheduler.pod_of("r")
    assert reader.lost() == []


def test_the_same_change_without_a_drain_ends_a_run():
    """The test above would prove nothing if `Reader` missed this."""
    arrange, profiles, _ = SCENES["too_large"]
    arrange(reader := Reader(profiles()))
    command = ask(reader.scheduler)["explanation"]["actions"][-1]["command"]
    reader.execute(shlex.split(command.partition(" -- ")[2]))
    assert reader.lost() == ["a"]


@pytest.mark.parametrize("tie", [{"workspace": "ws"}, {"affinity": affinity_object(required=DB)}])
def test_a_run_that_is_tied_to_its_runtime_is_not_sent_to_another(tie):
    reader = Reader(defaults())
    reader.runtime("large", {"runs": 1, "gpu": 4})
    reader.scheduler.workspace(bound_pod="py-0")
    reader.start("a", labels={"app": "db"})
    reader.submit(requests={"gpu": 4}, **tie)
    texts = [one["text"] for one in ask(reader.scheduler)["explanation"]["actions"]]
    assert texts
    assert not [text for text in texts if "again there" in text]


def test_the_explanation_of_a_limit_without_tenants_does_not_mention_tenants():
    reader = Reader(licences(1, defaults()))
    solver = {"labels": {"licence": "solver"}}
    reader.start("a", **solver)
    reader.scheduler.run("earlier", **solver)
    reader.submit(**solver)
    explained = ask(reader.scheduler)["explanation"]
    assert "1 Run is ahead of it." in explained["sentences"]
    assert "tenant" not in str(explained)


def test_the_table_of_suggestions_does_not_call_larger_pods_more_pods():
    arrange, profiles, _ = SCENES["too_large"]
    arrange(reader := Reader(profiles()))
    actions = [one["action"] for one in ask(reader.scheduler)["help"]["suggestions"]]
    assert actions == ["recreate the Run", "raise spec.capacity"]
