"""A new installation gets the guard, and an upgrade neither adds nor drops it unasked."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from deployment.chart import CHART, IMAGE, RELEASE, SET_IMAGE, ChartError, helm, render
from programs import HELM, HELM_3, Program
from tests.deploy.admin_kubectl import AdminKubectl

pytestmark = pytest.mark.parametrize("program", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])

ASKS = "guard.enabled: this release has no guard.*Go scheduler.*quota.*probe"


class Installation:
    """A release in a namespace of its own, which gets an image and only the given values."""

    def __init__(self, site: AdminKubectl, namespace: str, program: Program) -> None:
        self._site, self._namespace, self._program = site, namespace, program

    def helm(self, *arguments: str | Path, values: str = "{}") -> None:
        where = (f"--kubeconfig={self._site.cluster.kubeconfig}", f"--namespace={self._namespace}")
        helm(*arguments, *where, values=values, program=self._program)

    def upgrade(self, *options: str, chart: Path = CHART, name: str = RELEASE, **values: object) -> None:
        given = json.dumps({"image": IMAGE, "namespaces": [self._namespace], **values})
        self.helm("upgrade", "--install", name, chart, "--values=-", *options, values=given)

    def kubectl(self, *arguments: str) -> str:
        selector = f"--selector=app.kubernetes.io/instance={RELEASE},app.kubernetes.io/name={RELEASE}-guard"
        return self._site.kubectl(*arguments, selector, f"--namespace={self._namespace}", "--output=name")

    @property
    def has_guard(self) -> bool:
        return bool(self.kubectl("get", "deployments"))


@pytest.fixture
def release(site: AdminKubectl, place: str, program: Program):
    release = Installation(site, place, program)
    yield release
    release.helm("uninstall", RELEASE)


def test_the_placeholder_is_refused(program: Program) -> None:
    with pytest.raises(ChartError, match=r"image\.repository: registry\.example\.com is a placeholder"):
        helm("template", CHART, program=program)


@pytest.mark.parametrize("asked", [{"dryRun": True}, {"clusterScoped": False, "namespaces": ["a"]}], ids=str)
def test_values_that_rule_out_the_guard_turn_it_off(program: Program, asked: dict[str, object]) -> None:
    assert not render({"guard": {}, **asked}, program=program).of("ValidatingWebhookConfiguration")


def test_without_the_charts_roles_the_guard_must_be_stated(program: Program) -> None:
    def has_guard(**values: object) -> bool:
        rendered = render({"guard": {}, "rbac": {"create": False}, **values}, program=program)
        return bool(rendered.of("ValidatingWebhookConfiguration"))

    with pytest.raises(
        ChartError, match=r"guard\.enabled: with rbac\.create: false.*#permissions-of-the-guard"
    ):
        has_guard()
    assert has_guard(guard={"enabled": True})
    assert not has_guard(guard={"enabled": False})
    assert not has_guard(dryRun=True)
    assert not has_guard(clusterScoped=False)


@pytest.mark.parametrize("option", ["--is-upgrade=false", "--is-upgrade=true", "--set=guard=null"])
def test_a_rendering_without_a_cluster_has_the_guard(program: Program, option: str) -> None:
    printed = helm("template", CHART, SET_IMAGE, option, program=program)
    assert "kind: ValidatingWebhookConfiguration" in printed


@pytest.mark.xdist_group("cluster")
def test_a_new_release_has_a_guard_that_upgrades_keep_and_restore(release: Installation) -> None:
    release.upgrade()
    assert release.has_guard
    release.kubectl("delete", "deployments")
    release.upgrade()
    assert release.has_guard
    release.upgrade(fullnameOverride="renamed")
    assert release.kubectl("get", "deployments") == "deployment.apps/renamed-guard\n"


@pytest.mark.xdist_group("cluster")
def test_the_end_of_a_dry_run_must_say_whether_to_add_the_guard(release: Installation) -> None:
    release.upgrade(dryRun=True)
    release.upgrade(dryRun=True)
    with pytest.raises(ChartError, match=ASKS):
        release.upgrade()
    release.upgrade(guard={"enabled": False})
    assert not release.has_guard
    release.upgrade(guard={"enabled": True})
    assert release.has_guard


@pytest.mark.xdist_group("cluster")
def test_an_upgrade_from_a_chart_whose_default_was_off_adds_no_guard_unasked(
    release: Installation, tmp_path: Path
) -> None:
    former = shutil.copytree(CHART, tmp_path / "former")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    defaults["guard"]["enabled"] = False
    (former / "values.yaml").write_text(yaml.safe_dump(defaults))
    release.upgrade(chart=former)

    # The guard of another release in the namespace does not count.
    release.upgrade(name="other")
    with pytest.raises(ChartError, match=ASKS):
        release.upgrade()
    release.helm("uninstall", "other")
    release.upgrade("--reuse-values")
    assert not release.has_guard
