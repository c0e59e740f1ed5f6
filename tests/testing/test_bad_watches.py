"""`check` reports the line of a mistake in a plugin with watches, and passes correct plugins."""

import pytest

from kruntimes_core.testing.conformance import Check, CheckStatus
from tests.testing.bad_plugins import HERE, checked, source
from tests.testing.watching_plugins import BY_POD, GPU, LABELS, ROW, RUNS, STATUS, SWITCH, indexed, rule

__all__ = ["checked"]

ANY = 'return NO if watched["it"].get("team-a/x") else None'
REPO = 'obj["spec"].get("source", {}).get("repoURL")'
REPLICA_SET = '[one["name"] for one in obj["metadata"]["ownerReferences"] if one["kind"] == "ReplicaSet"][0]'
RUNTIME_PODS = '"pods", selector="runtime"'


def of_runs(when, value):
    return rule(f"return {value} if {STATUS} and {when} else None  # here", ANY, RUNS)


BAD = {
    "a tuple as a key": (
        "failed (objects): filter raises TypeError: a key of type tuple never finds anything",
        indexed('return NO if watched["it"].get((pod.namespace, pod.name), ()) else None  # here'),
    ),
    "a Pod as a key": (
        "failed (objects): filter raises TypeError: a key of type RuntimePod never finds anything",
        rule(hook='return NO if pod in watched["it"] else None  # here'),
    ),
    "a namespace in the key of a Node": (
        "help: nodes are in no namespace: write the name alone",
        rule(hook='return NO if watched["it"].get(f"{pod.namespace}/{pod.node}") else None'),
    ),
    "a list for an index": (
        "failed (answers): keep returned ['x']\n  with: a Run that is Running\n"
        "  help: return None, or a dict with a string under the index 'pod'",
        rule('return [obj["metadata"]["name"]]  # here', f"{ROW} and None", BY_POD),
    ),
    "None under the index": (
        "failed (answers): keep returned {'pod': None}\n  with: a Run that is Pending",
        rule(f'return {{"pod": {STATUS}.get("assignedPod")}}  # here', f"{ROW} and None", BY_POD),
    ),
    "a typo in the row of a string that no sample has": (
        "failed (objects): filter raises KeyError: 'phaze'",
        indexed('[one["phaze"] for one in watched["it"].get(f"on {pod.name}", ())]  # here'),
    ),
    "a mistake that shows only in a row of several": (
        "failed (objects): filter raises TypeError",
        indexed(f"max({ROW}, default=None)  # here"),
    ),
    "a typo for failed Runs": (
        "failed (objects): keep raises KeyError: 'completedTime'\n  with: a Run that has failed",
        of_runs('status["phase"] == "Failed"', 'status["completedTime"]'),
    ),
    "the wrong index for Runs from a repository": (
        "failed (answers): keep returned {'repo': 'https://example.invalid/app.git'}",
        rule(f'return (url := {REPO}) and {{"repo": url}}  # here', f"{ROW} and None", BY_POD),
    ),
    "a source of each failed Run": (
        "failed (objects): keep raises KeyError: 'source'\n  with: a Run that has no source and has failed",
        of_runs('status["phase"] == "Failed"', 'obj["spec"]["source"].get("repoURL")'),
    ),
    "a typo for Runs that timed out": (
        "with: a Run that has timed out",
        of_runs('status["phase"] == "Timeout"', 'status["mesage"]'),
    ),
    "a new Run, which has no status": (
        "failed (objects): keep raises KeyError: 'status'",
        rule('return obj["status"].get("assignedPod")  # here', ANY, RUNS),
    ),
    "a typo for retried Runs": (
        "with: a Run that waits for a retry on its Pod",
        of_runs('status.get("attempt", 1) > 1', 'status["pod"]'),
    ),
    "a start of each ended Run": (
        "with: a Run that was cancelled before it started",
        of_runs('"completionTime" in status', 'status["startTime"]'),
    ),
    "a label of failed Runs that is no number": (
        "failed (objects): keep raises ValueError",
        of_runs('status["phase"] == "Failed"', f'int({LABELS}.get("cost", 0))'),
    ),
    "a hook that trips over a failed Run": (
        "failed (objects): filter raises TypeError",
        rule(
            f'return "py-0" if {STATUS}.get("phase") == "Failed" else None',
            'sum(watched["it"].values())  # here',
            RUNS,
        ),
    ),
    "a Pod without a node": (
        "warning (objects): keep raises KeyError: 'nodeName'",
        rule('return obj["spec"]["nodeName"]  # here', ANY, '"pods"'),
    ),
    "a ReplicaSet as the owner of each Pod": (
        "keep raises IndexError: list index out of range\n  with: a Runtime Pod that is retired",
        rule(f"return {REPLICA_SET}  # here", ANY, RUNTIME_PODS),
    ),
    "the conditions of Pods with their heartbeats": (
        "warning (reuse): what keep returns changes with each heartbeat",
        rule('return obj["status"].get("conditions")  # here', ANY, '"pods"'),
    ),
    "a Node without labels": (
        "failed (objects): keep raises KeyError: 'labels'\n  with: a Node without labels",
        rule('return obj["metadata"]["labels"].get("gpu")  # here'),
    ),
    "a ConfigMap without data": (
        "failed (objects): keep raises KeyError: 'data'",
        rule('return obj["data"].get("on")  # here', 'watched["it"].get("ops/a")', SWITCH),
    ),
    "a label that is no number": (
        "failed (objects): keep raises ValueError",
        rule(f'return int({LABELS}.get("gpus", 0))  # here'),
    ),
    "a field of a kind that the check does not know": (
        "warning (objects): keep raises KeyError: 'open'",
        rule('return obj["spec"]["open"]  # here', watch='"racks.example.com"'),
    ),
    "a version that the platform does not have": (
        "warning (load): runs.kruntimes.io are served in version v1alpha1, not in v1",
        rule(hook='watched["it"].get("ops/a")', watch='"runs.kruntimes.io", version="v1"'),
    ),
    "a resource of the platform in the singular": (
        "help: write runs.kruntimes.io",
        rule(hook='watched["it"].get("ops/a")', watch='"run.kruntimes.io"'),
    ),
    "a set": ("failed (answers): keep returned {", rule(f"return set({LABELS})  # here")),
    "a changed object": ("failed (mutation): keep changes its object", rule('obj.pop("spec")  # here')),
    "a clock, though stateful": (
        "failed (purity): keep reads the clock",
        rule("return time.time()  # here", more="stateful = True"),
    ),
    "a counter": (
        "failed (determinism): keep returns",
        rule().replace("keep(obj): " + GPU, "keep(obj, seen=[]): return seen.append(1) or len(seen)  # here"),
    ),
    "conditions with their heartbeats": (
        "warning (reuse): what keep returns changes with each heartbeat",
        rule('return obj["status"].get("conditions")  # here'),
    ),
    "the whole object": ("warning (reuse): keep returns the whole object", rule("return obj  # here")),
    "an object that is taken for granted": (
        "failed (objects): filter raises KeyError: 'node-1'",
        rule(hook='return None if watched["it"][pod.node] else NO  # here'),
    ),
    "a mistake that shows only with a value": (
        "failed (objects): filter raises TypeError",
        rule(hook='return None if watched["it"].get(pod.node, 0) > 1 else NO  # here'),
    ),
    "a mistake behind a key of the kept labels": (
        "failed (objects): filter raises ValueError",
        rule(f"return {LABELS}", 'int(watched["it"].get(pod.node, {}).get("gpus", 0))  # here'),
    ),
    "a misspelt watch": (
        "the plugin has no watch 'its': did you mean it?",
        rule(hook='watched["its"].get(pod.node)  # here'),
    ),
    "a lookup without the name of the watch": (
        "failed (objects): filter raises LookupError: the plugin has no watch 'node-1'",
        rule(hook="return None if watched.get(pod.node) else NO  # here"),
    ),
    "a test without the name of the watch": (
        "write watched['it'].get(KEY)",
        rule(hook='return NO if "node-7" in watched else None  # here'),
    ),
    "a key without its namespace": (
        "help: write the key as namespace/name, such as ops/switches",
        rule('return obj.get("data")', 'watched["it"].get("switches") and None', '"configmaps"'),
    ),
    "watches that no hook takes": (
        "failed (load): it declares watches, but no hook takes `watched`",
        rule(hook="pass").replace(", watched", ""),
    ),
    "watched without watches": (
        "failed (load): a hook takes watched, but watches is None",
        "hook filter(self, watched): pass",
    ),
    "Secrets": ("Secrets cannot be watched", rule(watch='"secrets"').replace("keep)}", "keep)}  # here")),
    "a kind as the resource": ("write the plural in lower case", rule(watch='"Node"')),
    "a file in the place of a watch": (
        "declare it in `watches`",
        "hook filter(self): open(__file__).close()  # here",
    ),
}
HONEST = {
    "an index": indexed(more='host_api = ">=1.5,<2"'),
    "the images of Pods": rule('return [one["image"] for one in obj["spec"]["containers"]]', ANY, '"pods"'),
    "the limits of Runtime Pods": rule(
        'return obj["spec"]["containers"][1]["resources"]["limits"]', ANY, '"pods", selector="runtime"'
    ),
    "the ReplicaSet of Pods that are not retired": rule(
        f'return None if {LABELS}.get("kruntimes.io/retired") == "true" else {REPLICA_SET}', ANY, RUNTIME_PODS
    ),
    "the ReplicaSet, with a selector that omits retired Pods": rule(
        f"return {REPLICA_SET}", ANY, '"pods", selector="runtime,!kruntimes.io/retired"'
    ),
    "the time at which Pods were retired": rule(
        'return datetime.fromisoformat(obj["metadata"]["annotations"]["kruntimes.io/retired-at"]).hour',
        ANY,
        '"pods", selector="kruntimes.io/retired=true"',
    ),
    "the conditions of Runs": rule(f'return {STATUS}.get("conditions")', ANY, RUNS),
    "the end of failed Runs": of_runs('status["phase"] == "Failed"', 'status["completionTime"]'),
    "a label": rule(),
    "a bare name in a watch of one namespace": rule(
        'return obj.get("data")', 'watched["it"].get("switches") and None', SWITCH
    ),
    "the hooks that order the queue": rule(
        more="""group_label = "tenant"
        hook queue_key(self, watched): return len(watched["it"])
        hook group_key(self, watched): return len(watched["it"])
        hook group_cost(self, used, watched): return used["runs"] / (1 + len(watched["it"]))
        hook postfilter(self, watched): watched["it"].get("node-0")"""
    ),
    "a label that the selector demands": rule(
        'return obj["metadata"]["labels"]["gpu"]', watch='"nodes", selector="gpu,tier in (a,b),!old"'
    ),
    "the status of a condition": rule(
        'return [one["status"] for one in obj["status"].get("conditions", ()) if one["type"] == "Ready"]'
    ),
    "a watch that its constructor left out": rule(
        hook='return NO if "racks" in self.watches or watched.get("it").get(pod.node) else None'
    )
    .replace("watches = ", "def __init__(self): from kruntimes_core import Watch; self.watches = ")
    .replace("keep=keep", "keep=Rule.keep"),
    "all values": rule(hook='return None if any(watched["it"].values()) else NO'),
    "a switch that closes the cluster": rule(
        'return obj.get("data")',
        "pass",
        SWITCH,
        'hook admit(self, watched): return NO if watched["it"].get("ops/a", {}).get("off") else None',
    ),
    "watches of its own, which no hook takes": """
        host_api = ">=1,<2"
        watches = ["a", "b"]
        hook filter(self, pod): return NO if pod.name in self.watches else None
        """,
    "a property of its own": """
        watches = property(lambda self: 1 / 0)
        hook score(self): return 0
        """,
}


@pytest.mark.heavy
@pytest.mark.parametrize(("expected", "body"), BAD.values(), ids=BAD)
def test_a_mistake_is_reported_once_with_its_line(checked, expected, body):
    (finding,) = checked(body).findings()
    assert expected in "\n".join(finding.lines)
    if HERE in body:
        assert finding.place == f"rule.py:{source(body).partition(HERE)[0].count(chr(10)) + 1}"


@pytest.mark.heavy
@pytest.mark.parametrize("body", HONEST.values(), ids=HONEST)
def test_a_correct_plugin_gets_no_finding(checked, body):
    report = checked(body)
    assert report.findings() == []
    assert report.outcome(Check.THREADS)[0] is CheckStatus.OK
