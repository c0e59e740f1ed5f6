"""The notes about habits: rules that keep the contract, but seldom do what their author means.

Each kind of note is a function that yields its texts, which follow the plugin's name. To add a kind, write
such a function and enter it in `note_habits`. A note must be true whenever it is given, and names its remedy.
`pod_metadata.py` has one more note, which must be found before `reserve` has changed the plugin.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, fields, replace
from typing import Any

from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY
from kruntimes_core.explanation.advice import FOR_OPERATOR
from kruntimes_core.explanation.answer_reading import UNAVAILABLE_WORDS
from kruntimes_core.explanation.question import QUEUED
from kruntimes_core.framework.plugin_registry import CAPACITY
from kruntimes_core.framework.runtime import POD_PAUSED, ROOM_HELD
from kruntimes_core.model.fields import is_qualified_name
from kruntimes_core.model.metadata import can_be_advertised
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.testing.conformance.cases import Vocabulary, make_cases
from kruntimes_core.testing.conformance.lasting_refusals import refuses_every_pod
from kruntimes_core.testing.conformance.late_runs import misses_late_runs
from kruntimes_core.testing.conformance.trial import CaseResults, Trial


@dataclass(frozen=True, slots=True)
class Observations:
    """What the observed calls have shown about a plugin."""

    trial: Trial
    played: Sequence[CaseResults]
    vocabulary: Vocabulary
    """It includes the keys of a `reserve` that takes `now`, which the played cases may lack."""
    attributes: Set[str]
    """The names of the attributes that its code reads."""
    resources: Set[str]
    """The resources that its code or its arguments name, and that a hook looked up."""


def note_habits(seen: Observations) -> None:
    """Add a note to the report for each habit that the plugin shows."""
    for describe in (
        _free_without_request,
        _impossible_resources,
        _own_run_in_a_watch,
        _nodes_of_the_snapshot,
        _attempt,
        _special_reasons,
        _lasting_refusal,  # last, because it changes the plugin's records
    ):
        for text in describe(seen):
            seen.trial.report.note(text)


def _free_without_request(seen: Observations) -> Iterator[str]:
    if seen.trial.filter_reads_free and "request" not in seen.trial.parameters | seen.attributes:
        yield (
            "has a filter that reads pod.free but never the request, although a Run may request several"
            " slots: if the rule keeps capacity free, take `request` in prefilter, and allow for"
            ' request["runs"]'
        )


def _impossible_resources(seen: Observations) -> Iterator[str]:
    for resource in sorted(seen.resources):
        if is_qualified_name(resource) and not can_be_advertised(resource):
            yield (
                f"reads the resource {resource}, but no Pod can advertise that name, so no placed Run uses"
                " it: to count it, use the name that the Runtime's spec.capacity has, such as gpu for"
                " nvidia.com/gpu"
            )


def _own_run_in_a_watch(seen: Observations) -> Iterator[str]:
    with seen.trial.unreported() as unreported:
        for name in seen.trial.plugin.watches:
            if misses_late_runs(unreported, seen.played, name, seen.vocabulary):
                yield (
                    f"looks up the Run that it judges in the watch {name}, which may get that Run too late:"
                    " if the rule must hold, let keep return a value for every Run, and reject while it is"
                    " missing"
                )


def _nodes_of_the_snapshot(seen: Observations) -> Iterator[str]:
    if "snapshot" not in seen.trial.parameters or "node" not in seen.attributes:
        return
    read = _read_of_other_pods(seen)
    if "node" in read and read & {"usage", "targets", "runs", "latest_ends"}:
        yield (
            "reads the Nodes of snapshot.pods, which has only the Pods of the Run's Runtime: if it counts"
            " a Node's Runs, it misses those of other Runtimes, and there is no exact way to count them"
        )


def _read_of_other_pods(seen: Observations) -> set[str]:
    """Play the cases again, and return the attributes that hooks read of the Pods in `snapshot.pods`."""
    read: set[str] = set()

    class NotingPod(RuntimePod):
        def __getattribute__(self, name: str) -> Any:
            read.add(name)
            return super().__getattribute__(name)

    cases = []
    for results in seen.played:
        case = results.case
        pods = Pods({pod.name: NotingPod(**_values_of_fields(pod)) for pod in case.pods})
        cases.append(replace(case, snapshot=replace(case.snapshot, pods=pods)))
    read.clear()
    with seen.trial.unreported() as unreported:
        unreported.play(cases)
    return read


def _values_of_fields(pod: RuntimePod) -> dict[str, Any]:
    return {field.name: getattr(pod, field.name) for field in fields(pod)}


def _attempt(seen: Observations) -> Iterator[str]:
    if "attempt" not in seen.attributes:
        return
    # The attribute may also be one of the plugin's own objects.
    nodes = (node for _, tree in seen.trial.own.trees() for node in ast.walk(tree))
    if any(isinstance(node, ast.Attribute) and ast.unparse(node).endswith("run.attempt") for node in nodes):
        yield (
            "reads run.attempt, but an ordinary retry stays on its Pod, and no plugin can change that:"
            " the rule sees a later attempt only if the Run has lost its Pod"
        )


def _special_reasons(seen: Observations) -> Iterator[str]:
    plugin = seen.trial.plugin
    special = {QUEUED, ROOM_HELD, POD_PAUSED, *FOR_OPERATOR}
    # A plugin that does the job of a supplied one gives that one's reasons with their usual meaning.
    if CAPACITY not in plugin.provides:
        special |= {INSUFFICIENT_CAPACITY, *UNAVAILABLE_WORDS}
    if "workspace" in seen.trial.parameters:
        special.discard("WorkspaceForbidden")
    for reason in plugin.reasons:
        if reason in special:
            yield (
                f"declares the reason {reason}, which explanations or alerts take for the scheduler's own,"
                " so they may report a wrong cause: choose another name"
            )


def _lasting_refusal(seen: Observations) -> Iterator[str]:
    plugin = seen.trial.plugin
    reserve = plugin.hooks.get("reserve")
    # A watch may put Pods into groups such as zones, but the check's objects put them all into the same one.
    if reserve is None or ("pod" in reserve.names and plugin.watches):
        return
    cases = [results.case for results in seen.played] + make_cases(seen.vocabulary)
    with seen.trial.unreported() as unreported:
        if refuses_every_pod(unreported, cases):
            yield (
                "has a reserve that rejects a Run whatever the Pod is, so a long queue of such Runs delays"
                " the others: reject in admit, and there count active Runs with `usage`, or recent starts as"
                " docs/examples/time/rate_limit.py does"
            )
