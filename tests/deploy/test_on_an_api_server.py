"""A real API server accepts the chart's objects, and admits its Pods in a restricted namespace."""

from typing import Any

import pytest

from deployment.chart import MANIFESTS, NAMESPACE, Object, Release, Rendered, render
from realcluster.client import CRDS, PODS, Resource
from tests.deploy.admin_kubectl import AdminKubectl

pytestmark = pytest.mark.xdist_group("cluster")

DEPLOYMENTS = Resource("apps", "v1", "deployments")
QUOTAS = Resource("", "v1", "resourcequotas")
CLUSTER_ROLES = Resource("rbac.authorization.k8s.io", "v1", "clusterroles")


def pod_of(rendered: Rendered) -> Object:
    metadata = {**rendered.pod["metadata"], "name": "scheduler-0"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": rendered.pod["spec"]}


def test_the_api_server_accepts_every_object(site: AdminKubectl, place: str, values: dict[str, Any]) -> None:
    rendered = render(values, release=place, namespace=place)
    site.apply(rendered.objects)
    name = rendered.one("Deployment")["metadata"]["name"]
    assert site.cluster.client().get(DEPLOYMENTS, name, place).status == 200


def test_a_restricted_namespace_admits_the_pod(
    site: AdminKubectl, place: str, values: dict[str, Any]
) -> None:
    pod = pod_of(render(values, release=place, namespace=place))
    answer = site.cluster.client().create(PODS, pod, place)
    assert answer.status == 201, answer


@pytest.mark.parametrize("container", ["initContainers", "containers"])
@pytest.mark.parametrize(
    "setting", ["allowPrivilegeEscalation", "capabilities"], ids=["escalation", "capabilities"]
)
def test_a_restricted_namespace_refuses_a_pod_that_asks_for_more(
    site: AdminKubectl, place: str, container: str, setting: str
) -> None:
    pod = pod_of(render({"plugins": {"requirements": "a==1"}}, release=place, namespace=place))
    del pod["spec"][container][0]["securityContext"][setting]
    answer = site.cluster.client().create(PODS, pod, place)
    assert answer.status == 403
    assert 'violates PodSecurity "restricted' in answer.body["message"]


def test_a_quota_that_admits_the_replicas_admits_the_pod_of_helm_test(site: AdminKubectl, place: str) -> None:
    client = site.cluster.client()
    hard = {"requests.cpu": "1", "requests.memory": "1Gi", "limits.cpu": "2", "limits.memory": "2Gi"}
    quota = {"metadata": {"name": "compute"}, "spec": {"hard": hard}}
    assert client.create(QUOTAS, quota, place).status == 201
    # The API server enforces the status, which the quota controller would write.
    status = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    assert client.patch(QUOTAS, "compute", {"status": status}, place, "status").status == 200
    rendered = render({"resources": {"limits": {"cpu": 1}}}, release=place, namespace=place)

    bare = render({"resources": None}, release=place, namespace=place).one("Pod")
    site.cluster.server.wait_until(
        lambda: "must specify" in str(client.request("POST", f"{PODS.path(place)}?dryRun=All", bare).body),
        30,
        "enforcement of the quota",
    )
    for pod in (pod_of(rendered), rendered.one("Pod")):
        answer = client.create(PODS, pod, place)
        assert answer.status == 201, answer


def test_the_plain_manifests_are_applied_as_they_are(site: AdminKubectl) -> None:
    site.kubectl(
        "apply", "--server-side", "--validate=strict", "--force-conflicts", f"--kustomize={MANIFESTS}"
    )
    there = site.cluster.client().get(DEPLOYMENTS, "kruntimes-scheduler-host", NAMESPACE)
    assert there.body["spec"]["replicas"] == 2


def test_helm_installs_upgrades_and_removes_the_chart(site: AdminKubectl, place: str) -> None:
    client, release = site.cluster.client(), Release(site.cluster.kubeconfig, place, place)
    name = f"{place}-kruntimes-scheduler-host"

    def mark() -> str:
        template = client.get(DEPLOYMENTS, name, place).body["spec"]["template"]
        return str(template["metadata"]["annotations"]["checksum/files"])

    release.install({})
    before = mark()
    release.upgrade({"config": {"sweepIntervalSeconds": 20}, "namespaces": [place]})
    assert mark() != before
    assert client.get(CLUSTER_ROLES, name).status == 404
    # Without any value, Helm keeps those of before.
    for values in ({"dryRun": True}, {"dryRun": False}):
        release.upgrade(values | {"allNamespaces": True})
        said = render(values).one("Deployment")["spec"]
        there = client.get(DEPLOYMENTS, name, place).body["spec"]
        assert (there["strategy"], there["replicas"]) == (said["strategy"], said["replicas"])
    release.uninstall()
    assert client.get(DEPLOYMENTS, name, place).status == 404
    assert client.get(CRDS, "runs.kruntimes.io").status == 200
