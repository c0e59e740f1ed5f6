"""The guard's objects on real API servers. No guard runs, so a request fails if the guard is asked."""

import json
import subprocess
import sys
from base64 import b64decode
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from deployment.chart import (
    CHART,
    IMAGE,
    NAMESPACE,
    ChartError,
    Object,
    Release,
    helm,
    notes,
    render,
    value_sets,
)
from kruntimes_core.cluster.guard.pod_api import UID_OF_NO_POD
from kruntimes_core.model.metadata import DRAIN_MARK, RETIRED, RETIRED_AT, UNSCHEDULABLE
from kruntimes_core.model.pod import RUNTIMED_READY
from programs import OLDEST_SERVER
from realcluster.assets import KUBE_APISERVER
from realcluster.client import PODS, WEBHOOKS, Answer, Client, Resource
from realcluster.servers import Cluster, running_cluster
from realcluster.workload import workload_in
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.reader import ROLE
from tests.docs.pages import blocks_of, page

pytestmark = [pytest.mark.xdist_group("guard-chart"), pytest.mark.slow]

SERVICES = Resource("", "v1", "services")
SECRETS = Resource("", "v1", "secrets")
HOME, SERVED, OTHER = "home", "served", "other"
RELEASE = "runtime"
"""With this name, the guard's own Pods begin with `runtime-` too."""
GUARD = "runtime-kruntimes-scheduler-host-guard"
ACCOUNT = f"system:serviceaccount:{HOME}:{GUARD}"
VALUES: dict[str, Any] = {"image": IMAGE, "guard": {}, "namespaces": [HOME, SERVED]}
LABELS = {"runtime": "py", "app": "kruntimes-py"}


@dataclass
class InstalledGuard:
    """A cluster with the chart's guard, whose Pods never start."""

    cluster: Cluster
    release: Release
    client: Client
    count: int = 0

    def pod(
        self, prefix: str = "runtime-py", namespace: str = SERVED, labels: Object = LABELS, **fields: object
    ) -> str:
        """Create a Pod on a node, and return its path. fields: of its spec."""
        self.count += 1
        name = f"{prefix}-{self.count}"
        spec = {"nodeName": "node", "containers": [{"name": "main", "image": "none"}], **fields}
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

    def with_condition(self, status: str, kind: str = "DisruptionTarget", pod: str = "") -> str:
        return self.with_status(pod or self.pod(), conditions=[{"type": kind, "status": status}])

    def without_grace(self, phase: str = "Running", **fields: object) -> str:
        return self.with_status(self.pod(terminationGracePeriodSeconds=0, **fields), phase=phase)

    def with_status(self, pod: str, **status: object) -> str:
        patched = self.client.request(
            "PATCH", f"{pod}/status", {"status": status}, content_type="application/merge-patch+json"
        )
        assert patched.status == 200
        return pod

    def with_heartbeat(self, prefix: str, labels: Object, status: str = "True") -> str:
        return self.with_condition(status, RUNTIMED_READY, self.pod(prefix, labels=labels))

    def terminating(self) -> str:
        pod = self.pod(labels={**LABELS, RETIRED: "true"})
        assert self.delete(pod, ACCOUNT).status == 200
        return pod

    def install(self) -> None:
        """Install the chart without the Service, so that a call of the guard fails at once."""
        self.release.install(VALUES)
        assert self.client.delete(SERVICES, GUARD, HOME).status == 200
        self.until_guarded(True)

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
) -> Iterator[InstalledGuard]:
    with pytest.MonkeyPatch.context() as patch:
        if request.param == "oldest":
            patch.setenv(KUBE_APISERVER.variable, OLDEST_SERVER.need())
        with running_cluster(tmp_path_factory.mktemp("guarded")) as cluster:
            patch.undo()
            admin = AdminKubectl(cluster, kubectl)
            for name in (HOME, SERVED, OTHER):
                admin.have_namespace(name, restricted=False)
            site = InstalledGuard(cluster, Release(cluster.kubeconfig, HOME, RELEASE), cluster.client())
            site.install()
            yield site


SYSTEM = "system:serviceaccount:kube-system"
REPLICA_SET, ALL_CONTROLLERS = f"{SYSTEM}:replicaset-controller", "system:kube-controller-manager"
ASKED: dict[str, Callable[[InstalledGuard], Answer]] = {
    "a deletion": lambda s: s.delete(s.pod()),
    "a short grace period": lambda s: s.delete(s.pod(), gracePeriodSeconds=1),
    "the ReplicaSet controller": lambda s: s.delete(s.pod(), REPLICA_SET),
    "a rollout without grace": lambda s: s.delete(s.without_grace(), REPLICA_SET),
    "the same, if controllers share a user": lambda s: s.delete(s.without_grace(), ALL_CONTROLLERS),
    "an eviction of a Pod without grace": lambda s: s.evict(s.without_grace()),
    "a disruption that was called off": lambda s: s.delete(s.with_condition("False")),
    "a Pod without app": lambda s: s.delete(s.with_heartbeat("runtime-py", {"runtime": "py"})),
    "a Pod with another app, whose runtimed is not ready": lambda s: s.delete(
        s.with_heartbeat("runtime-py", {"runtime": "py", "app": "examined"}, "False")
    ),
    "a deletion of a collection": lambda s: s.delete(
        s.pod(labels={**LABELS, "all": "yes"}).rpartition("/")[0] + "?labelSelector=all"
    ),
    "an eviction": lambda s: s.evict(s.pod()),
    "an eviction with options": lambda s: s.evict(s.pod(), gracePeriodSeconds=30),
    "an eviction without a grace period": lambda s: s.evict(s.pod(), gracePeriodSeconds=0),
    "an eviction beside the guard": lambda s: s.evict(s.pod(namespace=HOME)),
    "the guard's name in another namespace": lambda s: s.evict(s.pod(GUARD)),
}
SKIPPED: dict[str, Callable[[InstalledGuard], Answer]] = {
    "force": lambda s: s.delete(s.pod(), gracePeriodSeconds=0),
    "force on a Pod without grace": lambda s: s.delete(s.without_grace(), gracePeriodSeconds=0),
    "a plain deletion of it, which looks the same": lambda s: s.delete(s.without_grace()),
    "force by a controller": lambda s: s.delete(s.pod(), ALL_CONTROLLERS, gracePeriodSeconds=0),
    "a rollout without grace or a node": lambda s: s.delete(s.without_grace(nodeName=""), REPLICA_SET),
    "a failed Pod without grace": lambda s: s.delete(s.without_grace("Failed"), ALL_CONTROLLERS),
    "a finished Pod without grace": lambda s: s.delete(s.without_grace("Succeeded"), ALL_CONTROLLERS),
    "a dry run": lambda s: s.delete(s.pod(), dryRun=["All"]),
    "a terminating Pod": lambda s: s.delete(s.terminating()),
    "a disruption": lambda s: s.delete(s.with_condition("True")),
    "a Pod without labels": lambda s: s.delete(s.pod(labels={})),
    "a stranger without app": lambda s: s.delete(s.pod(labels={"runtime": "java"})),
    "a stranger with app": lambda s: s.delete(s.pod(labels={"runtime": "java", "app": "shop"})),
    "a stranger with a Runtime's prefix": lambda s: s.delete(
        s.with_condition("True", "Ready", s.pod("runtime-nodejs", labels={"runtime": "nodejs"}))
    ),
    "a heartbeat under another name": lambda s: s.delete(s.with_heartbeat("shop", {"runtime": "py"})),
    "the namespace controller": lambda s: s.delete(s.pod(), f"{SYSTEM}:namespace-controller"),
    "the garbage collector": lambda s: s.delete(s.pod(), f"{SYSTEM}:generic-garbage-collector"),
    "another namespace": lambda s: s.delete(s.pod(namespace=OTHER)),
    "an eviction in another namespace": lambda s: s.evict(s.pod(namespace=OTHER)),
    "an eviction as a dry run": lambda s: s.evict(s.pod(), "?dryRun=All"),
    "a dry run of drain": lambda s: s.evict(s.pod(), dryRun=["All"]),
    "an eviction of another name": lambda s: s.evict(s.pod("shop")),
    "an eviction of the guard": lambda s: s.evict(s.pod(GUARD, HOME, {})),
}


def test_the_api_server_asks_the_guard_only_where_it_can_save_a_run(guarded: InstalledGuard) -> None:
    assert [name for name, send in (ASKED | SKIPPED).items() if asked(send(guarded))] == list(ASKED)


def test_rbac_and_an_admission_policy_refuse_before_the_guard_is_asked(
    guarded: InstalledGuard, kubectl: str
) -> None:
    common = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "keep"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE", "CREATE"]}
    policy = {
        "matchConstraints": {"resourceRules": [{**rule, "resources": ["pods", "pods/eviction"]}]},
        "matchConditions": [
            {
                "name": "no-new-pod",
                "expression": "request.operation == 'DELETE' || request.kind.kind == 'Eviction'",
            }
        ],
        "validations": [{"expression": "!request.name.startsWith('runtime-kept')", "message": "it is kept"}],
    }
    binding = {"policyName": "keep", "validationActions": ["Deny"]}
    AdminKubectl(guarded.cluster, kubectl).apply(
        [
            {**common, "kind": "ValidatingAdmissionPolicy", "spec": policy},
            {**common, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
        ]
    )
    # The first refusal ends a request, so a call of the absent guard would have given another message.
    pod = guarded.pod("runtime-kept")
    guarded.cluster.server.wait_until(lambda: "it is kept" in guarded.delete(pod).message, 30, "policy")
    assert "it is kept" in guarded.evict(pod).message
    stranger = guarded.cluster.client()
    stranger.headers |= {"Impersonate-User": "stranger"}
    assert 'User "stranger" cannot delete' in stranger.request("DELETE", guarded.pod()).message


def test_turning_cert_manager_off_needs_force_conflicts(guarded: InstalledGuard) -> None:
    name = f"{GUARD}.{HOME}"
    configuration = guarded.client.get(WEBHOOKS, name).body
    ours = configuration["webhooks"][0]["clientConfig"]["caBundle"]
    # cert-manager's injector writes the field under its own name.
    for webhook in configuration["webhooks"]:
        webhook["clientConfig"]["caBundle"] = "b3RoZXI="
    path = f"{WEBHOOKS.path(None, name)}?fieldManager=cert-manager-cainjector"
    assert guarded.client.request("PUT", path, configuration).status == 200
    with pytest.raises(ChartError, match="caBundle"):
        guarded.release.upgrade(VALUES)
    where = (f"--kubeconfig={guarded.cluster.kubeconfig}", f"--namespace={HOME}")
    helm("upgrade", RELEASE, CHART, *where, "--force-conflicts", "--values=-", values=json.dumps(VALUES))
    assert guarded.client.get(WEBHOOKS, name).body["webhooks"][0]["clientConfig"]["caBundle"] == ours
    assert guarded.client.delete(SERVICES, GUARD, HOME).status == 200


def test_the_error_of_a_failed_call_does_not_show_the_secret(guarded: InstalledGuard) -> None:
    """A ReplicaSet copies that error into its Events."""
    secret = b64decode(guarded.client.get(SECRETS, GUARD, HOME).body["data"]["path-secret"]).decode()
    for answer in (guarded.delete(guarded.pod()), guarded.evict(guarded.pod())):
        assert asked(answer)
        assert secret not in str(answer.body)


def test_the_credentials_of_the_guard_can_only_retire_and_delete_runtime_pods(
    guarded: InstalledGuard,
) -> None:
    guard = guarded.cluster.client()
    guard.headers |= {"Impersonate-User": ACCOUNT}
    merge = "application/merge-patch+json"
    runtime = {"apiVersion": "kruntimes.io/v1alpha1", "kind": "Runtime", "name": "py", "uid": "1"}
    runtime_controls = {**runtime, "controller": True}
    replica_set = {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "name": "py",
        "uid": "2",
        "controller": True,
    }
    other = {"apiVersion": "v1", "kind": "ConfigMap", "name": "other", "uid": "3"}

    def pod(labels: Object = LABELS) -> str:
        path = guarded.pod(labels={**labels, "team": "a"})
        metadata = {"annotations": {"note": "a", DRAIN_MARK: "x"}, "ownerReferences": [replica_set, other]}
        assert guarded.client.request("PATCH", path, {"metadata": metadata}, content_type=merge).status == 200
        return path

    def retire(path: str = "", spec: Object | None = None, **changes: Any) -> Answer:
        marks = {UNSCHEDULABLE: "true", RETIRED_AT: "2026-01-02T03:04:05Z", DRAIN_MARK: None}
        metadata = {
            "ownerReferences": [runtime_controls, other],
            **changes,
            "labels": {RETIRED: "true", **changes.get("labels", {})},
            "annotations": {**marks, **changes.get("annotations", {})},
        }
        body = {"metadata": metadata, "spec": spec or {}}
        return guard.request("PATCH", path or pod(), body, content_type=merge)

    def evict(path: str, **options: object) -> Answer:
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": path.split("/")[-1]}}
        return guard.request("POST", f"{path}/eviction", {**body, "deleteOptions": options})

    guarded.cluster.server.wait_until(lambda: guard.request("DELETE", pod()).status == 422, 30, "policy")
    charge = {"uid": UID_OF_NO_POD, "resourceVersion": "1"}
    ours, bare = pod(), guarded.with_heartbeat("runtime-py", {"runtime": "py"})
    assert evict(ours, preconditions=charge).status == 409
    for allowed in (retire(ours), retire(ours), retire(bare, ownerReferences=[runtime_controls])):
        assert allowed.status == 200, allowed
    assert guard.request("DELETE", ours).status == 200

    refused = {
        "only Runtime Pods": [
            retire(pod({})),
            retire(pod({"runtime": "py"}), labels=LABELS),
            guard.request("DELETE", pod({RETIRED: "true"})),
            guard.request("DELETE", guarded.pod(labels={})),
            evict(guarded.pod("shop"), preconditions=charge),
        ],
        "only evictions that charge": [evict(pod())],
        "only retired Pods": [guard.request("DELETE", pod())],
        "spec or finalizers": [
            retire(spec={"containers": [{"name": "main", "image": "another"}]}),
            retire(finalizers=["example.com/keep"]),
        ],
        "labels": [
            retire(labels=one) for one in ({"team": "b"}, {"team": None}, {"a": "b"}, {RETIRED: None})
        ],
        "annotations": [
            retire(annotations=one)
            for one in ({"note": "b"}, {"note": None}, {"a": "b"}, {UNSCHEDULABLE: None}, {DRAIN_MARK: "y"})
        ],
        "owners": [
            retire(ownerReferences=owners)
            for owners in (
                [other],
                [runtime_controls],
                [{**runtime_controls, "name": "go"}, other],
                [runtime_controls, other, {**other, "uid": "4"}],
            )
        ],
    }
    for words, answers in refused.items():
        assert [answer for answer in answers if answer.status != 422 or words not in answer.message] == []


def test_a_restricted_namespace_admits_the_pod_with_its_sleep(guarded: InstalledGuard, kubectl: str) -> None:
    AdminKubectl(guarded.cluster, kubectl).have_namespace("strict", restricted=True)
    rendered = render({**value_sets()["everything"], **VALUES})
    (pod,) = (
        one["spec"]["template"] for one in rendered.of("Deployment") if "guard" in one["metadata"]["name"]
    )
    made = guarded.client.create(PODS, {"metadata": {"name": "guard"}, "spec": pod["spec"]}, "strict")
    assert made.status == 201, made
    assert made.body["spec"]["containers"][0]["lifecycle"] == {"preStop": {"sleep": {"seconds": 5}}}


def test_upgrades_keep_the_secrets_and_an_uninstall_frees_the_pods(guarded: InstalledGuard) -> None:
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
        ("/review/0123456789abcdef", data["ca.crt"]),
        ("/check", data["ca.crt"]),
    }

    guarded.release.uninstall()
    guarded.until_guarded(False)
    assert not asked(guarded.evict(guarded.pod()))
    guarded.install()


def test_an_upgrade_works_on_aks(guarded: InstalledGuard) -> None:
    """AKS adds to the selectors of each configuration that does not opt out, and Helm 4 sees a conflict."""
    name = f"{GUARD}.{HOME}"
    configuration = guarded.client.get(WEBHOOKS, name).body
    if configuration["metadata"]["annotations"].get("admissions.enforcer/disabled") != "true":
        for webhook in configuration["webhooks"]:
            added = {"key": "control-plane", "operator": "NotIn", "values": ["true"]}
            webhook["namespaceSelector"]["matchExpressions"].append(added)
        path = f"{WEBHOOKS.path(None, name)}?fieldManager=admissionsenforcer"
        assert guarded.client.request("PUT", path, configuration).status == 200
    guarded.release.upgrade(VALUES)
    assert guarded.client.delete(SERVICES, GUARD, HOME).status == 200


def test_the_runbooks_show_what_waits_and_remove_the_webhook(
    untouched: Cluster, kubectl: str, environment: dict[str, str]
) -> None:
    def typed(title: str) -> str:
        blocks = blocks_of(page("docs/runbooks.md").section(title))
        script = "".join(block.text for block in blocks if block.role == ROLE)
        return subprocess.check_output(["/bin/bash", "-euc", script], env=environment, text=True)

    admin = AdminKubectl(untouched, kubectl)
    admin.have_namespace(SERVED, restricted=False)
    site = InstalledGuard(untouched, Release(untouched.kubeconfig, NAMESPACE), untouched.client())
    site.release.install({"guard": {}}, create_namespace=True)
    admin.kubectl("delete", "service", "kruntimes-scheduler-host-guard", f"--namespace={NAMESPACE}")
    site.until_guarded(True)

    with workload_in(site.client, SERVED) as work:
        uid = work.pod("old")
        work.run("long", timeout="9h")
        work.write("long", phase="Running", assignedPod="old", assignedPodUID=uid)
        marks = {"labels": {RETIRED: "true"}, "annotations": {RETIRED_AT: "2026-01-02T03:04:05Z"}}
        assert site.client.patch(PODS, "old", {"metadata": marks}, SERVED).status == 200
        rows = [line.split() for line in typed("GuardWaitsTooLong").splitlines() if line.startswith(SERVED)]
    assert rows == [[SERVED, "old", "2026-01-02T03:04:05Z"], [SERVED, "long", "Running", "old", "9h"]]

    assert "kruntimes-scheduler-host-guard   0/2" in typed("GuardDown")
    site.until_guarded(False)
    site.release.upgrade({}, reuse_values=True)
    assert site.client.list(WEBHOOKS).names == [f"kruntimes-scheduler-host-guard.{NAMESPACE}"]


def test_a_retired_pod_that_an_uninstall_left_is_deleted_as_the_manual_says(
    untouched: Cluster, kubectl: str, environment: dict[str, str]
) -> None:
    command = "kruntimes drain --pod POD -- kubectl delete pod POD"
    assert command in page("docs/operate/guard.md").section("Turn off the guard")
    assert command in notes(VALUES)
    client = untouched.client()
    AdminKubectl(untouched, kubectl).have_namespace("default", restricted=False)
    with workload_in(client, "default") as work:
        work.pod("old")
        annotations = {RETIRED_AT: "2026-01-02T03:04:05Z", "kruntimes.io/unschedulable": "true"}
        marks = {"labels": {RETIRED: "true"}, "annotations": annotations}
        assert client.patch(PODS, "old", {"metadata": marks}, "default").status == 200
        path = f"{environment['PATH']}:{Path(sys.executable).parent}"
        script = ["/bin/bash", "-euc", command.replace("POD", "old")]
        subprocess.run(script, env={**environment, "PATH": path}, check=True)
        assert client.get(PODS, "old", "default").status == 404
