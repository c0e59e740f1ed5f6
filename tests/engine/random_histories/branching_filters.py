"""Filters that take `run`, and read other parts of it in each of their branches.

A filter is written as a rule, which is ACCEPT, REJECT or `(question, rule if yes, rule if no)`. It takes
`state`, `watched` or `snapshot` only if one of its questions needs that. Most of the filters that read only
labels and requests take `labels` and `request` instead of `run`, so that Runs share their results.
"""

from dataclasses import replace
from datetime import timedelta
from functools import lru_cache
from random import Random
from types import SimpleNamespace
from typing import Any

from kruntimes_core import Reject, Watch
from kruntimes_core.framework.profile import ActivePlugin, Hook
from kruntimes_core.testing import matching
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import fake_plugin

Rule = str | tuple[Any, ...]
ACCEPT = "accept"
REJECT = "reject"

_OPENS_AT = NOW + timedelta(seconds=10)
_TEAM_X = matching(team="x")

OF_THE_PARTS = {
    "team x": lambda call: call.run.labels.get("team") == "x",
    "app a": lambda call: call.run.labels["app"] == "a",
    "has a pool": lambda call: "pool" in call.run.labels,
    "same pool": lambda call: call.run.labels.get("pool") == call.pod.labels.get("pool"),
    "label that the Pod names": lambda call: call.pod.labels.get("needs", "app") in call.run.labels,
    "selector": lambda call: _TEAM_X.matches(call.run.labels),
    "satisfies": lambda call: call.run.labels.satisfies(_TEAM_X),
    "any label x": lambda call: "x" in call.run.labels.values(),
    "many labels": lambda call: len(call.run.labels) > 1,
    "request": lambda call: "gpu" in call.run.request,
    "slots": lambda call: call.run.request["runs"] > 1,
    "cached by team": lambda call: call.has_x((call.run.labels.get("team"),)),
    "cached by labels": lambda call: call.has_team(call.run.labels),
}
OF_THE_REST = {
    "annotation": lambda call: call.run.annotations.get("team") == "x",
    "any annotation": lambda call: bool(call.run.annotations),
    "copied annotations": lambda call: dict(call.run.annotations) == {"team": "x"},
    "timeout": lambda call: call.run.timeout is not None,
    "short stay": lambda call: call.run.longest_stay == timedelta(seconds=5),
    "attempt": lambda call: call.run.attempt > 1,
    "workspace": lambda call: call.run.workspace is not None,
    "name": lambda call: call.run.name[-1] in "13579",
}
OF_THE_RUN = OF_THE_PARTS | OF_THE_REST
OF_OTHER_THINGS = {
    "pool x": lambda call: call.pod.labels.get("pool") == "x",
    "pool y": lambda call: call.pod.labels.get("pool") == "y",
    "open Pod": lambda call: "pool" in call.pod.labels,
    "empty Pod": lambda call: not call.pod.usage,
    "state": lambda call: call.state,
    "watched": lambda call: call.watched["nodes"].get(call.pod.node) == "x",
    "snapshot": lambda call: call.snapshot.now >= _OPENS_AT,
}
_QUESTIONS = OF_THE_RUN | OF_OTHER_THINGS


def draw_rule(random: Random, depth: int = 2) -> Rule:
    """Return a rule that asks at most `depth` questions in a call."""
    if depth == 0 or (depth < 2 and random.random() < 0.4):
        return random.choice([ACCEPT, REJECT])
    about_the_run = random.random() < 0.75
    question = random.choice(list(OF_THE_RUN if about_the_run else OF_OTHER_THINGS))
    yes = draw_rule(random, depth - 1)
    no = draw_rule(random, depth - 1)
    if yes == no:
        no = REJECT if yes == ACCEPT else ACCEPT
    return (question, yes, no)


def branching_filter(name: str, rule: Rule) -> ActivePlugin:
    """Return a plugin whose filter follows the rule. Its own caches outlive a worker, as a module's would."""
    asked = _questions_of(rule)
    takes_parts = asked.isdisjoint(OF_THE_REST) and len(repr(rule)) % 4 != 0
    of_the_run = ("labels", "request") if takes_parts else ("run",)
    names = (*of_the_run, "pod", *(extra for extra in ("state", "watched", "snapshot") if extra in asked))
    has_x = lru_cache(lambda values: "x" in values)
    has_team = lru_cache(lambda labels: "team" in labels)

    def decide(*arguments: Any) -> Reject | None:
        call = SimpleNamespace(has_x=has_x, has_team=has_team, **dict(zip(names, arguments, strict=True)))
        if takes_parts:
            call.run = SimpleNamespace(labels=call.labels, request=call.request)
        branch = rule
        retry_at = None
        while isinstance(branch, tuple):
            question, yes, no = branch
            if question == "snapshot" and call.snapshot.now < _OPENS_AT:
                retry_at = _OPENS_AT
            branch = yes if _QUESTIONS[question](call) else no
        return None if branch == ACCEPT else Reject("No", retry_at=retry_at)

    plugin = fake_plugin(name, reasons=["No"])
    if "state" in asked:
        plugin = fake_plugin(name, reasons=["No"], prefilter=lambda labels: labels["app"] == "a")
    watches = {"nodes": Watch("nodes", keep=_pool)} if "watched" in asked else {}
    return replace(plugin, hooks={**plugin.hooks, "filter": Hook(decide, names)}, watches=watches)


def _pool(node: dict[str, Any]) -> str | None:
    return node["metadata"]["labels"].get("pool")


def _questions_of(rule: Rule) -> set[str]:
    if isinstance(rule, str):
        return set()
    question, yes, no = rule
    return {question} | _questions_of(yes) | _questions_of(no)
