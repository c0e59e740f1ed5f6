"""The hooks and their parameters are a promise to plugin authors, so they are pinned here."""

import inspect
import re

import pluggy
import pytest

from kruntimes_core.framework import hookspecs
from kruntimes_core.framework.competing_hookspecs import CompetingHooks
from kruntimes_core.framework.hookspecs import SchedulerHooks, argument_names, hook_names

PARTS = ("labels", "request", "namespace", "runtime")
# The arguments that each hook may name (docs/reference/plugin-api.md).
PROMISED = {
    "queue_key": (
        "run",
        "queued_at",
        "last",
        "last_of_runtime",
        "group",
        "last_of_group",
        "last_in_order",
        "overtaken",
        "durations",
        "watched",
        *PARTS,
    ),
    "group_key": ("group", "used", "capacity", "watched"),
    "group_cost": ("group", "used", "capacity", "watched"),
    "prefilter": (
        "request",
        "labels",
        "affinity",
        "workspace",
        "targets",
        "run",
        "snapshot",
        "watched",
        "namespace",
        "runtime",
        "spec",
        "pods",
    ),
    "admit": (
        "state",
        "namespace_usage",
        "cluster_usage",
        "watched",
        "namespace",
        "runtime",
        "now",
        "labels",
        "request",
        "run",
    ),
    "filter": ("pod", "state", "run", "snapshot", "watched", "node", *PARTS),
    "postfilter": ("run", "hold", "holds", "candidates", "now", "durations", "watched", "replaceable"),
    "score": ("pod", "state", "run", "snapshot", "watched", "node", *PARTS),
    "normalize": ("scores", "state", "run", "snapshot", *PARTS),
    "reserve": ("pod", "state", "run", "dry_run", "now", *PARTS),
    "unreserve": ("pod", "state", "run", "bound", "dry_run"),
}


def test_the_hooks_are_these_in_the_order_of_a_cycle() -> None:
    assert hook_names() == tuple(PROMISED)
    assert {name for name in vars(SchedulerHooks) if not name.startswith("_")} == set(PROMISED)


def test_each_hook_may_take_exactly_these_arguments() -> None:
    assert {hook: argument_names(hook) for hook in hook_names()} == PROMISED


def test_pluggy_finds_every_hook_with_its_arguments() -> None:
    manager = pluggy.PluginManager(hookspecs.PROJECT)
    manager.add_hookspecs(SchedulerHooks)
    assert {hook: caller.spec.argnames for hook, caller in vars(manager.hook).items()} == PROMISED


@pytest.mark.parametrize("hook", [name for name in vars(CompetingHooks) if not name.startswith("_")])
def test_each_parameter_of_a_hook_for_competing_runs_has_its_own_line(hook: str) -> None:
    docstring = inspect.getdoc(getattr(SchedulerHooks, hook))
    assert re.findall(r"^(\w+): ", docstring, re.MULTILINE) == [*PROMISED[hook], "Returns"]
