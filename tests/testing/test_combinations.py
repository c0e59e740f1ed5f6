"""`check` reaches the code that only a Run with two or three particular labels reaches."""

import pytest

from kruntimes_core.testing.conformance import Check
from tests.testing.bad_plugins import checked, table

__all__ = ["checked"]

TWO = 'labels.get("kind") == "deploy" and labels.get("env") == "prod"'
THREE = f'{TWO} and labels.get("team") == "web"'
CONDITIONS = {
    "two labels": (TWO,),
    "three labels": (THREE,),
    "a tuple": ('tuple(map(labels.get, ["kind", "env", "team"])) == ("deploy", "prod", "web")',),
    "sets": (
        'labels.get("kind") in {"deploy", "undo"} and labels.get("env") in {"prod", "live"}'
        ' and labels.get("team") in {"web": 1}',
    ),
    "comparisons that are all made": (
        'all([labels.get("kind") == "deploy", labels.get("env") == "prod", labels.get("team") == "web"])',
    ),
    "a negation": (
        'not (labels.get("a") != "deploy" or labels.get("b") != "prod" or labels.get("c") != "web")',
    ),
    "a missing label": (f'"approved" not in labels and {THREE}',),
    "a label with any value": (f'"ticket" in labels and {TWO}',),
    "a number": (f'{TWO} and labels.get("size", "").isdigit() and int(labels["size"]) in range(10, 99)',),
    "a prefix and lower case": (
        'labels.get("a", "").startswith("deploy") and labels.get("b", "").strip().lower() == "prod"'
        ' and labels.get("c") == "web"',
    ),
    "an annotation": (f'{TWO} and run.annotations.get("example.com/team") == "web"',),
    "a Pod's label": (f'{TWO} and pod.labels.get("tier") == "gold"',),
}
HIDDEN = {
    "an attribute in prefilter": (
        "no attribute 'created_at'",
        f"hook prefilter(self, labels, run): return run.created_at if {THREE} else None",
    ),
    "an attribute in queue_key": (
        "no attribute 'created_at'",
        "hook queue_key(self, run, last):\n    labels = run.labels\n"
        f"    return run.created_at if {THREE} else 0",
    ),
    "a reason in admit": (
        "Frozen",
        f"hook prefilter(self, labels): return {THREE}\n"
        'hook admit(self, state): return Reject("Frozen") if state else None',
    ),
    "a reason in reserve": (
        "Frozen",
        "hook reserve(self, run):\n    labels = run.labels\n"
        f'    return Reject("Frozen") if {THREE} else None',
    ),
    "a selector of the class": (
        "Frozen",
        'only = LabelSelector.parse("kind=deploy,env=prod,team=web")\n'
        'hook filter(self, run): return Reject("Frozen") if run.labels.satisfies(self.only) else None',
    ),
    "no retry_at": (
        "does not say when",
        f"hook prefilter(self, labels): return {THREE}\n"
        "hook admit(self, state, now): return NO if state and not 9 <= now.hour < 17 else None",
    ),
}


@pytest.mark.parametrize(("condition",), table(CONDITIONS, fast=["three labels"]))  # noqa: PT006
def test_a_mistake_behind_several_labels_is_found(checked, condition):
    body = f"""
        hook filter(self, run, pod):
            labels = run.labels
            return pod.nothing if {condition} else None
        """
    (finding,) = checked(body).findings(Check.OBJECTS)
    assert "no attribute 'nothing'" in finding.problem


@pytest.mark.parametrize(("problem", "body"), table(HIDDEN, fast=[]))
def test_each_hook_is_reached(checked, problem, body):
    (finding,) = checked(body).findings(Check.OBJECTS, Check.ANSWERS)
    assert problem in finding.problem
    assert "{'env': 'prod', 'kind': 'deploy', 'team': 'web'}" in finding.example


@pytest.mark.heavy
def test_a_correct_rule_with_a_cache_has_no_finding(checked):
    body = """
        @staticmethod
        @functools.cache
        def parse(kind, env): return (kind, env) if kind == "deploy" and env == "prod" else None
        hook prefilter(self, labels): return self.parse(labels.get("kind"), labels.get("env"))
        hook filter(self, pod, state): return NO if state and pod.usage else None
        """
    assert checked(body).findings() == []
