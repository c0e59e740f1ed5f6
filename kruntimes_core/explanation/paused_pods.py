"""Reports the Pods that are paused because they fail their Runs, and says how to replace one."""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from kruntimes_core.explanation.queue_format import PausedPodDocument
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod, failures_of
from kruntimes_core.model.times import format_time

ABOUT_REPLACING = (
    "The command waits until the Pod's Runs have ended, but the files of a workspace on it are lost"
)


def paused_pod_documents(pods: Iterable[RuntimePod]) -> list[PausedPodDocument]:
    """Return an entry for each of these Pods that is paused, sorted by namespace, Runtime and name."""
    documents: list[PausedPodDocument] = []
    for pod in pods:
        failures = failures_of(pod)
        if failures is None or failures.paused_until is None:
            continue
        runs = counted(failures.streak, "Run")
        documents.append(
            {
                "namespace": pod.namespace,
                "runtime": pod.runtime,
                "pod": pod.name,
                "failures": failures.streak,
                "until": format_time(failures.paused_until),
                "text": f"{pod.name} is paused, because its last {runs} failed at once",
            }
        )
    return sorted(documents, key=lambda paused: (paused["namespace"], paused["runtime"], paused["pod"]))


def replace_command(namespace: str, pod: str) -> str:
    """Return the command that deletes a Pod when its Runs have ended. Its Deployment starts a new one."""
    drain = ["kruntimes", "drain", "--pod", pod, "-n", namespace]
    delete = ["kubectl", "delete", "pod", pod, "-n", namespace]
    return shlex.join([*drain, "--", *delete])
