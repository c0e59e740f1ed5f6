"""The guard's objects on real API servers. No guard runs, so a request fails if the guard is asked."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from deployment.chart import Object, Release
from programs import OLDEST_SERVER
from realcluster.assets import KUBE_APISERVER
from realcluster.client import PODS, Answer, Client, Resource
from realcluster.servers import Cluster, running_cluster
from tests.deploy.admin_kubectl import AdminKubectl

pytestmark = [pytest.mark.xdist_group("guard-chart"), pytest.mark.slow]

SECRETS = Resource("", "v1", "secrets")
WEBHOOKS = Resource("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations")
HOME, SERVED, OTHER = "home", "served", "other"
RELEASE = "runtime"
"""With this name, the guard's own Pods begin with `runtime-` too."""
GUARD = "runtime-kruntimes-scheduler-host-guard"
VALUES: dict[str, Any] = {"guard": {"enabled": True}, "namespaces": [HOME, SERVED]}
LABELS = {"runtime": "py", "app": "kruntimes-py"}


@dataclass
class Site:
    """A cluster with the chart's guard, whose Pods never start."""

    cluster: Cluster
    release: Release
    client: Client
    count: int = 0

    def pod(self, prefix: str = "runtime-py", namespace: str = SERVED, labels: Object = LABELS) -> str:
        """Create a Pod on a node, and return its path."""
        self.count += 1
        name = f"{prefix}-{self.count}"
        spec = {"nodeName": "node", "containers": [{"name": "main", "image": "none"}]}
        made = self.client.create(
            PODS, {"metadata": {"name": name, "labels": labels}, "spec": spec}, namespace
        )
        assert made.status == 201, made
        return PODS.path(namespace, name)

    def delete(self, pod: str, user: str = "", **options: object) -> Answer:
        client = self.cluster.client()
        if user:
            client.headers |= {"Impersonate-User": user, "Impersonate-Group": "system:masters"}
        return client.request("DELETE", pod, options or None)

    def evict(self, pod: str, query: str = "", **options: object) -> Answer:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.split("/")[-1]}}
        body = {**eviction, "deleteOptions": options} if options else eviction
        return self.client.request("POST", f"{pod}/eviction{query}", body)

    def with_condition(self, status: str) -> str:
        pod = self.pod()
        body = {"status": {"conditions": [{"type": "DisruptionTarget", "status": status}]}}
        patched = self.client.request(
            "PATCH", f"{pod}/status", body, content_type="application/merge-patch+json"
        )
        assert patched.status == 200
        return pod

    def terminating(self) -> str:
        pod = self.pod()
        assert self.delete(pod, f"system:serviceaccount:{HOME}:{GUARD}").status == 200
        return pod

    def until_guarded(self, guarded: bool) -> None:
        """Wait until the API server has noticed that the webhook came or went."""
        self.cluster.server.wait_until(lambda: asked(self.delete(self.pod())) is guarded, 30, "webhook")


def asked(answer: Answer) -> bool:
    """Return whether the API server tried to call the guard. Any other failure is an error."""
    if answer.status in (200, 201):
        return False
    assert "failed calling webhook" in answer.message, answer
    return True


@pytest.fixture(scope="module", params=["newest", "oldest"])
def guarded(
    request: pytest.FixtureRequest, kubectl: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Site]:
    with pytest.MonkeyPatch.context() as patch:
        if request.param == "oldest":
            patch.setenv(KUBE_APISERVER.variable, OLDEST_SERVER.need())
        with running_cluster(tmp_path_factory.mktemp("guarded")) as cluster:
            patch.undo()
            admin = AdminKubectl(cluster, kubectl)
            for name in (HOME, SERVED, OTHER):
                admin.have_namespace(name, restricted=False)
            site = Site(cluster, Release(cluster.kubeconfig, HOME, RELEASE), cluster.client())
            site.release.install(VALUES)
            # Without its Service, a call of the guard fails at once and opens no connection.
            admin.kubectl("delete", "service", GUARD, f"--namespace={HOME}")
            site.until_guarded(True)
            yield site


SYSTEM = "system:serviceaccount:kube-system"
ASKED: dict[str, Callable[[Site], Answer]] = {
    "a deletion": lambda s: s.delete(s.pod()),
    "a short grace period": lambda s: s.delete(s.pod(), gracePeriodSeconds=1),
    "the ReplicaSet controller": lambda s: s.delete(s.pod(), f"{SYSTEM}:replicaset-controller"),
    "a disruption that was called off": lambda s: s.delete(s.with_condition("False")),
    "a deletion of a collection": lambda s: s.delete(
        s.pod(labels={**LABELS, "all": "yes"}).rpartition("/")[0] + "?labelSelector=all"
    ),
    "an eviction": lambda s: s.evict(s.pod()),
    "an eviction with options": lambda s: s.evict(s.pod(), gracePeriodSeconds=30),
    "an eviction beside the guard": lambda s: s.evict(s.pod(namespace=HOME)),
    "the guard's name in another namespace": lambda s: s.evict(s.pod(GUARD)),
}
SKIPPED: dict[str, Callable[[Site], Answer]] = {
    "force": lambda s: s.delete(s.pod(), gracePeriodSeconds=0),
    "a dry run": lambda s: s.delete(s.pod(), dryRun=["All"]),
    "a terminating Pod": lambda s: s.delete(s.terminating()),
    "a disruption": lambda s: s.delete(s.with_condition("True")),
    "a Pod without labels": lambda s: s.delete(s.pod(labels={})),
    "a stranger without app": lambda s: s.delete(s.pod(labels={"runtime": "java"})),
    "a stranger with app": lambda s: s.delete(s.pod(labels={"runtime": "java", "app": "shop"})),
    "the namespace controller": lambda s: s.delete(s.pod(), f"{SYSTEM}:namespace-controller"),
    "the garbage collector": lambda s: s.delete(s.pod(), f"{SYSTEM}:generic-garbage-collector"),
    "another namespace": lambda s: s.delete(s.pod(namespace=OTHER)),
    "an eviction in another namespace": lambda s: s.evict(s.pod(namespace=OTHER)),
    "an eviction by force": lambda s: s.evict(s.pod(), gracePeriodSeconds=0),
    "an eviction as a dry run": lambda s: s.evict(s.pod(), "?dryRun=All"),
    "a dry run of drain": lambda s: s.evict(s.pod(), dryRun=["All"]),
    "an eviction of another name": lambda s: s.evict(s.pod("shop")),
    "an eviction of the guard": lambda s: s.evict(s.pod(GUARD, HOME, {})),
}


def test_the_api_server_asks_the_guard_only_where_it_can_save_a_run(guarded: Site) -> None:
    assert [name for name, send in (ASKED | SKIPPED).items() if asked(send(guarded))] == list(ASKED)


def test_upgrades_keep_the_secrets_and_an_uninstall_frees_the_pods(guarded: Site) -> None:
    def secrets() -> tuple[Object, list[Object]]:
        webhooks = guarded.client.get(WEBHOOKS, f"{GUARD}.{HOME}").body["webhooks"]
        return guarded.client.get(SECRETS, GUARD, HOME).body["data"], [
            one["clientConfig"] for one in webhooks
        ]

    data, _ = before = secrets()
    guarded.release.upgrade({**VALUES, "log": {"verbosity": 1}})
    assert secrets() == before

    guarded.release.upgrade({**VALUES, "guard": {"enabled": True, "pathSecret": "0123456789abcdef"}})
    changed, clients = secrets()
    assert [key for key in data if data[key] != changed[key]] == ["path-secret"]
    assert {(one["service"]["path"], one["caBundle"]) for one in clients} == {
        ("/review/0123456789abcdef", data["ca.crt"])
    }

    guarded.release.uninstall()
    guarded.until_guarded(False)
    assert not asked(guarded.evict(guarded.pod()))
