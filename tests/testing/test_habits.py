"""`check` points out rules that keep the contract, but do not do what their author probably means."""

from importlib import import_module

import pytest

from kruntimes_core.testing import PluginContract
from kruntimes_core.testing.conformance import Check, CheckStatus
from tests.testing.bad_plugins import CONFORMANCE, HERE, checked, reject_if, source, table
from tests.testing.watching_plugins import LABELS, rule

__all__ = ["checked"]

HEAVY = 'LabelSelector.of({"io": "heavy"})'
LOOP = 'sum(1 for t in pod.targets if t.get("io") == "heavy")'

# Counts of targets

COUNTS_ENTRIES = {
    "a loop": ("filter", reject_if(f"{LOOP} >= 2")),
    "len": ("filter", reject_if("len(pod.targets) >= 2")),
    "items without their counts": (
        "filter",
        reject_if('sum(1 for t, _ in pod.targets.items() if t.get("io") == "heavy") >= 2'),
    ),
    "a list": ("filter", reject_if('len([t for t in pod.targets if "team" in t]) >= 200')),
    "len of a selection": ("filter", reject_if(f"len(pod.targets.matching({HEAVY})) > 3")),
    "the snapshot's targets": ("filter", reject_if("len(snapshot.targets) > 50", "snapshot")),
    "the snapshot's Pods": (
        "filter",
        reject_if("sum(len(pod.targets) for pod in snapshot.pods.values()) > 9", "snapshot"),
    ),
    "Runs of another kind": (
        "filter",
        'hook prefilter(self, labels): return labels.get("latency") == "low"\n'
        + reject_if(f"state and {LOOP} >= 2", "pod, state"),
    ),
    "only for large Runs on busy Pods": (
        "filter",
        reject_if('run.request["runs"] > 1 and pod.usage and len(pod.targets) >= 2', "run, pod"),
    ),
    "a score": ("score", f"hook score(self, pod): return max(0, 100 - 10 * {LOOP})  {HERE}"),
    "a score that is a float": (
        "score",
        f"hook score(self, pod): return 0.5 * len(pod.targets)  {HERE}\n"
        "hook normalize(self, scores): return [0] * len(scores)",
    ),
    "prefilter": (
        "prefilter",
        f"hook prefilter(self, targets): return len(targets) >= 10  {HERE}\n"
        "hook filter(self, state): return NO if state else None",
    ),
    "prefilter for admit": (
        "prefilter",
        f"hook prefilter(self, targets): return len(targets)  {HERE}\n"
        "hook admit(self, state): return NO if state >= 10 else None",
    ),
    "admit": (
        "admit",
        "hook prefilter(self, targets): return targets\n"
        f"hook admit(self, state): return NO if len(state) >= 10 else None  {HERE}",
    ),
}
COUNTS_RUNS = {
    "count": reject_if(f"pod.targets.count({HEAVY}) >= 2"),
    "total": reject_if("pod.targets.total() >= 2"),
    "items": reject_if('sum(n for t, n in pod.targets.items() if t.get("io") == "heavy") >= 2'),
    "items with weights": (
        "hook score(self, pod): return sum(0.1 * n for _, n in pod.targets.items())\n"
        "hook normalize(self, scores): return [0] * len(scores)"
    ),
    "items with weights that are rounded down": (
        "hook score(self, pod):\n"
        "    load = 0\n"
        "    for _, runs in pod.targets.items(): load += 0.1 * runs\n"
        "    return max(0, 100 - int(load))"
    ),
    "a lookup with weights that are rounded up": (
        "hook filter(self, pod):\n"
        "    load = 0\n"
        "    for t in pod.targets: load += 0.1 * pod.targets[t]\n"
        "    return NO if load > 20 else None"
    ),
    "a limit that exactly 200 Runs reach": (
        "hook filter(self, pod):\n"
        "    load = 0\n"
        "    for runs in pod.targets.values(): load += 0.3 * runs\n"
        "    return NO if load >= 60 else None"
    ),
    "any": reject_if('any(t.get("io") == "heavy" for t in pod.targets)'),
    "a set of values": reject_if('len({t.get("team") for t in pod.targets}) >= 2'),
    "equal labels": reject_if("run.labels in pod.targets", "run, pod"),
    "a detail": ('hook filter(self, pod): return Reject("No", str(len(pod.targets))) if pod.usage else None'),
    "a state of label sets": (
        "hook prefilter(self, targets): return tuple(targets)\n"
        + reject_if('any("team" in t for t in state)', "state")
    ),
    "a score that only 200 Runs push out of range": (
        "hook score(self, pod): return 0 if pod.targets.total() < 200 else -1"
    ),
    "a stateful plugin that takes turns": (
        "stateful, calls = True, 0\n"
        "hook score(self, pod):\n"
        "    self.calls += 1\n"
        "    return self.calls % 2 + bool(pod.targets)"
    ),
}


@pytest.mark.parametrize(("hook", "body"), table(COUNTS_ENTRIES, fast=["len"]))
def test_a_count_of_label_sets_gets_a_warning_that_names_count_and_total(checked, hook, body):
    report = checked(body)
    (finding,) = report.findings()
    assert (finding.check, finding.status) == (Check.ANSWERS, CheckStatus.WARNING)
    assert finding.problem == f"the result of {hook} depends on whether the Runs have equal labels"
    assert finding.place == f"rule.py:{len(source(body).partition(HERE)[0].splitlines())}"
    assert "; a Pod with the labels {" in finding.example
    assert "}, and 200 Runs that have the labels {" in finding.example
    assert "targets.count(selector) or targets.total()" in finding.advice


@pytest.mark.heavy
@pytest.mark.parametrize("body", COUNTS_RUNS.values(), ids=COUNTS_RUNS)
def test_a_count_of_runs_gets_no_warning(checked, body):
    assert checked(body).findings() == []


@pytest.mark.heavy
def test_a_plugin_that_varies_by_itself_gets_no_warning_about_counts(checked):
    body = "calls = 0\nhook score(self, pod): self.calls += 1; return self.calls % 2 + bool(pod.targets)"
    report = checked(body)
    assert not report.passes()
    assert report.findings(Check.ANSWERS) == []


@pytest.mark.heavy
def test_hooks_that_are_slow_only_for_many_runs_do_not_end_the_other_checks(checked, monkeypatch):
    # The hook uses up all time of the trial at its first Pod with 200 Runs.
    body = f"""
        hook score(self, pod):
            if pod.targets.total() == 200: sys.modules["{CONFORMANCE}.trial"]._PATIENCE_SECONDS = -1
            return 0
        """
    monkeypatch.setattr(f"{CONFORMANCE}.trial._PATIENCE_SECONDS", 20.0)
    assert checked(body).outcome(Check.REUSE)[0] is CheckStatus.OK


@pytest.mark.heavy
def test_a_strict_contract_fails_for_a_count_of_label_sets(tmp_path, monkeypatch):
    (tmp_path / "counts_label_sets.py").write_text(source(reject_if(f"{LOOP} >= 2")))
    monkeypatch.syspath_prepend(tmp_path)

    class Contract(PluginContract):
        plugin = import_module("counts_label_sets").Rule
        strict = True

    with pytest.raises(AssertionError, match="depends on whether the Runs have equal labels"):
        Contract().test_answers()


# Notes

ZONE = "topology.kubernetes.io/zone"
FOREIGN_KEYS = {
    "a label": (["label spot"], reject_if('"spot" in pod.labels')),
    "an annotation": (
        ["annotation cost"],
        'hook score(self, pod): return len(pod.annotations.get("cost", ""))',
    ),
    "a label that is compared with the Run's": (
        ["label tier"],
        reject_if('run.labels.get("tier") not in (None, pod.labels.get("tier"))', "run, pod"),
    ),
    "a label for Runs with another label": (
        ["label fast"],
        reject_if('run.labels.get("disk") == "ssd" and pod.labels.get("fast") != "yes"', "run, pod"),
    ),
    "a label of a busy Pod": (["label tier"], reject_if('pod.labels.get("tier") == "gold" and pod.usage')),
    "one of two labels": (["label a", "label b"], reject_if('"a" in pod.labels or "b" in pod.labels')),
    "either of two labels, which only occur together": (
        ["label b", "label c", "label d"],
        reject_if(
            '"gold" in map(pod.labels.get, ["a", "b"])'
            ' and pod.labels.get("c") == pod.labels.get("d") == "gold"'
        ),
    ),
    "both of two labels": (["label a", "label b"], reject_if('"a" in pod.labels and "b" in pod.labels')),
    "a label for Runs with a request": (
        ["label gpu"],
        reject_if('"gpu" in run.request and pod.labels.get("gpu") != "yes"', "run, pod"),
    ),
    "the Pods of the snapshot": (
        ["label spot"],
        'hook prefilter(self, snapshot): return any("spot" in p.labels for p in snapshot.pods.values())\n'
        + reject_if("state", "state"),
    ),
    "an annotation with the key of a label": (["annotation app"], reject_if('"app" in pod.annotations')),
}
OWN_KEYS = {
    "the platform's labels": reject_if('"1" in map(pod.labels.get, ["app", "pod-template-hash"])'),
    "the guard's label": reject_if('"kruntimes.io/retired" in pod.labels'),
    "a drained Pod": reject_if('"kruntimes.io/unschedulable" in pod.annotations'),
    "a capacity": reject_if('"kruntimes.io/capacity.gpu" in pod.annotations'),
    "a Run's label": reject_if('"solo" in run.labels and pod.usage', "run, pod"),
    "a label of the Pod's Runs": reject_if(
        'any("solo" in t for t in [run.labels, *pod.targets])', "run, pod"
    ),
    "a label that decides nothing": (
        'hook filter(self, pod): return Reject("No", pod.labels.get("tier", "")) if pod.usage else None'
    ),
}


@pytest.mark.parametrize(("keys", "body"), table(FOREIGN_KEYS, fast=["a label"]))
def test_a_key_that_the_platform_never_sets_gets_a_note(checked, keys, body):
    report = checked(body)
    assert sorted(report.notes) == [
        f"depends on the {key} of a Pod, which a Runtime cannot set: a Pod has it only if something else sets"
        " it, such as a mutating webhook"
        for key in keys
    ]
    assert report.passes(strict=True)


@pytest.mark.heavy
def test_the_note_on_the_zone_says_that_kubernetes_copies_it(checked):
    (note,) = checked(reject_if(f'pod.labels.get("{ZONE}") == "a"')).notes
    assert ZONE in note
    assert note.endswith("Kubernetes copies it from the Node, but by default only since version 1.35")


@pytest.mark.heavy
@pytest.mark.parametrize("body", OWN_KEYS.values(), ids=OWN_KEYS)
def test_other_keys_get_no_note(checked, body):
    report = checked(body)
    assert (report.notes, report.findings()) == ([], [])


# Errors

MISTAKES = {
    "the labels of a Node": ("--hook watch", reject_if('pod.node.labels.get("gpu")')),
    "the name of a busy Pod's Node": ("--hook watch", reject_if('pod.usage and pod.node.name == "a"')),
    "the labels of a Pod's first Run": ("in pod.targets", reject_if('pod.runs[0].labels.get("app")')),
    "the labels of a Pod's Runs": ("in pod.targets", reject_if("any(run.labels for run in pod.runs)")),
    "another attribute of a Pod's Runs": ("return a result", reject_if("any(run.size for run in pod.runs)")),
    "a map as the state": (
        "a tuple or a frozenset",
        'hook prefilter(self, labels): return map(str.strip, labels.get("avoid", "").split("."))\n'
        + reject_if("pod.node in state", "pod, state"),
    ),
    "a generator inside the state": (
        "a tuple or a frozenset",
        'hook prefilter(self, labels): return 1, {"avoid": (value for value in labels.values())}\n'
        + reject_if('pod.node in state[1]["avoid"]', "pod, state"),
    ),
    "a text in keep that is no number": ("any text", rule(f'return int({LABELS}.get("gpu", "0"))')),
    "a division in keep": ("any text", rule(f'return 1 / len({LABELS}.get("gpu", "0"))')),
    "a missing field in keep": ("may be missing", rule(f'return {LABELS}["gpu"]')),
    "the labels of a Pod's name": (
        "return a result",
        reject_if("any(pod.labels for pod in snapshot.pods)", "snapshot"),
    ),
    "Arguments outside of the class": (
        "a pydantic model named Arguments is inside its class",
        "def __init__(self, arguments): pass\n" + reject_if("pod.usage"),
    ),
}


@pytest.mark.parametrize(
    ("advice", "body"),
    table(
        MISTAKES,
        fast=[
            "the labels of a Node",
            "the labels of a Pod's first Run",
            "Arguments outside of the class",
            "a map as the state",
            "a text in keep that is no number",
        ],
    ),
)
def test_an_error_names_its_remedy(checked, advice, body):
    (finding,) = checked(body).findings()
    assert advice in finding.advice


@pytest.mark.parametrize(
    "body",
    [
        "def __init__(self): threading.Timer()",
        "class Arguments(BaseModel): pass\ndef __init__(self, arguments, more): pass",
    ],
    ids=["of another class", "beside Arguments"],
)
def test_another_missing_argument_gets_no_advice_on_arguments(checked, body):
    (finding,) = checked(f"from pydantic import BaseModel\n{body}\n{reject_if('pod.usage')}").findings()
    assert "__init__() missing" in finding.problem
    assert finding.advice == ""


@pytest.mark.heavy
def test_an_iterator_as_the_state_fails_the_check(checked):
    _, body = MISTAKES["a map as the state"]
    assert not checked(body).passes(Check.ANSWERS)


@pytest.mark.heavy
@pytest.mark.parametrize(
    "body",
    [
        "hook prefilter(self, labels): return iter(labels)\n" + reject_if("pod.usage"),
        "import itertools\nstateful = True\n"
        "def __init__(self): self.turns = self.itertools.cycle([0, 1])\n"
        "hook prefilter(self): return self.turns\n"
        "hook score(self, state): return next(state)",
    ],
    ids=["that no hook takes", "without an end"],
)
def test_an_iterator_that_nothing_uses_up_passes(checked, body):
    assert checked(body).passes()


@pytest.mark.parametrize(
    ("hook", "hint"),
    [
        ("filter(self, now)", "take `snapshot`, and read snapshot.now"),
        ("filter(self, pods)", "read snapshot.pods, or take `pod` for the Pod that is judged"),
        ("prefilter(self, pods)", "take `snapshot`, and read snapshot.pods"),
        ("reserve(self, pods)", "did you mean pod?"),
    ],
)
def test_a_parameter_that_is_a_part_of_the_snapshot_names_the_snapshot(checked, hook, hint):
    (finding,) = checked(f"hook {hook}: pass").findings()
    assert finding.problem.endswith(hint)


@pytest.mark.parametrize(
    ("hook", "detail"),
    [
        ("queue_key(self): return 0", "a Run's key is computed once, and again only if its labels change"),
        pytest.param(
            "reserve(self): pass", "the scheduler reuses none of its results", marks=pytest.mark.heavy
        ),
    ],
)
def test_the_check_does_not_call_a_queue_key_fresh(checked, hook, detail):
    report = checked(f"hook {hook}")
    assert report.outcome(Check.REUSE) == report.outcome(Check.DETERMINISM) == (CheckStatus.SKIPPED, detail)
