"""Reports the Pods that rest or are paused because they fail their Runs, and says how to replace one."""

import shlex
from collections.abc import Iterable
from operator import attrgetter

from kruntimes_core.explanation.queue_format import PausedPodDocument
from kruntimes_core.model.pod import RuntimePod, failures_of, is_paused, is_resting
from kruntimes_core.model.times import format_time

ABOUT_REPLACING = (
    "First read the status.message of its failed Runs, because Runs with a typo can pause a sound Pod for a"
    " while. The command waits until the Pod's Runs have ended, but the files of a workspace on it are lost"
)


def paused_pod_documents(pods: Iterable[RuntimePod]) -> list[PausedPodDocument]:
    """Return an entry for each of these Pods that is paused, sorted by namespace, Runtime and name."""
    return _documents(filter(is_paused, pods), "is paused")


def resting_pod_documents(pods: Iterable[RuntimePod]) -> list[PausedPodDocument]:
    """Return the same for each of these Pods that rests, but is not paused."""
    return _documents((pod for pod in pods if is_resting(pod) and not is_paused(pod)), "rests")


def _documents(pods: Iterable[RuntimePod], state: str) -> list[PausedPodDocument]:
    documents: list[PausedPodDocument] = []
    for pod in sorted(pods, key=attrgetter("namespace", "runtime", "name")):
        failures = failures_of(pod)
        if failures is not None and failures.rests_until is not None:
            documents.append(
                {
                    "namespace": pod.namespace,
                    "runtime": pod.runtime,
                    "pod": pod.name,
                    "failures": failures.failed,
                    "until": format_time(failures.paused_until or failures.rests_until),
                    "text": f"{pod.name} {state}, because {failures.text}",
                }
            )
    return documents


def replace_command(namespace: str, pod: str) -> str:
    """Return the command that deletes a Pod when its Runs have ended. Its Deployment starts a new one."""
    drain = ["kruntimes", "drain", "--pod", pod, "-n", namespace]
    delete = ["kubectl", "delete", "pod", pod, "-n", namespace]
    return shlex.join([*drain, "--", *delete])
