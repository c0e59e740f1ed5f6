"""The notes about rules that keep the contract, but rely on something that the platform does not do.

A habit gets a note only if no change of the API can make it right or refuse it. Each text follows the
plugin's name. `pod_metadata.py` has one more note.
"""

import ast
from collections.abc import Sequence, Set
from dataclasses import fields, replace
from typing import Any

from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.testing.conformance.trial import CaseResults, Trial


def note_habits(trial: Trial, played: Sequence[CaseResults], attributes: Set[str]) -> None:
    """Add a note to the report for each habit that the plugin shows.

    attributes: the names of the attributes that the plugin's code reads.
    """
    if not trial.parameters.isdisjoint({"snapshot", "pods"}) and "node" in attributes:
        read = _read_of_other_pods(trial, played)
        if "node" in read and read & {"usage", "targets", "runs", "latest_ends"}:
            source = "pods" if "pods" in trial.parameters else "snapshot.pods"
            trial.report.note(
                f"reads the Nodes of {source}, which has only the Pods of the Run's Runtime: to count"
                " all Runs of a Node, take `node` in filter or score, and read node.targets"
            )
    if "attempt" in attributes and _reads_attempt_of_run(trial):
        trial.report.note(
            "reads run.attempt, but an ordinary retry stays on its Pod, and no plugin can change that:"
            " the rule sees a later attempt only if the Run's Pod was lost or stayed unready"
        )


def _read_of_other_pods(trial: Trial, played: Sequence[CaseResults]) -> set[str]:
    """Play the cases again, and return the attributes that hooks read of the Pods in `snapshot.pods`."""
    read: set[str] = set()

    class NotingPod(RuntimePod):
        def __getattribute__(self, name: str) -> Any:
            read.add(name)
            return super().__getattribute__(name)

    cases = []
    for results in played:
        case = results.case
        pods = Pods({pod.name: NotingPod(**_values_of_fields(pod)) for pod in case.pods})
        cases.append(replace(case, snapshot=replace(case.snapshot, pods=pods)))
    read.clear()
    with trial.unreported() as unreported:
        unreported.play(cases)
    return read


def _values_of_fields(pod: RuntimePod) -> dict[str, Any]:
    return {field.name: getattr(pod, field.name) for field in fields(pod)}


def _reads_attempt_of_run(trial: Trial) -> bool:
    # The attribute may also be one of the plugin's own objects.
    attributes = (node for node in trial.own.nodes() if isinstance(node, ast.Attribute))
    return any(ast.unparse(node).endswith("run.attempt") for node in attributes)
