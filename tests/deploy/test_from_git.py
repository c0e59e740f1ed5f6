"""What Argo CD and Flux make of the chart and the manifests, judged by the rendered objects."""

import re
import shutil
from functools import reduce

import pytest
import yaml

from deployment.chart import CHART, DEPLOY, HOST, NAMESPACE, RELEASE, mounted_files, render
from kruntimes_core.cli.main import main

RULE = DEPLOY.parent / "docs/examples/one-at-a-time/one_at_a_time.py"
APPLICATION, HELM_RELEASE, KUSTOMIZATION = (
    yaml.safe_load((DEPLOY / f"examples/{name}.yaml").read_text())
    for name in ("argo-cd-application", "flux-helm-release", "flux-kustomization")
)


def with_rule(values, path):
    return values | reduce(lambda inner, key: {key: inner}, reversed(path.split(".")), RULE.read_text())


def values_of_argo_cd():
    helm = APPLICATION["spec"]["source"]["helm"]
    assert (helm["releaseName"], APPLICATION["spec"]["destination"]["namespace"]) == (RELEASE, NAMESPACE)
    (file,) = helm["fileParameters"]
    assert file["path"].endswith(RULE.name)
    return with_rule(helm["valuesObject"], file["name"])


def values_of_flux():
    spec = HELM_RELEASE["spec"]
    assert (spec["releaseName"], spec["targetNamespace"]) == (RELEASE, NAMESPACE)
    (source,), (made,) = spec["valuesFrom"], KUSTOMIZATION["configMapGenerator"]
    assert (made["name"], made["namespace"]) == (source["name"], HELM_RELEASE["metadata"]["namespace"])
    assert (made["files"], source["literal"]) == ([f"rules/{source['valuesKey']}"], True)
    return with_rule(spec["values"], source["targetPath"])


def chart_at(folder, suffix=""):
    """A copy of the chart, which is rendered anew, with this suffix after its version."""
    shutil.copytree(CHART, folder)
    described = yaml.safe_load((CHART / "Chart.yaml").read_text())
    (folder / "Chart.yaml").write_text(yaml.safe_dump(described | {"version": described["version"] + suffix}))
    return folder


def differences(one, other, path=""):
    """Yield the paths at which two values differ, as jq writes them."""
    if isinstance(one, dict) and one.keys() == other.keys():
        for key in one:
            yield from differences(one[key], other[key], f"{path}.{key}")
    elif isinstance(one, list):
        for pair in zip(one, other, strict=True):
            yield from differences(*pair, f"{path}[]")
    elif one != other:
        yield path


def test_neither_tool_may_delete_the_namespace():
    assert yaml.safe_load((DEPLOY / "manifests/namespace.yaml").read_text())["metadata"]["annotations"] == {
        "argocd.argoproj.io/sync-options": "Delete=false,Prune=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    }


def test_a_commit_in_the_version_of_the_chart_replaces_no_pod(tmp_path):
    charts = (CHART, chart_at(tmp_path / "a", "+0a1b2c3d4e5f"), chart_at(tmp_path / "b", "+9f8e7d6c5b4a.2"))
    first, *later = (
        [one["spec"]["template"] for one in render(values_of_flux(), chart=chart).of("Deployment")]
        for chart in charts
    )
    assert len(first) == 2
    assert later == [first, first]


@pytest.mark.parametrize("example", [values_of_argo_cd, values_of_flux])
def test_an_example_installs_the_guard_and_needs_its_rule(example, tmp_path):
    rendered = render(example())
    assert rendered.of("ValidatingWebhookConfiguration")
    files = mounted_files(rendered.find("Deployment", HOST)["spec"]["template"], rendered.find)
    by_suffix = {name.rpartition(".")[2]: text for name, text in files.items()}
    assert by_suffix["py"] == RULE.read_text()
    (config := tmp_path / "config.yaml").write_text(by_suffix["yaml"])
    assert main(["config", "validate", str(config), "--plugin", str(RULE)]) == 0
    assert main(["config", "validate", str(config)]) == 2


def test_two_renderings_differ_just_in_what_the_application_ignores(tmp_path):
    spec = APPLICATION["spec"]
    assert "RespectIgnoreDifferences=true" in spec["syncPolicy"]["syncOptions"]
    first, second = (render(values_of_argo_cd(), chart=one) for one in (CHART, chart_at(tmp_path / "again")))
    for one, other in zip(first.objects, second.objects, strict=True):
        kind, name = (one["apiVersion"].rpartition("/")[0], one["kind"]), one["metadata"]["name"]
        ignored = {
            path.replace("/", ".")
            for rule in spec["ignoreDifferences"]
            if (rule.get("group", ""), rule["kind"]) == kind and rule.get("name", name) == name
            for path in (*rule.get("jsonPointers", ()), *rule.get("jqPathExpressions", ()))
        }
        assert {re.sub(r"^\.data\..*", ".data", path) for path in differences(one, other)} == ignored
