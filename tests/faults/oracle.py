"""Where a Run may go, said again in the plainest way, with no plugin and no cache."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kruntimes_core.engine.clock import Now
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.state_dump import RunProgress
from kruntimes_core.lab.invariants import pod_version
from kruntimes_core.testing.harness import PODS, RUNS
from tests.faults.cluster import Cluster
from tests.faults.plugins import BUDGET
from tests.faults.scenario import Rules, RunSpec

ACTIVE = ("Scheduled", "Running")


@dataclass(frozen=True)
class Pod:
    name: str
    uid: str
    runtime: str
    zone: str
    capacity: Mapping[str, int]
    available: bool


@dataclass(frozen=True)
class Placed:
    pod_uid: str
    cpu: int
    app: str


@dataclass(frozen=True)
class View:
    """One namespace, as the server has it or as one scheduler was shown it."""

    pods: list[Pod]
    placed: list[Placed]
    workspace_pod: str | None

    def objections(self, run: RunSpec, labels: Mapping[str, str], pod: Pod, rules: Rules) -> list[str]:
        """The filters that reject the Pod."""
        here = [one for one in self.placed if one.pod_uid == pod.uid]
        apps_here, apps = [one.app for one in here], [one.app for one in self.placed]
        app, after = labels["app"], labels.get("after")
        passes = {
            "runtime": pod.runtime == run.runtime,
            "availability": pod.available,
            "slots": len(here) < pod.capacity["runs"],
            "cpu": not run.cpu or sum(one.cpu for one in here) + run.cpu <= pod.capacity["cpu"],
            "affinity": run.near in (None, *apps_here) or (run.near == app and app not in apps),
            "anti-affinity": run.away not in apps_here,
            "workspace": not run.workspace or self.workspace_pod == pod.name,
            "Zone": labels.get("zone") in (None, pod.zone),
            "LateTargets": "LateTargets" not in rules.plugins or after in (None, *apps),
            "Budget": "Budget" not in rules.plugins or app != "a" or apps.count("a") < BUDGET,
        }
        return [name for name, passed in passes.items() if not passed]


def shown_to(engine: Engine, namespace: str, now: Now, specs: Mapping[str, RunSpec]) -> View:
    """From the last observations and the reservations, not from the usage that the engine has counted."""
    dump, placed = engine.dump(now), []
    for one in dump.runs:
        seen, assumed = (one.observation, one.assumed_on) if isinstance(one, RunProgress) else (one, None)
        if seen.run.namespace != namespace:
            continue
        if seen.phase.value in ACTIVE:
            placed.append(Placed(seen.assigned_pod_uid, specs[seen.run.uid].cpu, seen.run.labels["app"]))
        elif assumed is not None:
            labels = engine.find(seen.run.namespace, seen.run.name).assumption.run.labels
            placed.append(Placed(assumed.uid, specs[seen.run.uid].cpu, labels["app"]))
    values = (cached.value for cached in dump.pods if cached.value.namespace == namespace)
    pods = [Pod(p.name, p.uid, p.runtime, p.labels["zone"], p.capacity, p.available) for p in values]
    workspaces = {one.workspace.namespace: one.workspace.bound_pod for one in dump.workspaces}
    return View(pods, placed, workspaces.get(namespace))


def _stored(cluster: Cluster, namespace: str) -> View:
    pods = []
    for obj in cluster.objects(PODS, namespace):
        pod = pod_version(obj)
        zone = obj["metadata"]["labels"]["zone"]
        pods.append(Pod(pod.name, pod.uid, pod.runtime, zone, pod.capacity, pod.ready))
    placed = [
        Placed(run["status"]["assignedPodUID"], cluster.specs[meta["uid"]].cpu, meta["labels"]["app"])
        for run in cluster.objects(RUNS, namespace)
        for meta in [run["metadata"]]
        if run["status"]["phase"] in ACTIVE
    ]
    return View(pods, placed, cluster.bound_pod(namespace))


def duties(cluster: Cluster, namespace: str, rules: Rules) -> Iterator[str]:
    """What a scheduler has yet to do, given that all Pods send heartbeats."""
    view = _stored(cluster, namespace)
    closed = rules.closed_zone if "Ledger" in rules.plugins else None
    open_pods = [pod for pod in view.pods if pod.zone != closed]
    for run in cluster.objects(RUNS, namespace):
        uid, labels, status = run["metadata"]["uid"], run["metadata"]["labels"], run["status"]
        if status["phase"] == "Scheduled" and all(pod.uid != status["assignedPodUID"] for pod in view.pods):
            yield f"take back {uid}"
        elif status["phase"] != "Pending" or "deletionTimestamp" in run["metadata"]:
            continue
        elif run["spec"].get("cancelRequested"):
            yield f"cancel {uid}"
        elif any(not view.objections(cluster.specs[uid], labels, pod, rules) for pod in open_pods):
            yield f"place {uid}"
        elif not status.get("message", "").startswith("waiting for"):
            yield f"say why {uid} waits"
