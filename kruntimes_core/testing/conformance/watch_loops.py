"""Finds hooks that read all objects of a large watch, and measures what that costs.

The recorded reads decide whether there is a warning. The time only illustrates it, so the speed of the
machine changes no result. A lookup costs the same however many objects there are, and needs no measurement.
"""

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from kruntimes_core.model.kept_values import KeptValues, Watched, frozen_value
from kruntimes_core.model.watch import Watch
from kruntimes_core.plugin_execution.gc_pause import no_garbage_collection
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.trial import NO_RESULT, CaseResults, HookCall, Trial

_ACCUMULATING_RESOURCES = frozenset({"runs.kruntimes.io", "events", "events.events.k8s.io"})
"""These objects stay after their work is done, so even one namespace or label may have thousands."""
_SIZES = (10, 30, 100, 300, 1_000, 3_000, 10_000)
_LONG_SECONDS = 0.05
"""After a call that takes this long, no larger size is tried: nested loops would reach the time limit."""
_ADD_INDEX = (
    'give the Watch an index, such as index="pod", let keep return a dict with a string under that name,'
    ' and read only watched["{name}"].get(STRING, ())'
)
_USE_INDEX = 'read only the rows that the hook needs, with watched["{name}"].get(STRING, ())'


def check_loops(trial: Trial, played: Sequence[CaseResults]) -> None:
    """Warn of each hook that has read all objects of a large watch in the calls of this trial."""
    for (name, hook), call in trial.reads_of_all.items():
        watch = trial.plugin.watches[name]
        if _is_large(watch):
            problem = (
                f"{hook} loops over or counts the whole watch {name}, so it depends on each of the"
                f" {watch.resource}{_measure_cost(trial, name, call, played)}"
            )
            advice = _ADD_INDEX if watch.index is None else _USE_INDEX
            trial.report.warn(Check.SPEED, trial.location(hook), problem, advice.format(name=name))


def _is_large(watch: Watch) -> bool:
    all_pods = watch.resource == "pods" and watch.namespace is None and not watch.selector
    return all_pods or watch.resource in _ACCUMULATING_RESOURCES


def _measure_cost(trial: Trial, name: str, call: HookCall, played: Sequence[CaseResults]) -> str:
    """Repeat a call with more and more objects. Return its time in words, or nothing if it is unknown."""
    plugin = trial.plugin
    snapshot = call.case.snapshot
    examples = (results.case.snapshot.watched.values.get((plugin.name, name)) for results in played)
    value = next((value for kept in examples if kept for value in kept.by_key.each_value()), None)
    # Another call of `reserve` or `unreserve` could claim or release something.
    if value is None or call.hook in ("reserve", "unreserve"):
        return ""
    kept = KeptValues(plugin.watches[name].index)
    cost = ""
    # No cluster has so many equal objects, so a hook that fails for them is not reported.
    with trial.unreported() as unreported:
        for size in _SIZES:
            kept = _filled(kept, value, size)
            watched = Watched({**snapshot.watched.values, (plugin.name, name): kept})
            case = replace(call.case, snapshot=replace(snapshot, watched=watched))
            with no_garbage_collection():
                began = time.thread_time()
                result = unreported.call(call.hook, case, call.pod, **call.more)
                seconds = time.thread_time() - began
            if result is NO_RESULT:
                break
            cost = f": with {size:,} of them, each call takes {seconds * 1e3:,.2f} ms"
            if seconds > _LONG_SECONDS:
                break
    return cost


def _filled(kept: KeptValues, value: Any, size: int) -> KeptValues:
    """Add objects with this value until there are `size`. With an index, each gets a row of its own."""
    for number in range(len(kept.by_key), size):
        key = f"many/{number:05}"
        kept = kept.replacing(key, value if kept.index is None else frozen_value({**value, kept.index: key}))
    return kept
