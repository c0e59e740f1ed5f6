"""The chart under any name that Helm and Kubernetes allow, and as a dependency of another chart."""

import re
import shutil
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from deployment.chart import CHART, Rendered, completed, render, value_sets

EVERYTHING = {**value_sets()["everything"], "nameOverride": "", "fullnameOverride": "", "extraObjects": []}
SERVICE_NAME = r"[a-z]([-a-z0-9]{0,61}[a-z0-9])?"
LABEL_VALUE = r"[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?"
LONGEST = "a" * 39 + "." + "b" * 13


def check(rendered: Rendered) -> None:
    assert re.fullmatch(SERVICE_NAME, rendered.one("Service")["metadata"]["name"])
    for one in rendered.objects:
        metadata = one["metadata"]
        # Only the names of roles and their bindings may have a colon.
        namespace = "([-a-z0-9]+:)?" if "Role" in one["kind"] else ""
        # That of an admission policy is a DNS subdomain, which ends in the release's namespace.
        suffix = r"\.[-a-z0-9]+" if "AdmissionPolicy" in one["kind"] else ""
        assert re.fullmatch(namespace + SERVICE_NAME + suffix, metadata["name"])
        assert isinstance(metadata.get("namespace", ""), str)
        assert all(re.fullmatch(LABEL_VALUE, value) for value in metadata["labels"].values()), metadata
        if one["kind"] in ("Deployment", "Pod", "RoleBinding", "Service"):
            kubernetes_validate.validate(one, "1.37", strict=True)


@pytest.mark.parametrize("release", ["123", "true", "1.5", "team.prod", LONGEST])
def test_any_name_of_a_release_gives_valid_objects(release: str) -> None:
    check(render(EVERYTHING, release=release))


@pytest.mark.parametrize("name", ["no", "null"])
def test_a_name_that_yaml_knows_as_something_else_stays_text(name: str) -> None:
    named = dict.fromkeys(("nameOverride", "fullnameOverride", "priorityClassName"), name)
    rbac = {**EVERYTHING["rbac"], "pluginWatches": [{"apiGroup": name, "resource": name, "namespace": name}]}
    rendered = render({**EVERYTHING, **named, "rbac": rbac, "namespaces": [name, "2026"]}, namespace="007")
    check(rendered)
    assert rendered.pod["spec"]["priorityClassName"] == name
    assert {one["metadata"]["namespace"] for one in rendered.of("Role")} == {"007", name, "2026"}


def test_releases_of_one_name_in_two_namespaces_share_no_object() -> None:
    def objects(namespace: str) -> set[tuple[str, str | None, str]]:
        watches = [{"resource": "nodes"}, {"resource": "configmaps", "namespace": "shared"}]
        rendered = render(
            {"namespaces": [namespace], "rbac": {"pluginWatches": watches}}, namespace=namespace
        )
        return {
            (one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"])
            for one in rendered.objects
        }

    assert objects("team-a") & objects("team-b") == set()


@pytest.mark.parametrize("alias", ["kruntimes-scheduler", "Warm_Pods", "s" * 70])
def test_the_chart_can_be_a_dependency_that_a_condition_turns_on_and_off(alias: str, tmp_path: Path) -> None:
    dependency = {
        "name": "kruntimes-scheduler",
        "version": "*",
        "alias": alias,
        "condition": f"{alias}.enabled",
    }
    parent = {"apiVersion": "v2", "name": "kruntimes", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(parent))
    shutil.copytree(CHART, tmp_path / "charts" / "kruntimes-scheduler")
    # What `helm create kruntimes` calls its templates.
    helpers = (
        f'{{{{ define "kruntimes.{one}" }}}}parent{{{{ end }}}}' for one in ("name", "fullname", "labels")
    )
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / "_helpers.tpl").write_text("".join(helpers))
    rendered = render({alias: completed({**EVERYTHING, "enabled": True})}, release="platform", chart=tmp_path)
    check(rendered)
    assert rendered.one("Deployment")["metadata"]["name"].startswith("platform-")
    assert render({alias: {"enabled": False}}, chart=tmp_path).objects == []
