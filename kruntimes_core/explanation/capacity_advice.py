"""What the owner of a Run can do if it is larger than the Pods of its Runtime.

The platform has no way to add one larger Pod. All Pods of a Runtime take their capacity from its
`spec.capacity`, and a change of that field replaces them all, which ends their Runs unless they are drained.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from kruntimes_core.explanation.answer_format import SuggestionDocument
from kruntimes_core.explanation.answer_reading import amounts_text
from kruntimes_core.explanation.change_format import ChangeDocument
from kruntimes_core.model.quantity import format_amount
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.model.ties import may_be_tied

_MOST_RUNTIMES = 3


def raised_capacity(change: ChangeDocument) -> Mapping[str, int]:
    """Return the amounts to which a change raises the capacity of a Pod; empty if it raises none."""
    return change["capacity"] if change["kind"] == "AddPod" or change["kind"] == "ReplacePod" else {}


def needs_larger_pods(suggestion: SuggestionDocument) -> bool:
    """Return whether a suggestion can be carried out only by changing `spec.capacity`."""
    return any(map(raised_capacity, suggestion["changes"]))


def larger_runtimes(run: Run, runtimes: Mapping[str, Pods]) -> tuple[str, ...] | None:
    """Return the first few other Runtimes that have a working Pod which is large enough for the Run.

    The result is None if the Run cannot move, because its workspace or its affinity ties it to its Runtime.
    """
    if may_be_tied(run):
        return None
    others = (name for name in sorted(runtimes) if name != run.runtime)
    return tuple(name for name in others if _has_large_pod(runtimes[name], run))[:_MOST_RUNTIMES]


def _has_large_pod(pods: Pods, run: Run) -> bool:
    working = (pod for pod in pods.values() if pod.available and not pod.drained)
    return any(all(pod.capacity.get(name, 0) >= n for name, n in run.request.items()) for pod in working)


def move_text(runtimes: tuple[str, ...]) -> str:
    """Return the advice to use one of these Runtimes. Only the Run's owner knows which can run its code."""
    names = " or ".join(runtimes)
    return f"if the Runtime {names} can run its code, create the Run again there, where Pods are larger"


def new_runtime_text(runtime: str, amounts: Mapping[str, int]) -> str:
    """Return the advice to give the Run a Runtime of its own, which disturbs no other Run."""
    capacity = amounts_text(amounts)
    return f"create a Runtime like {runtime} with the capacity {capacity}, and create the Run again there"


def raise_text(runtime: str, amounts: Mapping[str, int]) -> str:
    """Return the advice to raise `spec.capacity`."""
    # The field only says what a Pod advertises. It gives the containers no more memory or devices.
    condition = ", if its containers can get that much" if amounts.keys() - {"runs"} else ""
    return (
        f"raise spec.capacity of Runtime {runtime} to {amounts_text(amounts)}{condition}."
        " That replaces all its Pods, so do it under a drain"
    )


def raise_words(namespace: str, runtime: str, amounts: Mapping[str, int]) -> list[str]:
    """Return the words of the command that raises `spec.capacity` without ending a Run."""
    resources = {name: format_amount(amount) for name, amount in amounts.items()}
    patch = json.dumps({"spec": {"capacity": {"resources": resources}}}, separators=(",", ":"))
    change = ["kubectl", "patch", "runtime", runtime, "--type=merge", "-p", patch, "-n", namespace]
    return ["kruntimes", "drain", runtime, "-n", namespace, "--", *change]
