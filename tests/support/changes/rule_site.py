"""A release of the chart in its own namespace, and an operator who ships rules to it and takes them back.

Helm, kubectl and the controllers of Deployments and ReplicaSets are real, and each Pod is a process.
"""

import os
import re
import shlex
import subprocess
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path
from random import Random

import yaml

from changes.stage import Outcome
from changes.standin import DEPLOYMENTS, REPLICA_SETS
from deployment.chart import CHART, HOST, NAMESPACE, Object, completed, mounted_files
from deployment.pods import Kubelet, Replica, installed_in
from programs import HELM_3, Program
from realcluster.access import make_namespace
from realcluster.assets import KUBECTL, require
from realcluster.client import PODS, RUNS, Resource
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed, workload_in

ROOT = CHART.parents[1]
CONTROLLERS = "deployment,replicaset"

# tests/deploy/test_rollouts.py checks that the manual has these commands, options and errors.
ROLLBACK = "--rollback-on-failure"
UPGRADE = f"helm upgrade kruntimes-scheduler deploy/chart --namespace {NAMESPACE} --values values.yaml"
GET_VALUES = f"helm get values kruntimes-scheduler --namespace {NAMESPACE} --output yaml"
ROLL_BACK = f"helm rollback kruntimes-scheduler REVISION --namespace {NAMESPACE}"
UNDO = f"kubectl rollout undo deployment/{HOST} --namespace {NAMESPACE}"
CONFLICT, FORCE = "conflict occurred while applying object", "--force-conflicts"

RULE, WATCHING = "one_at_a_time", "over_budget"
"""The keys of two plugin files: the README's rule, and one that needs a permission."""
BROKEN = "def filter(:\n"
_PLUGINS = {RULE: "OneAtATime", WATCHING: "OverBudget"}
_SECRETS = Resource("", "v1", "secrets")
_REVISION = "deployment.kubernetes.io/revision"
_SECONDS = 120
"""The limit of each wait, which only a failing sequence reaches."""
_POLL_SECONDS = 0.25


class RuleSite:
    """The operator changes `files` and `granted`, and then upgrades. One Runtime Pod has four slots."""

    def __init__(self, cluster: Cluster, work: Workload, kubelet: Kubelet, folder: Path, name: str) -> None:
        self.work, self.kubelet, self.namespace = work, kubelet, work.namespace
        self.random = Random(name)
        self.log: list[str] = []
        self.files: dict[str, str] = {}
        self.granted = False
        """Whether the values have the permission that `WATCHING` needs."""
        self.has_undone = False
        self.succeeded = 0
        self._folder, self._numbers, self._began = folder, count(1), time.monotonic()
        self._environment = {**os.environ, "KUBECONFIG": str(cluster.kubeconfig), "HOME": str(folder)}

    # What the operator does

    def install(self, helm: Program, replicas: int = 1, *, alone: bool = False) -> None:
        """Install without files. One replica halves the number of processes, and still has an election.

        alone: whether it is the cluster's only release, which then serves all namespaces.
        """
        self._namespaces = [] if alone else [self.namespace]
        self.helm, self._replicas = helm, replicas
        self.note(f"Helm {helm.package.version}")
        self.work.pod("py-0")
        self.upgrade("--install")

    def write_rule(self) -> None:
        """Make a new version of the README's rule. The message of a waiting Run shows which one decides."""
        source = (ROOT / "docs/examples/one-at-a-time/one_at_a_time.py").read_text()
        self.files[RULE] = source.replace("an idle runtime pod", f"version {next(self._numbers)} of the rule")

    def write_watching_rule(self) -> None:
        source = (ROOT / "docs/examples/watches/over_budget.py").read_text()
        self.files[WATCHING] = source.replace('"ops"', f'"{self.namespace}"')

    def upgrade(self, options: str = "") -> None:
        self.run_as_advised(self._upgrade_command(options))

    def upgrade_until_helm_rolls_back(self) -> None:
        """Ship a broken file. Helm rolls back after a signal as it does after its timeout."""
        with self._started(self._upgrade_command(ROLLBACK)) as process:
            self.until(lambda: any(one.ended for one in self.newest()), "exit of the new replica")
            process.terminate()
            assert "has been rolled back" in self._finish(process)
        self._read_values()

    def remove(self, key: str) -> None:
        """Remove a rule as the manual says, with nothing at hand but what Helm has stored."""
        values = yaml.safe_load(self.run(GET_VALUES))
        del values["plugins"]["files"][key]
        values["plugins"]["removedFiles"] = [key]
        values["config"]["plugins"]["enabled"].remove(_PLUGINS[key])
        (self._folder / "values.yaml").write_text(yaml.safe_dump(values))
        del self.files[key]
        self.note(f"the values lose {key}")
        self.run_as_advised(UPGRADE)

    def disable(self, key: str) -> None:
        """Disable a rule as the runbooks say. Its file stays."""
        values = yaml.safe_load(self.run(GET_VALUES))
        values["config"]["plugins"]["enabled"].remove(_PLUGINS[key])
        values["config"]["plugins"]["disabled"] = [_PLUGINS[key]]
        (self._folder / "values.yaml").write_text(yaml.safe_dump(values))
        self.run_as_advised(f"{UPGRADE} {ROLLBACK}")

    def roll_back(self, revision: int) -> None:
        self.run_as_advised(ROLL_BACK.replace("REVISION", str(revision)))
        self._read_values()

    def undo(self) -> None:
        self.run(UNDO)
        self.has_undone = True

    def run(self, command: str) -> str:
        """Run a command of the manual, which must succeed, and return what it printed."""
        with self._started(command) as process:
            printed = self._finish(process)
        assert process.returncode == 0, printed
        return printed

    def run_as_advised(self, command: str) -> None:
        """Run Helm. If it fails because of a `kubectl rollout undo`, add the option that is advised."""
        with self._started(command) as process:
            printed = self._finish(process)
        if process.returncode == 0:
            return
        assert self.has_undone, printed
        if "this upgrade would drop" in printed and "removedFiles" not in command:
            # The undo has brought a removed file back, so the chart asks for its removal again.
            dropped = ",".join(self.files_of_template().keys() - self.files.keys())
            assert dropped, printed
            self.run_as_advised(f"{command} --set 'plugins.removedFiles={{{dropped}}}'")
        else:
            assert CONFLICT in printed, printed
            self.run(f"{command} {FORCE}")

    def _upgrade_command(self, options: str) -> str:
        """Write the values and the files, and return the command that ships them."""
        config = {"heartbeatStalenessSeconds": 3600, "plugins": {"enabled": [*map(_PLUGINS.get, self.files)]}}
        watches = [{"resource": "configmaps", "namespace": self.namespace}] * self.granted
        values = {"replicas": self._replicas, "namespaces": self._namespaces, "config": config}
        (self._folder / "values.yaml").write_text(
            yaml.safe_dump(completed(values | {"rbac": {"pluginWatches": watches}}))
        )
        for key, source in self.files.items():
            (self._folder / f"{key}.py").write_text(source)
            options += f" --set-file plugins.files.{key}={key}.py"
        broken = BROKEN in self.files.values()
        self.note(f"{_version(self.files.get(RULE, ''))!r}, {broken=}, granted={self.granted}")
        return f"{UPGRADE} {options}"

    def _read_values(self) -> None:
        values = yaml.safe_load(self.run(GET_VALUES))
        self.files = values.get("plugins", {}).get("files", {})
        self.granted = bool(values["rbac"]["pluginWatches"])

    @contextmanager
    def _started(self, command: str) -> Iterator[subprocess.Popen[str]]:
        command = command.replace(ROLLBACK, "--atomic") if self.helm is HELM_3 else command
        self.note(f"$ {command}")
        ours = {"helm": self.helm.need(), "kubectl": require(KUBECTL)}
        ours |= {"deploy/chart": CHART, NAMESPACE: self.namespace}
        with subprocess.Popen(
            [ours.get(word, word) for word in shlex.split(command)],
            cwd=self._folder,
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def _finish(self, process: subprocess.Popen[str]) -> str:
        self.until(lambda: process.poll() is not None, "end of the command")
        printed, _ = process.communicate()
        if process.returncode:
            self.note(f"  exit code {process.returncode}: {printed.strip()}")
        return printed

    # What there is

    def deployment(self) -> Object:
        return dict(self.work.client.get(DEPLOYMENTS, HOST, self.namespace).body)

    def replica_sets(self) -> list[Object]:
        """Return the ReplicaSets in the order of their revisions."""
        found = self.work.client.list(REPLICA_SETS, self.namespace).body["items"]
        return sorted(found, key=lambda one: int(one["metadata"]["annotations"][_REVISION]))

    def revision(self) -> int:
        """Return Helm's latest revision."""
        found = self.work.client.list(_SECRETS, self.namespace, labelSelector="owner=helm").body["items"]
        return max(int(one["metadata"]["labels"]["version"]) for one in found)

    def files_of_template(self) -> dict[str, str]:
        """Return the plugin files that a new Pod gets, by their keys."""
        find = installed_in(self.work.client, self.namespace)
        return plugin_files(mounted_files(self.deployment()["spec"]["template"], find))

    def newest(self) -> list[Replica]:
        """Return the processes of the current Pod template."""
        deployment = self.deployment()
        if deployment["status"].get("observedGeneration") != deployment["metadata"]["generation"]:
            return []
        prefix = f"{self.replica_sets()[-1]['metadata']['name']}-"
        return [one for name, one in self.kubelet.running.items() if name.startswith(prefix)]

    # Waits and checks

    def note(self, text: str) -> None:
        self.log.append(f"{time.monotonic() - self._began:6.1f} {text}")

    def until(self, holds: Callable[[], object], what: str) -> None:
        """Wait, while the Pods are started and stopped."""
        deadline = time.monotonic() + _SECONDS
        self.kubelet.sync()
        while not holds():
            assert time.monotonic() < deadline, f"no {what} within {_SECONDS} s"
            time.sleep(_POLL_SECONDS)
            self.kubelet.sync()

    def is_rolled_out(self) -> bool:
        """Return whether the only Pods are ready ones of the current template."""
        counts = (len(self.kubelet.running), len(self.kubelet.ready), len(self.newest()))
        return counts == (self._replicas,) * 3

    def rolled_out(self) -> set[str]:
        """Wait for the end of the rollout, and return the names of the Pods. Fail if a new one exits."""

        def complete() -> bool:
            assert not (ended := [one.all_lines()[-1] for one in self.newest() if one.ended]), ended
            return self.is_rolled_out()

        self.until(complete, "complete rollout")
        return self.kubelet.ready

    def is_stalled_by(self, cause: str) -> bool:
        """Return whether a new replica is not ready, and has logged this cause."""
        return any(not one.ready and cause in str(one.lines) for one in self.newest())

    def exceed_the_deadline(self) -> None:
        """Let Kubernetes report a stalled rollout as failed, as it does after ten minutes.

        The report stays when the deadline is long again, and a short one would fail the next rollout too.
        """
        self.note("ten minutes pass")
        self.work.client.patch(DEPLOYMENTS, HOST, {"spec": {"progressDeadlineSeconds": 1}}, self.namespace)
        self.until(lambda: "ProgressDeadlineExceeded" in str(self.deployment()["status"]), "failed rollout")
        self.work.client.patch(DEPLOYMENTS, HOST, {"spec": {"progressDeadlineSeconds": 600}}, self.namespace)

    def decides_by(self, files: Mapping[str, str]) -> None:
        """Assert that a second Run waits for this version of the rule, or is placed if there is no rule."""
        version = _version(files.get(RULE, ""))
        first, second = (f"run-{self.succeeded + number}" for number in range(2))
        self.work.run(first)
        self.until_placed(first)
        self.work.run(second)
        self.until(lambda: "status" in self.work.get(second), f"decision on {second}")
        status = self.work.get(second)["status"]
        assert (placed(status), _version(status.get("message", ""))) == (not version, version), status
        self.work.end([first])
        self.until_placed(second)
        self.work.end([second])
        self.succeeded += 2
        self.note(f"  {version or 'no rule'} decides")

    def until_placed(self, run: str) -> None:
        self.until(lambda: placed(self.work.get(run).get("status", {})), f"placement of {run}")


Steps = Callable[[RuleSite], None]


def plugin_files(mounted: Mapping[str, str]) -> dict[str, str]:
    return {name.removesuffix(".py"): text for name, text in mounted.items() if name.endswith(".py")}


def _version(text: str) -> str:
    return "".join(re.findall(r"version \d+ of the rule", text))


@contextmanager
def rule_site(cluster: Cluster, folder: Path, name: str = "") -> Iterator[RuleSite]:
    """Make a site in a new namespace. Its name is the seed of its random numbers."""
    namespace = make_namespace(cluster.client())
    (folder := folder / namespace).mkdir()
    with (
        workload_in(cluster.client(), namespace) as work,
        # Its polls keep the connection of `work` open, which the API server would close in a long wait.
        closing(Kubelet(cluster, work.client, namespace, folder)) as kubelet,
    ):
        yield RuleSite(cluster, work, kubelet, folder, name)
    # Otherwise each sequence would slow down the later ones.
    for resource in (DEPLOYMENTS, REPLICA_SETS, RUNS, PODS, _SECRETS):
        cluster.client().request("DELETE", resource.path(namespace), query={"gracePeriodSeconds": 0})


def play_rules(
    cluster: Cluster,
    folder: Path,
    sequences: Mapping[str, Steps],
    at_once: int,
    report: Callable[[str, Outcome], object],
) -> None:
    """Run the sequences, and report each when it ends."""
    with ThreadPoolExecutor(at_once) as threads:
        names = {threads.submit(_outcome, cluster, folder, *one): one[0] for one in sequences.items()}
        try:
            for done in as_completed(names):
                report(names[done], done.result())
        finally:
            threads.shutdown(cancel_futures=True)


def _outcome(cluster: Cluster, folder: Path, name: str, steps: Steps) -> Outcome:
    failure = ""
    with rule_site(cluster, folder, name) as site:
        try:
            steps(site)
        except Exception:  # noqa: BLE001 - it is reported, and the other sequences go on
            failure = traceback.format_exc()
            for pod, replica in site.kubelet.running.items():
                site.note(f"{pod}: ready={replica.ready}, ended={replica.ended}, {replica.lines[-3:]}")
    return Outcome(failure, site.log, [], site.succeeded, 0)
