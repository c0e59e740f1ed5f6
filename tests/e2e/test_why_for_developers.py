"""On a real API server, a developer learns the causes that the scheduler tells an operator."""

import json

import pytest

from kruntimes_core.cli.main import main
from realcluster.access import RULES
from realcluster.client import EVENTS
from realcluster.scheduler import COMMAND, HASTY, running_scheduler
from realcluster.webhooks import denied, status_webhook
from realcluster.workload import placed
from tests.cli.plugin_folder import PluginFolder

# Only the scheduler has these two plugins.
LICENCES = """
from kruntimes_core import Reject, hookimpl

class Licences:
    reasons = {"NoLicence": "a free licence"}

    @hookimpl
    def prefilter(self, labels):
        return "licensed" in labels, "fails" in labels and 1 / 0

    @hookimpl
    def admit(self, state):
        return Reject("NoLicence") if state[0] else None
"""
BUDGETS = """
from kruntimes_core import Watch, hookimpl

class Budgets:
    watches = {"budgets": Watch("configmaps", keep=lambda found: True)}

    @hookimpl
    def filter(self, watched):
        return None
"""
CONFIGURATION = f"""{HASTY}
backoff: {{initialSeconds: 1, maxSeconds: 1}}
plugins:
  disabled: [Budgets]
  enabled:
  - name: Backfill
    arguments: {{afterSeconds: 0}}
  - name: FairShare
    arguments: {{limits: {{ci: {{runs: 1}}}}}}
  - name: LabelFilter
    arguments: {{matchLabelKeys: [zone]}}
profiles:
- name: watching
  runtimes: [watching]
  plugins: {{enabled: [{{name: Budgets}}]}}
"""
CAUSES = {
    "limited": "LimitReached",
    "above-limit": "LargerThanLimit",
    "zoned": "PodLabelsMismatch",
    "licensed": "NoLicence",
    "huge": "PodTooSmall",
    "affine": "AffinityNotSatisfied",
    "homeless": "WorkspaceMissing",
    "misspelt": "NoRuntimePods",
    "unready": "PodNotReady",
    "large": "InsufficientCapacity",
    "held": "RoomHeld",
    "watching": "WatchForbidden",
    "failing": "PluginError",
    "failing-too": "PluginError",
    "denied": "FailedUpdateStatus",
}
ERRORS = ("PluginError", "FailedUpdateStatus")


def slots(number):
    return {"requests": {"runs": str(number)}}


def create_causes(work):
    work.pod("py-0", runs=4)
    for runtime in ("shared", "watching", "failing", "denied"):
        work.pod(f"{runtime}-0", runs=3, runtime=runtime)
    work.pod("unready-0", runtime="unready", ready=False)
    work.run("first", labels={"tenant": "ci"})
    for name in ("short", "short-too"):
        work.run(name, runtime="shared", timeout="10m")
    for name in ("first", "short", "short-too"):
        work.wait_for(name, placed)
    work.run("large", runtime="shared", resources=slots(3))
    work.wait_for("large", lambda status: status.get("message"))
    work.run("held", runtime="shared", timeout="1h")
    work.run("limited", labels={"tenant": "ci"})
    work.run("above-limit", labels={"tenant": "ci"}, resources=slots(2))
    work.run("zoned", labels={"zone": "a"})
    work.run("licensed", labels={"licensed": "yes"})
    work.run("huge", resources=slots(9))
    term = {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "kruntimes.io/runtime-pod"}
    work.run("affine", affinity={"runAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    work.run("homeless", workspace={"name": "w"})
    for name in ("misspelt", "unready", "watching", "denied"):
        work.run(name, runtime=name)
    for name in ("failing", "failing-too"):
        work.run(name, runtime="failing", labels={"fails": "yes"})


@pytest.fixture
def scheduler(cluster, work, service_account, tmp_path):
    """A scheduler that has written a message or an Event for each of `CAUSES`."""
    site = PluginFolder(tmp_path / "site")
    site.install("acme", {"Licences": LICENCES, "Budgets": BUDGETS})
    program = ("env", f"PYTHONPATH={site.root}", COMMAND)

    def review(new, _):
        return denied("not this one") if new["metadata"]["name"] == "denied" else {}

    def written():
        events = work.client.list(EVENTS, work.namespace).body["items"]
        return {event["reason"] for event in events}.issuperset(ERRORS)

    token = service_account(RULES).token
    with (
        status_webhook(cluster, work.namespace, "Validating", review),
        running_scheduler(
            cluster,
            token,
            tmp_path,
            f"--namespaces={work.namespace}",
            program=program,
            configuration=CONFIGURATION,
        ) as scheduler,
    ):
        scheduler.says("deciding")
        create_causes(work)
        for name in (name for name, reason in CAUSES.items() if reason not in ERRORS):
            work.wait_for(name, lambda status: status.get("message"))
        scheduler.wait_until(written)
        yield scheduler


def test_an_operator_and_a_developer_learn_the_same_causes(
    cluster, work, scheduler, service_account, tmp_path, capsys
):
    def developer(events_group):
        rules = [
            {"apiGroups": ["", "kruntimes.io"], "resources": ["runs", "pods", "persistentworkspaces"]},
            {"apiGroups": [events_group], "resources": ["events"]},
        ]
        account = service_account([rule | {"verbs": ["list"]} for rule in rules])
        (folder := tmp_path / account.name).mkdir()
        return f"--kubeconfig={cluster.kubeconfig_of(account.token, folder)}"

    def ask(who, *words):
        if who != operator:  # the plan has the default limit for the age of a heartbeat
            for pod in ("py", "shared", "watching", "failing", "denied"):
                work.beat(f"{pod}-0")
        code = main([*words, who, "-n", work.namespace, "-o", "json"])
        document = json.loads(capsys.readouterr().out)
        assert document["basis"]["source"] == ("host" if who == operator else "live")
        return code, document

    def why(who, name):
        code, answer = ask(who, "why", name)
        return code, answer["reason"], answer["tier"], answer["message"] if answer["tier"] != "error" else ""

    def queue(who):
        document = ask(who, "queue")[1]
        return {run["name"]: document["groups"][run["group"]]["reason"] for run in document["runs"]}

    def as_developer(reason):
        return "UnknownReason" if reason == "NoLicence" else reason

    operator, developers = (
        f"--debug-address={scheduler.address('debug')}",
        [developer(""), developer("events.k8s.io")],
    )
    for name, reason in CAUSES.items():
        told = []
        # For a moment after each backoff, the Run `denied` is being bound again.
        scheduler.wait_until(lambda: told.append(why(operator, name)) or told[-1][1] == reason)  # noqa: B023
        assert why(developers[0], name) == (1, as_developer(reason), *told[-1][2:]), name
    scheduler.wait_until(lambda: queue(operator) == CAUSES)
    for one in developers:
        assert queue(one) == {name: as_developer(reason) for name, reason in CAUSES.items()}
    follow_the_advice(work)


def follow_the_advice(work):
    """Check that what the developer is told for a limit and for a hold starts those Runs."""
    work.end(["first", "short", "short-too"])
    for name in ("limited", "large"):
        work.wait_for(name, placed)
    work.end(["limited", "large"])
    work.run("smaller", labels={"tenant": "ci"}, resources=slots(1))
    for name in ("held", "smaller"):
        work.wait_for(name, placed)
