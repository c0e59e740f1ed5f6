"""The manual's repair of a release, and its advice about conflicts, are carried out with the real Helm."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from changes.rule_site import BROKEN, CONFLICT, CONTROLLERS, FORCE, plugin_files, rule_site

from deployment.chart import HOST, NAMESPACE, SET_IMAGE, mounted_files
from deployment.pods import installed_in
from kruntimes_core.cluster.informers.pause import RESTORE_THE_ROLE
from programs import HELM, HELM_3, Program
from realcluster.controllers import controller_manager
from realcluster.servers import Cluster
from realcluster.workload import placed
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.reader import RULE, SHIPPING, UPGRADE
from tests.docs.pages import ROOT, blocks_of

pytestmark = [pytest.mark.xdist_group("documented"), pytest.mark.timeout(600)]

(REPAIR,) = (block.text.strip() for block in blocks_of(UPGRADE.section("Repair a release")))
GUARD = f"{HOST}-guard"


def remove_verb(site: AdminKubectl, role: str, resource: str, verb: str, namespace: str = NAMESPACE) -> None:
    """Edit a role of the release's namespace or of the cluster, as somebody might by mistake."""
    where = (role, f"--namespace={namespace}")
    rules = json.loads(site.kubectl("get", *where, "--output=json"))["rules"]
    (rule,) = (one for one in rules if resource in one["resources"] and verb in one["verbs"])
    rule["verbs"].remove(verb)
    site.kubectl("patch", *where, "--patch", json.dumps({"rules": [one for one in rules if one["verbs"]]}))


def test_the_manual_and_the_message_of_a_paused_namespace_name_the_option() -> None:
    section = UPGRADE.section("If Helm reports a conflict")
    assert (CONFLICT in section, FORCE in section, FORCE in RESTORE_THE_ROLE) == (True, True, True)


@pytest.fixture
def admin(untouched: Cluster, kubectl: str, tmp_path: Path) -> Iterator[AdminKubectl]:
    """A cluster whose Deployments get ReplicaSets, which `kubectl rollout undo` needs, but no Pods."""
    controllers = controller_manager(untouched, tmp_path, "deployment")
    yield AdminKubectl(untouched, kubectl)
    controllers.stop()


@pytest.mark.parametrize(
    ("installer", "helm"), [(HELM_3, HELM_3), (HELM, HELM), (HELM_3, HELM)], ids=["3", "4", "3 then 4"]
)
def test_upgrades_undo_changes_by_kubectl(
    installer: Program, helm: Program, admin: AdminKubectl, environment: dict[str, str]
) -> None:
    def attempt(options: str, program: Program = helm) -> str:
        """Run the repair with further options, and return its error."""
        command = [program.need(), *shlex.split(f"{REPAIR} {options}")[1:]]
        done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        return done.stderr if done.returncode else ""

    def upgrade_as_advised(options: str = "") -> None:
        error = attempt(options)
        if installer is HELM:
            assert CONFLICT in error
            error = attempt(f"{options} {FORCE}")
        assert error == ""

    def kubectl(line: str) -> str:
        return admin.kubectl(*line.split(), f"--namespace={NAMESPACE}")

    def state() -> list[object]:
        kinds = "roles,rolebindings,deployments,configmaps,validatingwebhookconfigurations"
        found = json.loads(kubectl(f"get {kinds} --output=json"))["items"]
        return [{**one, "metadata": one["metadata"]["name"], "status": None} for one in found]

    def until_the_controller_has_seen_the_deployment() -> None:
        generation = kubectl(f"get deployment/{HOST} --output=jsonpath={{.metadata.generation}}")
        kubectl(f"wait deployment/{HOST} --for=jsonpath={{.status.observedGeneration}}={generation}")

    values = f"{SET_IMAGE} --set namespaces={{{NAMESPACE}}} --set-file plugins.files.rule={RULE}"
    assert attempt(f"--install --create-namespace {values}", installer) == ""
    installed = state()
    remove_verb(admin, f"role/{GUARD}", "pods", "patch")
    kubectl(f"delete rolebinding/{GUARD}")
    admin.kubectl("delete", "validatingwebhookconfiguration", f"{GUARD}.{NAMESPACE}")
    kubectl(f"scale deployment/{HOST} --replicas=1")
    kubectl(f"delete configmap/{HOST}")
    upgrade_as_advised()
    assert state() == installed

    until_the_controller_has_seen_the_deployment()
    assert attempt("--set image.tag=bad") == ""
    until_the_controller_has_seen_the_deployment()
    kubectl(f"rollout undo deployment/{HOST}")
    upgrade_as_advised("--set image.tag=good")
    assert kubectl(f"get deployment/{HOST} --output=jsonpath={{..image}}").endswith(":good")

    # This is why the manual's commands do not always have the option.
    if installer is HELM_3:
        assert ("unknown flag" if helm is HELM_3 else "forceConflicts enabled") in attempt(FORCE)


@pytest.mark.parametrize("helm", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def test_a_rollback_after_kubectl_scale_restores_the_good_rule(
    helm: Program, untouched: Cluster, kubectl: str, environment: dict[str, str], tmp_path: Path
) -> None:
    """Helm 4 needs two attempts, and the failed one adds a revision."""

    def run(command: str) -> subprocess.CompletedProcess[str]:
        words = [helm.need(), *shlex.split(command)[1:]]
        return subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)

    def ship(rule: Path) -> None:
        value = shlex.quote(f"plugins.files.rule={rule}")
        done = run(f"{REPAIR} --install --create-namespace {SET_IMAGE} --set-file {value}")
        assert done.returncode == 0, done.stderr

    def deployed_rule() -> str:
        deployment = admin.kubectl("get", f"deployment/{HOST}", f"--namespace={NAMESPACE}", "--output=json")
        template = json.loads(deployment)["spec"]["template"]
        find = installed_in(untouched.client(), NAMESPACE)
        return plugin_files(mounted_files(template, find))["rule"]

    admin = AdminKubectl(untouched, kubectl)
    advice = SHIPPING.section("Go back to an earlier rule")
    (history,) = blocks_of(advice)
    (rollback,) = re.findall(r"`(helm rollback [^`]+)`", advice)
    bad_rule = tmp_path / "bad_rule.py"
    bad_rule.write_text(BROKEN)

    ship(RULE)
    ship(bad_rule)
    assert deployed_rule() == BROKEN
    admin.kubectl("scale", f"deployment/{HOST}", "--replicas=1", f"--namespace={NAMESPACE}")

    good, _ = json.loads(run(f"{history.text} --output=json").stdout)
    rollback = rollback.replace("REVISION", str(good["revision"]))
    done = run(rollback)
    if helm is HELM:
        assert CONFLICT in done.stderr
        done = run(f"{rollback} {FORCE}")
    assert done.returncode == 0, done.stderr
    assert deployed_rule() == (ROOT / RULE).read_text()


def test_after_refused_writes_the_repair_makes_the_same_replicas_ready(
    untouched: Cluster, kubectl: str, tmp_path: Path
) -> None:
    """One Helm is enough, because `test_upgrades_undo_changes_by_kubectl` shows that each restores a role."""

    def refused() -> bool:
        """Create Runs until one is refused, because the API server takes a moment to notice the edit."""
        if not waiting or placed(work.get(waiting[-1]).get("status", {})):
            work.end(waiting[-1:])
            waiting.append(work.run(f"waits-{len(waiting)}")["metadata"]["name"])
        return len(site.kubelet.ready) < 2

    waiting: list[str] = []
    admin = AdminKubectl(untouched, kubectl)
    with ExitStack() as running:
        running.callback(controller_manager(untouched, tmp_path, CONTROLLERS).stop)
        site = running.enter_context(rule_site(untouched, tmp_path))
        site.install(HELM, replicas=2, alone=True)
        work, pods, replicas = site.work, site.rolled_out(), site.kubelet.running.values()
        site.until(lambda: any(one.said("deciding") for one in replicas), "leader")
        (leader,) = (one for one in replicas if one.said("deciding"))

        remove_verb(admin, f"clusterrole/{HOST}", "runs/status", "patch")
        site.until(refused, "refused bind")
        # Without this permission the leader steps down, so the repair also meets a former leader.
        remove_verb(admin, f"role/{HOST}-leader-election", "leases", "update", site.namespace)
        site.until(lambda: leader.metric("leading") == 0, "end of the term")

        site.run(f"{REPAIR} --wait {FORCE}")
        assert site.rolled_out() == pods
        site.until(lambda: placed(work.get(waiting[-1]).get("status", {})), "placement")
