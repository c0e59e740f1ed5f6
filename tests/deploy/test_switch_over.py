"""The switch-over guide, walked on a real API server beside a stand-in for the platform's chart.

The tests play the kubelet, the platform's controller and the Go scheduler; our scheduler is its own process.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
import yaml

from deployment.chart import NAMESPACE, Object, Release, Rendered, render
from kruntimes_core.model.quantity import read_quantity
from realcluster.client import LEASES, RUNS, RUNTIMES, WORKSPACES, Resource
from realcluster.leases import LEASE
from realcluster.scheduler import Scheduler
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed, workload_in
from tests.contract import test_platform_objects as platform
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.image import Image
from tests.deploy.reader import GUIDE, PLATFORM_CHART, follow

pytestmark = [pytest.mark.xdist_group("image"), pytest.mark.timeout(600)]

GO, HOST = "kruntimes-scheduler", "next-kruntimes-scheduler-host"
NEVER_BOUND = {"phase": "Pending", "conditions": [platform.condition("Bound", "False", "NotImplemented")]}


class Walk:
    """A cluster with the platform's release `kruntimes`, and a reader of the guide."""

    def __init__(self, site: AdminKubectl, environment: dict[str, str], folder: Path) -> None:
        self.site, self._environment, self._folder = site, environment, folder
        self.client = site.cluster.client()
        self.release = Release(site.cluster.kubeconfig, NAMESPACE, "kruntimes", PLATFORM_CHART)
        self.release.install({"scheduler": {"image": "go:2"}}, create_namespace=True)
        site.have_namespace("team-a", restricted=False)

    def follow(self, title: str) -> None:
        """Type what a section says."""
        section = GUIDE.section(title)
        blocks = dict.fromkeys(block for block in GUIDE.blocks if f"\n{block.text}```" in section)
        assert blocks, title
        follow(sorted(blocks, key=lambda block: section.index(block.text)), self._environment, self._folder)

    def installed(self, name: str) -> Rendered:
        """What a kubelet needs for the Pods of a Deployment, as the cluster has it now."""
        get = ("get", "deployment,serviceaccount,configmap", f"--field-selector=metadata.name={name}")
        items = json.loads(self.site.kubectl(*get, f"--namespace={NAMESPACE}", "--output=json"))["items"]
        return Rendered({"installed.yaml": yaml.safe_dump_all(items)})

    def replicas(self) -> list[int]:
        """Of the Go scheduler and of ours."""
        return [self.installed(name).one("Deployment")["spec"]["replicas"] for name in (GO, HOST)]

    def scheduler(self) -> AbstractContextManager[Scheduler]:
        return self.site.started(self.installed(HOST), self._folder)

    def go_holds_the_lease(self) -> None:
        spec = {"holderIdentity": "go", "leaseDurationSeconds": 3600}
        lease = {"metadata": {"name": LEASE, "namespace": NAMESPACE}, "spec": spec}
        self.site.apply([{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", **lease}])

    @property
    def holder(self) -> str:
        return str(self.client.get(LEASES, LEASE, NAMESPACE).body["spec"].get("holderIdentity", ""))


@pytest.fixture
def walk(untouched: Cluster, kubectl: str, environment: dict[str, str], tmp_path: Path) -> Walk:
    return Walk(AdminKubectl(untouched, kubectl), environment, tmp_path)


def create(work: Workload, resource: Resource, name: str, spec: Object) -> None:
    """Create an object as a strict client does: nothing is refused, and nothing dropped."""
    head = {"apiVersion": "kruntimes.io/v1alpha1", "kind": platform.KINDS[resource]}
    body = {**head, "metadata": {"name": name, "labels": {"cohort": "a", "tier": "warm"}}, "spec": spec}
    reply = work.client.request("POST", f"{resource.path(work.namespace)}?fieldValidation=Strict", body)
    assert (reply.status, reply.body.get("spec")) == (201, spec), reply.body


def start_platform(work: Workload) -> str:
    """A Runtime with its Pod, and a workspace that the controller never binds. Gives the Pod's UID."""
    create(work, RUNTIMES, "python", platform.RUNTIME_SPEC)
    create(work, WORKSPACES, "notebooks", platform.WORKSPACE_SPEC)
    assert (
        work.client.patch(WORKSPACES, "notebooks", {"status": NEVER_BOUND}, work.namespace, "status").status
        == 200
    )
    return work.pod("python-0", runtime="python", memory=8 * 2**30, tokens=8)


def until(scheduler: Scheduler, work: Workload, holds: Callable[[], object]) -> None:
    """Wait while the Pod sends heartbeats: the guide leaves their limit at 15 s."""

    def beating() -> bool:
        work.beat("python-0")
        return bool(holds())

    scheduler.wait_until(beating, 60)


def status(work: Workload, name: str) -> Object:
    return {"message": "", **work.get(name).get("status", {})}


def test_a_dry_run_the_switch_and_the_way_back(walk: Walk) -> None:
    with workload_in(walk.client, "team-a") as work:
        uid = start_platform(work)
        walk.go_holds_the_lease()
        walk.follow("See who leads")

        walk.follow("Make a dry run beside it")
        with walk.scheduler() as dry:
            dry.says("deciding")
            create(work, RUNS, "by-go", platform.RUN_SPEC)
            rejection = {"plugin": "WorkspacePlacement", "reason": "WorkspaceNeverBound"}
            until(dry, work, lambda: dry.metric("filter_rejections_total", **rejection))
            assert "status" not in work.get("by-go")
            work.write("by-go", phase="Scheduled", assignedPod="python-0", assignedPodUID=uid)
            until(dry, work, lambda: "unbound: place" in dry.get("debug", "/dry-run")[1])
        work.end(["by-go"])

        walk.follow("Decide about workspaces")
        walk.follow("Let this scheduler stand by")
        create(work, RUNS, "task", platform.RUN_SPEC)
        of_others = {"artifactStore": platform.S3_STORE, "outputs": {"rows": "1"}, "later": {"field": 1}}
        work.write("task", **of_others)
        with walk.scheduler() as scheduler:
            scheduler.says("following")
            scheduler.wait_until(lambda: scheduler.get("probes", "/readyz")[0] == 200)
            assert (walk.replicas(), walk.holder, status(work, "task")["phase"]) == ([2, 2], "go", "Pending")

            walk.follow("Stop the Go scheduler")
            walk.release.upgrade({}, reuse_values=True)
            assert walk.replicas() == [0, 2]
            walk.client.patch(LEASES, LEASE, {"spec": {"holderIdentity": ""}}, NAMESPACE)
            until(scheduler, work, lambda: placed(status(work, "task")))
            assert work.get("task")["spec"] == platform.RUN_SPEC
            assert {key: status(work, "task")[key] for key in of_others} == of_others
            create(work, RUNS, "function", platform.FUNCTION_SPEC)
            create(work, RUNS, "step", {**platform.WORKFLOW_STEP_SPEC, "runtime": "python"})
            until(scheduler, work, lambda: placed(status(work, "function")) and placed(status(work, "step")))
            walk.follow("See that it works")

            walk.follow("Turn on the guard")
            assert walk.installed(f"{HOST}-guard").of("Deployment")

            walk.follow("Go back")
            assert walk.installed(f"{HOST}-guard").objects == []
            assert (walk.replicas(), scheduler.stop(), walk.holder) == ([2, 0], 0, "")
            # A later upgrade with the same values must not start this scheduler again.
            walk.follow("Let this scheduler stand by")
            assert walk.replicas() == [2, 0]
            assert {line["level"] for line in scheduler.all_lines()} == {"info"}
        walk.follow("Remove this scheduler")
        assert walk.installed(HOST).objects == []
        assert walk.installed(GO).pod["spec"]["containers"][0]["image"] == "go:2"


def test_the_platforms_deployment_works_with_only_the_image_changed(
    walk: Walk, image: Image, tmp_path: Path
) -> None:
    theirs = walk.installed(GO)
    (container,) = theirs.pod["spec"]["containers"]
    assert image.user.startswith(f"{container['securityContext']['runAsUser']}:")
    program = image.process(*image.entry_point)
    with (
        workload_in(walk.client, "team-a") as work,
        walk.site.started(theirs, tmp_path, program) as scheduler,
    ):
        start_platform(work)
        create(work, RUNS, "tied", platform.RUN_SPEC)
        work.run("plain", runtime="python")
        work.run("invalid", runtime="python", resources={"requests": {"runs": "500m"}})
        until(scheduler, work, lambda: placed(status(work, "plain")))
        until(
            scheduler,
            work,
            lambda: "list and watch on persistentworkspaces" in status(work, "tied")["message"],
        )
        scheduler.says_like("cannot create events")
        assert [line["message"].partition(":")[0] for line in scheduler.lines if line["level"] != "info"] == [
            "cannot list persistentworkspaces.kruntimes.io",
            "cannot create events.events.k8s.io in team-a",
        ]
        for probe in ("livenessProbe", "readinessProbe"):
            assert scheduler.get("probes", container[probe]["httpGet"]["path"]) == (200, "ok\n")
        (peak,) = re.findall(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{scheduler.pid}/status").read_text())
        assert int(peak) * 1024 < read_quantity(container["resources"]["limits"]["memory"])

        walk.follow("Or change only the image")
        until(scheduler, work, lambda: "unbound: place" in status(work, "tied")["message"])
        accepted = platform.condition("Accepted", "True", "Accepted")
        reported = {"conditions": [{**accepted, "message": "binding is not implemented yet"}]}
        work.client.patch(WORKSPACES, "notebooks", {"status": reported}, work.namespace, "status")
        until(scheduler, work, lambda: placed(status(work, "tied")))
        assert scheduler.stop() == 0


@pytest.mark.parametrize("release", ["kruntimes", "kruntimes-scheduler", "next", "x" * 20, "x" * 53])
def test_no_name_is_that_of_the_scheduler_of_any_release_of_the_platform(release: str) -> None:
    names = {one["metadata"]["name"] for one in render(release=release).objects}
    assert not [name for name in names if name.endswith("-scheduler") or len(name) > 63]
