"""What Argo CD and Flux make of the chart and the manifests, judged by the rendered objects."""

import re
import shutil
from functools import reduce

import pytest
import yaml

from deployment.chart import (
    CHART,
    DEPLOY,
    HOST,
    NAMESPACE,
    PLACEHOLDER,
    REGISTRY,
    RELEASE,
    mounted_files,
    render,
)
from kruntimes_core.cli.main import main

RULE = DEPLOY.parent / "docs/examples/one-at-a-time/one_at_a_time.py"


def example(name, *, with_rule):
    """Read an example. With a rule, uncomment its lines and put in the names, as the example says."""
    text = (DEPLOY / f"examples/{name}.yaml").read_text().replace(PLACEHOLDER, REGISTRY)
    if with_rule:
        text = re.sub(r"^( *)## ", r"\1", text, flags=re.MULTILINE)
        text = text.replace("my_rule", RULE.stem).replace("MyRule", "OneAtATime")
    return yaml.safe_load(text)


def rule_at(path):
    return reduce(lambda inner, key: {key: inner}, reversed(path.split(".")), RULE.read_text())


def values_of_argo_cd(*, with_rule):
    spec = example("argo-cd-application", with_rule=with_rule)["spec"]
    helm = spec["source"]["helm"]
    assert (helm["releaseName"], spec["destination"]["namespace"]) == (RELEASE, NAMESPACE)
    values = helm["valuesObject"]
    for file in helm.get("fileParameters", ()):
        assert file["path"].endswith(RULE.name)
        values |= rule_at(file["name"])
    return values


def values_of_flux(*, with_rule):
    release = example("flux-helm-release", with_rule=with_rule)
    config_maps = example("flux-kustomization", with_rule=with_rule).get("configMapGenerator", ())
    spec = release["spec"]
    assert (spec["releaseName"], spec["targetNamespace"]) == (RELEASE, NAMESPACE)
    # A stated value would let the installation add the guard beside the Go scheduler.
    assert "guard" not in spec["values"]
    values = spec["values"] | {"guard": {}}
    for source, made in zip(spec.get("valuesFrom", ()), config_maps, strict=True):
        assert (made["name"], made["namespace"]) == (source["name"], release["metadata"]["namespace"])
        assert (made["files"], source["literal"]) == ([f"rules/{source['valuesKey']}"], True)
        values |= rule_at(source["targetPath"])
    return values


def files_of_the_scheduler(rendered):
    """Return the files that the scheduler's Pods get, by their suffixes."""
    files = mounted_files(rendered.find("Deployment", HOST)["spec"]["template"], rendered.find)
    return {name.rpartition(".")[2]: text for name, text in files.items()}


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


def test_neither_tool_may_delete_the_namespace_or_waits_for_its_deletion():
    assert yaml.safe_load((DEPLOY / "manifests/namespace.yaml").read_text())["metadata"]["annotations"] == {
        "argocd.argoproj.io/sync-options": "Delete=false,Prune=false",
        "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    }


def test_a_commit_in_the_version_of_the_chart_replaces_no_pod(tmp_path):
    charts = (CHART, chart_at(tmp_path / "a", "+0a1b2c3d4e5f"), chart_at(tmp_path / "b", "+9f8e7d6c5b4a.2"))
    first, *later = (
        [
            one["spec"]["template"]
            for one in render(values_of_flux(with_rule=True), chart=chart).of("Deployment")
        ]
        for chart in charts
    )
    assert len(first) == 2
    assert later == [first, first]


def test_flux_makes_no_new_chart_for_a_commit():
    """That chart would arrive before a reverted rule, so Flux would deploy the bad rule once more."""
    chart = example("flux-helm-release", with_rule=True)["spec"]["chart"]["spec"]
    assert "reconcileStrategy" not in chart


@pytest.mark.parametrize("values_of", [values_of_argo_cd, values_of_flux])
def test_an_example_as_it_is_installs_the_guard_and_no_rule(values_of):
    rendered = render(values_of(with_rule=False))
    assert rendered.of("ValidatingWebhookConfiguration")
    assert files_of_the_scheduler(rendered) == files_of_the_scheduler(render())


@pytest.mark.parametrize("values_of", [values_of_argo_cd, values_of_flux])
def test_an_uncommented_example_ships_a_rule_and_needs_it(values_of, tmp_path):
    files = files_of_the_scheduler(render(values_of(with_rule=True)))
    assert files["py"] == RULE.read_text()
    config = tmp_path / "config.yaml"
    config.write_text(files["yaml"])
    assert main(["config", "validate", str(config), "--plugin", str(RULE)]) == 0
    assert main(["config", "validate", str(config)]) == 2


def test_two_renderings_differ_just_in_what_the_application_ignores(tmp_path):
    spec = example("argo-cd-application", with_rule=True)["spec"]
    values = values_of_argo_cd(with_rule=True)
    assert "RespectIgnoreDifferences=true" in spec["syncPolicy"]["syncOptions"]
    first, second = (render(values, chart=one) for one in (CHART, chart_at(tmp_path / "again")))
    for one, other in zip(first.objects, second.objects, strict=True):
        kind, name = (one["apiVersion"].rpartition("/")[0], one["kind"]), one["metadata"]["name"]
        ignored = {
            path.replace("/", ".")
            for rule in spec["ignoreDifferences"]
            if (rule.get("group", ""), rule["kind"]) == kind and rule.get("name", name) == name
            for path in (*rule.get("jsonPointers", ()), *rule.get("jqPathExpressions", ()))
        }
        assert {re.sub(r"^\.data\..*", ".data", path) for path in differences(one, other)} == ignored
