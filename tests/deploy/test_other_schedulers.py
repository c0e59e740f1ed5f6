"""An installation fails if it would make a second leader, a harmful guard or a shard that never leads."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from deployment.chart import CHART, HOST, IMAGE, RELEASE, ChartError, helm
from programs import HELM, HELM_3, Program
from realcluster.leases import LEASE
from realcluster.servers import running_cluster
from tests.deploy.admin_kubectl import AdminKubectl

pytestmark = pytest.mark.xdist_group("other schedulers")

HOME, AWAY = "home", "away"
GO = "kruntimes-scheduler-7c9f8d6b5-x2x4z_0f0e"
OURS = f"{HOST}-7c9f8d6b5-x2x4z_0f0e"
GUIDE = "docs/operate/replace-the-go-scheduler.md"
ASKS = f"guard.enabled: another scheduler.*{GUIDE}"
TWO_LEADERS = f"both would place Runs.*{GUIDE}"
SHARES_THE_LEASE = "namespaces: the Deployment first-.* share one Lease"
NO_GUARD = {"enabled": False}
NO_ELECTION = {"replicas": 1, "leaderElection": {"enabled": False}}


class Installer:
    """Runs one version of Helm in the namespace `HOME`."""

    def __init__(self, admin: AdminKubectl, program: Program) -> None:
        self.admin, self._program = admin, program

    def helm(self, *arguments: str, values: str = "{}") -> str:
        where = (f"--kubeconfig={self.admin.cluster.kubeconfig}", f"--namespace={HOME}")
        return helm(*arguments, *where, values=values, program=self._program)

    def install(self, *options: str, name: str = RELEASE, **values: object) -> None:
        given = json.dumps({"image": IMAGE, **values})
        self.helm("upgrade", "--install", name, str(CHART), "--values=-", *options, values=given)

    def preview(self, *options: str, **values: object) -> None:
        self.install("--dry-run=server", *options, **values)

    def lease(self, namespace: str, holder: str = GO, age_seconds: int = 0, name: str = LEASE) -> None:
        renewed = datetime.now(UTC) - timedelta(seconds=age_seconds)
        spec = {"holderIdentity": holder, "renewTime": renewed.isoformat(timespec="microseconds")}
        self.apply_lease(namespace, spec, name)

    def apply_lease(self, namespace: str, spec: dict[str, str], name: str = LEASE) -> None:
        lease = {"metadata": {"name": name, "namespace": namespace}, "spec": spec}
        self.admin.apply([{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", **lease}])


@pytest.fixture(scope="module")
def admin(kubectl: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[AdminKubectl]:
    """A cluster in which no other test has left a Lease."""
    with running_cluster(tmp_path_factory.mktemp("leases")) as cluster:
        admin = AdminKubectl(cluster, kubectl)
        for name in (HOME, AWAY):
            admin.have_namespace(name, restricted=False)
        yield admin


@pytest.fixture(params=[HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def installer(request: pytest.FixtureRequest, admin: AdminKubectl) -> Iterator[Installer]:
    installer = Installer(admin, request.param)
    yield installer
    admin.kubectl("delete", "leases", "--all-namespaces", f"--field-selector=metadata.name={LEASE}")
    for name in installer.helm("list", "--short").split():
        installer.helm("uninstall", name)


def test_beside_a_leader_in_its_namespace_the_guard_must_be_stated(installer: Installer) -> None:
    installer.lease(HOME)
    for values in ({}, {"namespaces": [AWAY]}):
        with pytest.raises(ChartError, match=ASKS):
            installer.install(**values)
    with pytest.raises(ChartError, match=TWO_LEADERS):
        installer.install(guard=NO_GUARD, **NO_ELECTION)
    installer.preview(guard={"enabled": True})
    installer.preview(guard=NO_GUARD)


def test_beside_a_leader_in_another_namespace_only_a_shard_or_a_dry_run_installs(
    installer: Installer,
) -> None:
    # A release of the same name in another namespace is another scheduler.
    for holder in (OURS, GO):
        installer.lease(AWAY, holder, age_seconds=60)
        with pytest.raises(ChartError, match=f"{holder.partition('_')[0]}.* {AWAY}.*{TWO_LEADERS}"):
            installer.install(guard=NO_GUARD)
    installer.preview(namespaces=[HOME])
    installer.install(dryRun=True)
    # The guide ends the dry run just after the Go scheduler has stopped, which leaves its name in the Lease.
    installer.install(guard=NO_GUARD)


def test_a_lease_counts_only_while_another_scheduler_renews_it(installer: Installer) -> None:
    installer.lease(AWAY, name="of-another-program")
    installer.lease(AWAY, age_seconds=125)
    # The Pods of an uninstalled release may still be stopping.
    installer.lease(HOME, OURS)
    installer.preview()

    installer.lease(AWAY, holder="")
    installer.apply_lease(HOME, {"holderIdentity": GO})
    installer.preview()

    installer.lease(HOME, OURS.replace(HOST, f"{HOST}-b"))
    with pytest.raises(ChartError, match=ASKS):
        installer.install()


def test_who_may_not_list_leases_can_install_what_needs_no_list(installer: Installer) -> None:
    account = {"kind": "User", "name": "tenant"}
    binding = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "subjects": [account]}
    binding["roleRef"] = {"kind": "ClusterRole", "name": "cluster-admin"}
    installer.admin.apply([{**binding, "metadata": {"name": "tenant", "namespace": HOME}}])
    installer.lease(AWAY)

    installer.preview("--kube-as-user=tenant", clusterScoped=False, namespaces=[HOME])
    installer.preview("--kube-as-user=tenant", clusterScoped=False, rbac={"create": False})


def test_releases_in_one_namespace_must_serve_the_same_namespaces(installer: Installer) -> None:
    installer.install(name="first", namespaces=[HOME, AWAY], guard=NO_GUARD)
    for values in ({}, {"namespaces": [HOME]}, {"namespaces": [HOME], "clusterScoped": False}):
        with pytest.raises(ChartError, match=SHARES_THE_LEASE):
            installer.install(**values)

    installer.install(namespaces=[HOME], dryRun=True)
    with pytest.raises(ChartError, match=SHARES_THE_LEASE):
        installer.install(namespaces=[HOME], guard=NO_GUARD)
    installer.install(namespaces=[AWAY, HOME], guard=NO_GUARD)
    with pytest.raises(ChartError, match=SHARES_THE_LEASE):
        installer.install(namespaces=[HOME], guard=NO_GUARD)


def test_a_stopped_release_is_no_obstacle_and_an_upgrade_may_keep_its_namespaces(
    installer: Installer,
) -> None:
    installer.install(name="first", namespaces=[AWAY], guard=NO_GUARD, replicas=0)
    installer.install(namespaces=[HOME], guard=NO_GUARD)
    with pytest.raises(ChartError, match="share one Lease"):
        installer.install(name="first", namespaces=[AWAY], guard=NO_GUARD)

    # An earlier chart allowed such a pair.
    installer.admin.kubectl("scale", "deployment", f"first-{HOST}", f"--namespace={HOME}", "--replicas=2")
    installer.install(namespaces=[HOME], guard=NO_GUARD)
