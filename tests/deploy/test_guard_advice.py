"""What the manual and the chart's notes advise about the guard is carried out, with a running guard."""

import asyncio
import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from changes.guard import running_guard

from deployment.chart import NAMESPACE, Object, notes
from embedded.bodies import pod_body
from realcluster.client import PODS, WEBHOOKS
from realcluster.controllers import controller_manager
from realcluster.servers import Cluster
from tests.deploy.admin_kubectl import AdminKubectl
from tests.docs.pages import blocks_of, page

pytestmark = pytest.mark.xdist_group("guard-advice")

RUNBOOKS = page("docs/runbooks.md")
TEAM = "team-a"
WORKS = 'pods "runtime-probe" not found'
REACHED = "the kruntimes guard can be reached"


def check_in(section: str) -> str:
    """Return the commands that check whether the API server reaches the guard."""
    (check,) = (block.text for block in blocks_of(section) if "runtime-probe" in block.text)
    return check


CHECK = check_in(RUNBOOKS.section("GuardDown"))


@pytest.mark.parametrize(("namespaces", "covered"), [([TEAM, "team-b"], TEAM), ([], NAMESPACE)])
def test_the_notes_and_the_runbook_have_the_same_check(namespaces: list[str], covered: str) -> None:
    printed = notes({"guard": {"enabled": True}, "namespaces": namespaces})
    assert " ".join(CHECK.replace(TEAM, covered).split()) in " ".join(printed.split())
    for text in (printed, RUNBOOKS.section("GuardDown")):
        assert WORKS in text
        assert REACHED in text


class Operator:
    """Types commands in a thread, because the event loop has to serve as the guard's Service."""

    def __init__(self, admin: AdminKubectl, environment: dict[str, str]) -> None:
        self.admin, self._environment = admin, environment
        admin.have_namespace(TEAM, restricted=False)

    def _type(self, commands: str) -> str:
        script = ["/bin/bash", "-uc", f"exec 2>&1\n{commands}\necho exit code $?"]
        return subprocess.check_output(script, env=self._environment, text=True)

    async def types(self, commands: str) -> str:
        return await asyncio.to_thread(self._type, commands)

    async def types_until(self, commands: str, words: str) -> None:
        """Repeat the commands, because the API server takes a moment to notice a policy or a webhook."""
        wait_until = self.admin.cluster.server.wait_until
        await asyncio.to_thread(wait_until, lambda: words in self._type(commands), 90, words)


def policy_against_the_image(conditions: list[Object]) -> list[Object]:
    common = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "no-old-image"}}
    operations = ["CREATE", "UPDATE"]
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": operations}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": conditions,
        "validations": [{"expression": "object.spec.containers.all(one, one.image != 'old')"}],
    }
    binding = {"policyName": "no-old-image", "validationActions": ["Deny"]}
    return [
        {**common, "kind": "ValidatingAdmissionPolicy", "spec": policy},
        {**common, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    ]


def create_runtime(admin: AdminKubectl, *pods: str) -> None:
    spec = {"containers": [{"name": "runtime", "image": "old"}]}
    runtime = {"apiVersion": "kruntimes.io/v1alpha1", "kind": "Runtime", "spec": {"template": {"spec": spec}}}
    admin.apply([{**runtime, "metadata": {"name": "py", "namespace": TEAM}}])
    for name in pods:
        pod = pod_body(
            name, spec={**spec, "nodeName": "node"}, labels={"runtime": "py", "app": "kruntimes-py"}
        )
        assert admin.cluster.client().create(PODS, pod, TEAM).status == 201


async def cure_a_policy_that_refuses_the_guard(operator: Operator) -> None:
    admin = operator.admin
    create_runtime(admin, "forced", "exempted")
    kubectl = f"kubectl --namespace {TEAM}"
    somebody_writes = f"{kubectl} label pod exempted a=b --dry-run=server"
    delete = f"{kubectl} delete pod exempted --wait=false"
    admin.apply(policy_against_the_image([]))
    await operator.types_until(somebody_writes, "no-old-image")
    assert "no-old-image" in await operator.types(delete)

    runbook = RUNBOOKS.section("GuardWritesRefused")
    first_commands, exemption = blocks_of(runbook)
    assert "exit code 0" in await operator.types(f"set -e\n{first_commands.text}")
    assert "`kubectl delete pod POD --force`" in runbook
    assert "exit code 0" in await operator.types(f"{kubectl} delete pod forced --force")

    admin.apply(policy_against_the_image(yaml.safe_load(exemption.text)))
    await operator.types_until(f"{delete}; {kubectl} get pod exempted", "Terminating")
    assert "no-old-image" in await operator.types(somebody_writes)


def test_the_check_finds_an_unreachable_guard_and_the_runbook_cures_a_policy(
    untouched: Cluster, kubectl: str, environment: dict[str, str], tmp_path: Path
) -> None:
    operator = Operator(AdminKubectl(untouched, kubectl), environment)

    async def story() -> None:
        without_webhook = await operator.types(CHECK)
        assert "validatingwebhookconfigurations" in without_webhook
        assert WORKS not in without_webhook
        async with running_guard(untouched, tmp_path) as guard:
            working = await operator.types(CHECK)
            assert WORKS in working
            assert REACHED in working
            await cure_a_policy_that_refuses_the_guard(operator)
            async with guard.killed(0, 1):
                unreachable = await operator.types(CHECK)
        assert "failed calling webhook" in unreachable
        assert WORKS not in unreachable

    asyncio.run(story())


def test_the_guard_fails_closed_and_the_check_fails_if_either_webhook_is_broken(
    untouched: Cluster, kubectl: str, environment: dict[str, str], tmp_path: Path
) -> None:
    operator = Operator(AdminKubectl(untouched, kubectl), environment)
    create_runtime(operator.admin, "py-0")
    client, name = untouched.client(), f"kruntimes-scheduler-host-guard.{NAMESPACE}"
    delete = f"kubectl --namespace {TEAM} delete pod py-0 --wait=false"

    async def call(*urls: str, probe_shows: set[str]) -> None:
        configuration = client.get(WEBHOOKS, name).body
        for webhook, url in zip(configuration["webhooks"], urls, strict=True):
            webhook["clientConfig"]["url"] = url
        assert client.request("PUT", WEBHOOKS.path(None, name), configuration).status == 200
        async with asyncio.timeout(60):
            while True:
                printed = await operator.types(CHECK)
                if {words for words in (WORKS, REACHED) if words in printed} == probe_shows:
                    return

    async def story() -> None:
        async with running_guard(untouched, tmp_path):
            secret, check = (
                one["clientConfig"]["url"] for one in client.get(WEBHOOKS, name).body["webhooks"]
            )
            hidden = secret.rpartition("/")[2]

            await call(f"{secret}0", check, probe_shows={WORKS})
            refusal = await operator.types(delete)
            assert "has not retired this Pod" in refusal
            assert hidden not in refusal

            # A guard of 0.15 does not know the open path either.
            await call(secret, f"{check}0", probe_shows={REACHED})
            refusal = await operator.types(delete)
            assert "failed calling webhook" in refusal
            assert hidden not in refusal

            # In an upgrade from 0.15, Argo CD keeps the secret path in both webhooks.
            await call(secret, secret, probe_shows={WORKS, REACHED})
            create_runtime(operator.admin, "py-1")
            assert "exit code 0" in await operator.types(delete.replace("py-0", "py-1"))

    asyncio.run(story())


def as_controller_manager(cluster: Cluster, folder: Path) -> Cluster:
    """Return the cluster with a kubeconfig of the one user that all controllers share without the flag."""
    config = json.loads(cluster.kubeconfig.read_text())
    config["users"][0]["user"] |= {"as": "system:kube-controller-manager", "as-groups": ["system:masters"]}
    (path := folder / "controllers.kubeconfig").write_text(json.dumps(config))
    return replace(cluster, kubeconfig=path)


def test_the_runbook_frees_a_namespace_that_the_guard_keeps_terminating(
    untouched: Cluster, kubectl: str, environment: dict[str, str], tmp_path: Path
) -> None:
    operator = Operator(AdminKubectl(untouched, kubectl), environment)
    (way_out,) = (one.text for one in blocks_of(RUNBOOKS.section("WatchStopped")) if "--force" in one.text)
    kubectl_there = f"kubectl --namespace {TEAM}"
    create_runtime(operator.admin, "py-0")

    async def story() -> None:
        async with running_guard(untouched, tmp_path, TEAM):
            assert "exit code 1" in await operator.types(way_out)
            # The controller does this too, but a slow one would leave the guard time to delete the Pod.
            await operator.types(f"{kubectl_there} delete rolebindings --all")
            await operator.types(f"kubectl delete namespace {TEAM} --wait=false")
            await operator.types_until(f"cat {controllers.log}", "denied the request: the kruntimes guard")
            assert "Pending" in await operator.types(f"{kubectl_there} get pod py-0")
            assert 'pod "py-0" force deleted' in await operator.types(way_out)
            await operator.types_until(f"kubectl get namespace {TEAM}", "(NotFound)")

    shared = as_controller_manager(untouched, tmp_path)
    controllers = controller_manager(shared, tmp_path, "namespace", "--use-service-account-credentials=false")
    try:
        asyncio.run(story())
    finally:
        controllers.stop()
