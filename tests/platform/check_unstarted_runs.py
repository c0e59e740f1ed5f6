"""The advice for a Pod that does not start its Runs ends no Run, also beside the guard and `drain`."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from realcluster.access import make_namespace
from realcluster.client import RUNTIMES
from realcluster.ledger import Ledger
from realplatform.installation import guarded
from realplatform.runtimes import Runtime
from tests.docs.pages import blocks_of, page

pytestmark = pytest.mark.timeout(900)

CURE = blocks_of(page("docs/runbooks.md").section("RunsNotStarted"))[-1].text


class BrokenPod:
    """The only Pod of a Runtime. It loses three of its four workers, and then gets three Runs.

    The Run `retried` never starts, `busy` runs until the test ends it, and `next` starts after `busy`.
    """

    def __init__(self, runtime, folder):
        self.runtime, self._folder = runtime, folder
        runtime.create(replicas=1)
        ((self.name, pod),) = runtime.pods().items()
        self.uid = pod["metadata"]["uid"]
        once = f"test -e {folder / 'tried'} || (touch {folder / 'tried'}; sleep 900)"
        runtime.submit("retried", once, retryPolicy={"maxAttempts": 2})
        runtime.submit("failed-1", "sleep 900")
        runtime.submit("failed-2", "sleep 900")
        self.wait_for({"retried": "Running", "failed-1": "Running", "failed-2": "Running"})

    def wait_for(self, phases):
        def reached(now):
            return all(now.get(name, {}).get("phase") == phase for name, phase in phases.items())

        self.runtime.ledger.wait(reached, 180)

    def fill(self):
        self.runtime.submit("busy", f"until [ -e {self._folder / 'end'} ]; do sleep 0.5; done")
        self.wait_for({"retried": "Scheduled", "busy": "Running"})
        self.runtime.submit("next", "sleep 3")
        self.wait_for({"next": "Scheduled"})

    def end_busy(self):
        (self._folder / "end").touch()

    def check_cured(self):
        assert self.runtime.outcomes() == {"Succeeded": 3, "Failed": 2}
        now = self.runtime.ledger.now
        assert (now["busy"]["assignedPod"], now["next"]["assignedPod"]) == (self.name, self.name)
        assert now["retried"]["assignedPod"] != self.name
        assert now["retried"]["attempt"] == 2
        self.runtime.ledger.check()


@pytest.fixture(scope="module")
def broken_pods(platform, tmp_path_factory):
    """One for each test. They are broken together, because the platform takes a minute to give up Runs."""
    client, pods = platform.cluster.client(), []
    with ExitStack() as undo:
        for _ in range(4):
            namespace = make_namespace(client)
            ledger = undo.enter_context(closing(Ledger(client, namespace)))
            undo.callback(client.delete, RUNTIMES, "py", namespace)
            pods.append(BrokenPod(Runtime(platform, namespace, "py", ledger), tmp_path_factory.mktemp("pod")))
        for pod in pods:
            platform.kubelet.failing_probes.add(pod.uid)
        for pod in pods:
            pod.wait_for({"retried": "Pending", "failed-1": "Failed", "failed-2": "Failed"})
            platform.kubelet.failing_probes.remove(pod.uid)
        for pod in pods:
            pod.fill()
        yield pods


@pytest.fixture
def pod(broken_pods):
    return broken_pods.pop()


def follow_the_runbook(platform, pod):
    commands = CURE.replace("team-a", pod.runtime.namespace).replace("py-0", pod.name)
    with subprocess.Popen(
        ["/bin/bash", "-c", commands], env=platform.environment, stdout=subprocess.PIPE, text=True
    ) as shell:
        # After two equal looks, only the running Run keeps the commands from deleting the Pod.
        waits = (line for line in shell.stdout if line.startswith("waiting"))
        waited = next(waits, None) and next(waits, None)
        pod.end_busy()
        shell.stdout.read()
    assert waited
    assert shell.returncode == 0


def test_the_runbook_lets_a_waiting_drain_go_on(platform, pod):
    drain = ["kruntimes", "drain", "py", "-n", pod.runtime.namespace]
    with ThreadPoolExecutor(1) as executor:
        draining = executor.submit(platform.run, *drain)
        platform.wait_until(lambda: pod.runtime.drained() == [pod.name], "the drain")
        follow_the_runbook(platform, pod)
        draining.result()
    platform.run(*drain, "--undo")
    pod.check_cured()


def test_the_runbook_removes_a_pod_that_the_guard_keeps(platform, pod):
    with guarded(platform):
        with pytest.raises(AssertionError, match="retried"):
            platform.run("kubectl", "delete", "pod", pod.name, "-n", pod.runtime.namespace)
        follow_the_runbook(platform, pod)
        pod.check_cured()


def test_on_a_retired_pod_the_runbook_ends_once_no_more_tied_runs_arrive(platform, pod):
    namespace = pod.runtime.namespace
    term = {"labelSelector": {"matchLabels": {"job": "a"}}, "topologyKey": "kruntimes.io/runtime-pod"}
    affinity = {"runAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    platform.run("kubectl", "label", "runs.kruntimes.io", "retried", "job=a", "-n", namespace)
    commands = ["/bin/bash", "-c", CURE.replace("team-a", namespace).replace("py-0", pod.name)]
    with guarded(platform):
        with pytest.raises(AssertionError, match="retried"):
            platform.run("kubectl", "delete", "pod", pod.name, "-n", namespace)
        pod.end_busy()
        with subprocess.Popen(commands, env=platform.environment, stdout=subprocess.PIPE, text=True) as shell:
            for number in range(10):
                pod.runtime.submit(f"tied-{number}", "sleep 3", affinity=affinity)
                pod.wait_for({f"tied-{number}": "Succeeded"})
            assert shell.poll() is None
            assert "ends only when no more tied Runs arrive" in shell.stdout.read()
        assert shell.returncode == 0
        assert pod.runtime.ledger.now["tied-9"]["assignedPod"] == pod.name
        assert pod.runtime.outcomes() == {"Succeeded": 13, "Failed": 2}


def test_the_steps_of_why_replace_the_pod(platform, pod):
    def actions():
        why = ["kruntimes", "why", "next", "--live", "-n", pod.runtime.namespace, "-o", "json"]
        return json.loads(platform.run(*why))["explanation"]["actions"]

    def has_settled():
        rows = platform.run("bash", "-c", look).splitlines()
        phases = {row.split()[0]: row.split()[1] for row in rows if pod.name in row}
        return phases["next"] == "Succeeded" and "Running" not in phases.values()

    platform.wait_until(lambda: bool(actions()), "advice for a Run that is overdue")
    _, replace = actions()
    look, delete = re.findall("`(kubectl [^`]*)`", replace["text"])

    platform.run("bash", "-c", replace["command"])
    assert pod.runtime.drained() == [pod.name]
    pod.end_busy()
    platform.wait_until(has_settled, "the end of the Runs that start")
    platform.run("bash", "-c", delete)

    pod.check_cured()
