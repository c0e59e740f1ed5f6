"""Each note of `check` is given where it is true, and nowhere else."""

import re
from pathlib import Path

import pytest

from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing.conformance import check_conformance
from tests.testing.bad_plugins import checked, reject_if, table
from tests.testing.watching_plugins import RUNS, STATUS, rule

__all__ = ["checked"]

GPU = '"nvidia.com/gpu"'
RESOURCE = "reads the resource nvidia.com/gpu, but no Pod can advertise that name"
OWN_RUN = "looks up the Run that it judges in the watch it"
REFUSAL = "has a reserve that rejects a Run whatever the Pod is"
NODES = "reads the Nodes of snapshot.pods"
ATTEMPT = "reads run.attempt"
OWN_KEY = 'f"{run.namespace}/{run.name}"'


def watching(hook, keep="True", key=OWN_KEY, watch=RUNS):
    """Return a filter that looks up a key in a watch, and then decides by `found`."""
    return f"""
        from kruntimes_core import Watch
        def keep(obj): return {keep}
        watches = {{"it": Watch({watch}, keep=keep)}}
        hook prefilter(self, run, watched):
            found = watched["it"].get({key})
            {hook}
        hook filter(self, state): return NO if state else None
        """


def rate_limit(key="0", limit=5, parameters="run", more=""):
    """Return a `reserve` that allows only so many starts a minute for each key."""
    return f"""
        def __init__(self): self.starts = collections.defaultdict(list)
        def refusal(self, key, now):
            starts = [start for start in self.starts[key] if now < start + timedelta(minutes=1)]
            return Reject("No", retry_at=starts[0] + timedelta(minutes=1)) if len(starts) >= {limit} else None
        {more}
        hook reserve(self, {parameters}, now):
            key = {key}
            return self.refusal(key, now) or self.starts[key].append(now)
        """


NOTED = {
    "a request": (RESOURCE, reject_if(f"run.request.get({GPU}) and pod.usage", "run, pod")),
    "a capacity": (RESOURCE, reject_if(f"{GPU} in pod.capacity")),
    "a Pod's usage": (RESOURCE, reject_if(f"pod.usage.get({GPU}, 0) >= 2")),
    "a tenant's usage": (
        RESOURCE,
        f'hook admit(self, usage): return NO if usage.of("", "").get({GPU}, 0) >= 4 else None',
    ),
    "a resource beside an annotation": (
        RESOURCE,
        reject_if(f'"example.com/solo" in run.annotations and {GPU} in pod.usage', "run, pod"),
    ),
    "a resource in the arguments": (
        RESOURCE,
        f"from pydantic import BaseModel\nclass Arguments(BaseModel): resource: str = {GPU}\n"
        "def __init__(self, arguments): self.resource = arguments.resource\n"
        + reject_if("self.resource in pod.usage"),
    ),
    "a resource in a timed reserve": (RESOURCE, f"hook reserve(self, run, now): run.request.get({GPU})"),
    "its own Run": (OWN_RUN, watching("return bool(found)")),
    "its own Run by UID": (
        OWN_RUN,
        watching("return bool(found)", '{"uid": obj["metadata"]["uid"]}', "run.uid", f'{RUNS}, index="uid"'),
    ),
    "its own Run by name": (
        OWN_RUN,
        watching("return bool(found)", '{"n": obj["metadata"]["name"]}', "run.name", f'{RUNS}, index="n"'),
    ),
    "its own Run, which keep may drop": (
        OWN_RUN,
        watching("return found is None", 'obj["spec"].get("source", {}).get("repoURL")'),
    ),
    "its own Run, which it fails": (OWN_RUN, watching('if found is None: raise InvalidRun("No", "missing")')),
    "a rate limit": (REFUSAL, rate_limit()),
    "a high rate limit": (REFUSAL, rate_limit(limit=127)),
    "a rate limit that takes the Pod": (REFUSAL, rate_limit("pod.runtime", parameters="pod")),
    "a rate limit for one tenant": (
        REFUSAL,
        rate_limit('0 if run.labels.get("tenant") == "batch" else run.uid'),
    ),
    "a rate limit for GPUs": (REFUSAL, rate_limit('0 if "gpu" in run.request else run.uid')),
    "a rate limit behind one for each Node": (
        REFUSAL,
        "stateful = True\n"
        "def __init__(self): self.runs = {}\n"
        "hook reserve(self, pod, run, now):\n"
        "    nodes = [node for node, start in self.runs.values() if start > now - timedelta(minutes=1)]\n"
        "    if len(nodes) >= 50 or nodes.count(pod.node) >= 20: return NO\n"
        "    self.runs[run.uid] = pod.node, now",
    ),
    "a rate limit behind a watch": (
        REFUSAL,
        rate_limit() + rule(),
    ),
    "a rate limit that forgets a failed bind": (
        REFUSAL,
        "stateful = True\n"
        "def __init__(self): self.runs = set()\n"
        "hook reserve(self, run): return NO if len(self.runs) >= 120 else self.runs.add(run.uid)\n"
        "hook unreserve(self, run, bound): bound or self.runs.discard(run.uid)",
    ),
    "the Nodes of the other Pods": (
        NODES,
        reject_if(
            "sum(len(p.runs) for p in snapshot.pods.values() if p.node == pod.node) > 9", "pod, snapshot"
        ),
    ),
    "the attempt": (ATTEMPT, reject_if("run.attempt > 1 and pod.usage", "run, pod")),
    "the attempt in a key": (ATTEMPT, "hook queue_key(self, run): return -run.attempt"),
    "the reason Queued": ("declares the reason Queued", 'reasons = {"Queued": "x"}\nhook filter(self): pass'),
}
QUIET = {
    "a resource that Pods can have": reject_if('"gpu" in run.request and "gpu" in pod.usage', "run, pod"),
    "all resources, and an annotation": reject_if(
        '"example.com/solo" in run.annotations or any(pod.free(name) < 1 for name in run.request)', "run, pod"
    ),
    "a label with a resource's name": reject_if(f"{GPU} in run.labels and pod.usage", "run, pod"),
    "a resource that a label names": reject_if('run.labels.get("needs", "") in pod.usage', "run, pod"),
    "another Run": watching("return bool(found)", key="f\"{run.namespace}/{run.labels.get('after')}\""),
    "the Runs that name it": watching(
        "return bool(found)",
        '{"n": obj["metadata"].get("labels", {}).get("before", "")}',
        "run.name",
        f'{RUNS}, index="n"',
    ),
    "a rate limit for the zones of a watch": rate_limit("state.get(pod.node)", parameters="pod, state")
    + """
        from kruntimes_core import Watch
        watches = {"it": Watch("nodes", keep=lambda node: node["metadata"].get("labels", {}).get("zone"))}
        stateful = True
        hook prefilter(self, watched): return dict(watched["it"])
        """,
    "the Nodes of the other Pods, but not their Runs": reject_if(
        'pod.node == "a" and any(p.node == "b" for p in snapshot.pods.values())', "pod, snapshot"
    ),
    "an object with the Run's name": watching("return bool(found)", watch='"configmaps"'),
    "its own Run, for which it waits": watching("return found is None"),
    "its own Run, which keep drops after its placement": watching(
        "return found is None", f'{STATUS}.get("phase", "Pending") == "Pending" or None'
    ),
    "a rate limit for each Pod": rate_limit("pod.uid", parameters="pod"),
    "a rate limit for each Node": rate_limit("pod.node", parameters="pod"),
    "a rate limit for busy Pods and one for idle ones": rate_limit("bool(pod.usage)", parameters="pod"),
    "a rate limit for each zone": rate_limit('pod.labels.get("zone")', limit=2, parameters="pod"),
    "a rate limit that admit enforces too": rate_limit(
        more="hook admit(self, now): return self.refusal(0, now)"
    ),
    "a limit on the age of Pods": (
        "hook reserve(self, pod, now):\n"
        "    return None if pod.created and now - pod.created < timedelta(days=1) else NO"
    ),
    "a limit on binds in flight": (
        "stateful = True\n"
        "def __init__(self): self.runs = set()\n"
        "hook reserve(self, run): return NO if len(self.runs) >= 4 else self.runs.add(run.uid)\n"
        "hook unreserve(self, run): self.runs.discard(run.uid)"
    ),
    "its own Node, and the load of the other Pods": reject_if(
        'pod.node == "a" and any(not p.usage for p in snapshot.pods.values() if p != pod)', "pod, snapshot"
    ),
    "a set of the other Pods": reject_if("len(set(snapshot.pods.values())) > 9", "snapshot"),
    "an attempt of its own": "attempt = 1\n" + reject_if("run.max_attempts > self.attempt", "run"),
}


@pytest.mark.parametrize(
    ("start", "body"),
    table(
        NOTED,
        fast=[
            "a capacity",
            "its own Run",
            "a rate limit",
            "the Nodes of the other Pods",
            "the attempt in a key",
            "the reason Queued",
        ],
    ),
)
def test_a_habit_gets_one_note_and_passes_strict(checked, start, body):
    report = checked(body)
    assert [note[: len(start)] for note in report.notes] == [start]
    assert report.findings() == []


@pytest.mark.heavy
@pytest.mark.parametrize("body", QUIET.values(), ids=QUIET)
def test_a_similar_rule_gets_no_note(checked, body):
    report = checked(body)
    assert (report.notes, report.findings()) == ([], [])


@pytest.mark.heavy
def test_each_reason_of_an_alert_or_an_explanation_gets_a_note(checked):
    alerts = (Path(__file__).parents[2] / "deploy/monitoring/alerts.yaml").read_text()
    of_alerts = "|".join(re.findall(r'waiting_runs\{reason=~?"([\w|]+)"', alerts)).split("|")
    special = {*of_alerts, "InsufficientCapacity", "RoomHeld", "PluginError", "WorkspaceForbidden"}
    report = checked(f"reasons = {dict.fromkeys(['No', *special], 'x')}\nhook filter(self): pass")
    assert {note.split()[3].rstrip(",") for note in report.notes} == special


@pytest.mark.heavy
@pytest.mark.parametrize(
    "name",
    [
        *(
            "RuntimePodAvailability",
            "RunAffinity",
            "WorkspacePlacement",
            "PreferredRunAffinity",
            "LeastLoaded",
        ),
        *("Backfill", "FairQueue", "FairShare", "LabelFilter", "MostLoaded", "PrioritySort"),
    ],
)
def test_a_supplied_plugin_and_its_subclass_get_no_note(name):
    registry = PluginRegistry()
    registry.register("Subclass", type("Subclass", (registry.load(name).value,), {}))
    assert [check_conformance(registry, plugin).notes for plugin in (name, "Subclass")] == [[], []]
