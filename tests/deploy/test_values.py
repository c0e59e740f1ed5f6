"""The values are documented, and a wrong one is reported with its path before anything is installed."""

import re
from contextlib import nullcontext
from typing import Any

import pytest
import yaml

from deploy_files.readme import README, readme
from deploy_files.schema import complete_schema, documented_values, paths_of, written_schema
from deployment.chart import CHART, ChartError, Object, lint, render
from kruntimes_core.cluster.leader_election.elector import LeaseDurations
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.times import parse_duration
from tests.deploy.schema_meaning import meaning
from tests.docs.pages import Page, first_column

DIGEST = "sha256:" + "0" * 64


def test_every_value_is_explained_and_checked() -> None:
    explained = [value.path for value in documented_values()]
    assert explained == list(paths_of(written_schema()))


def test_the_readme_says_what_the_values_say() -> None:
    assert README.read_text() == readme(), "run `tox -e deploy-files`"
    assert first_column(Page(README).section("Values")) == [value.path for value in documented_values()]


def test_the_schema_knows_the_configuration_of_this_scheduler() -> None:
    """By what it means: another version of pydantic may say the same in other words."""
    assert meaning(written_schema()) == meaning(complete_schema()), "run `tox -e deploy-files`"


def test_the_schema_refuses_unknown_keys_wherever_it_lists_properties() -> None:
    def check(schema: dict[str, Any]) -> None:
        if "properties" in schema:
            assert schema["additionalProperties"] is False
            for below in schema["properties"].values():
                check(below)

    check(written_schema())


def test_helm_lint_passes(values: dict[str, Any]) -> None:
    assert lint(values) == []


@pytest.mark.parametrize(
    ("wrong", "where"),
    [
        ({"replica": 3}, r"at '': additional properties 'replica' not allowed"),
        ({"replicas": "two"}, r"at '/replicas': got string, want integer"),
        ({"replicas": -1}, r"at '/replicas': minimum"),
        ({"image": {"digest": "sha256:abc"}}, r"at '/image/digest'"),
        ({"image": {"tag": "v1@sha256:abc"}}, r"at '/image/tag'"),
        ({"image": {"tag": f"@{DIGEST}"}}, r"at '/image/tag'"),
        ({"image": {"repository": f"registry.example.com/x@{DIGEST}"}}, r"at '/image/repository'"),
        ({"namespaces": ["Team"]}, r"at '/namespaces/0'"),
        ({"rbac": {"pluginWatches": [{"resource": "*"}]}}, r"at '/rbac/pluginWatches/0/resource'"),
        ({"leaderElection": {"leaseDuration": 15}}, r"at '/leaderElection/leaseDuration'"),
        ({"leaderElection": {"retryPeriod": "0m0.0s"}}, r"at '/leaderElection/retryPeriod'"),
        ({"leaderElection": {"renewDeadline": "10"}}, r"at '/leaderElection/renewDeadline'"),
        ({"leaderElection": {"renewDeadline": None}}, r"at '/leaderElection'.*'renewDeadline'"),
        ({"config": {"plugins": {"enabld": []}}}, r"at '/config/plugins'.*'enabld'"),
        ({"config": {"heartbeatStalenessSeconds": 0}}, r"at '/config/heartbeatStalenessSeconds'"),
        ({"config": {"profiles": [{"name": "a"}]}}, r"at '/config/profiles/0'.*'runtimes'"),
        ({"networkPolicy": {"apiServerPorts": [0]}}, r"at '/networkPolicy/apiServerPorts/0'"),
        ({"metrics": {"port": 70000}}, r"at '/metrics/port'"),
        ({"extraObjects": [7]}, r"at '/extraObjects/0'"),
        ({"extraVolumeMounts": [{"name": "a"}]}, r"at '/extraVolumeMounts/0'.*'mountPath'"),
        ({"revisionHistoryLimit": -1}, r"at '/revisionHistoryLimit'"),
        ({"livenessProbe": {"httpGet": {}}}, r"at '/livenessProbe'.*'httpGet'"),
        ({"readinessProbe": {"periodSeconds": 0}}, r"at '/readinessProbe/periodSeconds'"),
        ({"podSecurityContext": []}, r"at '/podSecurityContext'"),
        ({"serviceMonitor": {"scrapeTimeout": "10"}}, r"at '/serviceMonitor/scrapeTimeout'"),
        (
            {"serviceMonitor": {"relabelings": [{"action": "move"}]}},
            r"at '/serviceMonitor/relabelings/0/action'",
        ),
        ({"prometheusRule": {"disabled": ["KruntimesSchedulerRestart"]}}, r"at '/prometheusRule/disabled/0'"),
        ({"prometheusRule": {"matchers": "job"}}, r"at '/prometheusRule/matchers'"),
        ({"prometheusRule": {"runbookUrl": "docs"}}, r"at '/prometheusRule/runbookUrl'"),
        ({"prometheusRule": {"oldestWaitingSeconds": {"later": 1}}}, r"at '/prometheusRule/oldestW.*'later'"),
        ({"prometheusRule": {"oldestWaitingSeconds": {"now": None}}}, r"at '/prometheusRule/oldestW.*'now'"),
        ({"prometheusRule": {"oldestWaitingSeconds": None}}, r"at '/prometheusRule'.*'oldestWaitingSeconds'"),
        ({"guard": {"pathSecret": "short"}}, r"at '/guard/pathSecret'"),
        ({"guard": {"pathSecret": "CapitalsAreNotAllowed"}}, r"at '/guard/pathSecret'"),
        ({"guard": {"timeLimit": "2 days"}}, r"at '/guard/timeLimit'"),
        ({"guard": {"caBundle": "LS0tLS1CRUdJTg=="}}, r"at '/guard/caBundle'"),
        ({"rbac": {"aggregateClusterRoles": "yes"}}, r"at '/rbac/aggregateClusterRoles'"),
    ],
    ids=str,
)
def test_a_wrong_value_is_reported_with_its_path(wrong: dict[str, Any], where: str) -> None:
    with pytest.raises(ChartError, match=where):
        render(wrong)


@pytest.mark.parametrize(
    ("wrong", "problem"),
    [
        ({"leaderElection": {"enabled": False}}, "replicas: more than one needs leaderElection.enabled"),
        (
            {"plugins": {"requirements": "a==1", "volume": {"emptyDir": {}}}},
            "plugins.volume: not together with plugins.requirements",
        ),
        (
            {"image": {"tag": f"v1@{DIGEST}", "digest": DIGEST}},
            "image.digest: image.tag already has a digest: remove one of the two",
        ),
        ({"enabled": False}, "enabled: false works only as the condition of a dependency"),
        ({"podLabels": {"runtime": "py"}}, "podLabels: the label runtime marks a Runtime Pod"),
        ({"commonLabels": {"runtime": "py"}}, "commonLabels: the label runtime marks a Runtime Pod"),
        ({"helmTest": {"podLabels": {"runtime": ""}}}, "helmTest.podLabels: the label runtime marks a"),
        (
            {"helmTest": {"podAnnotations": {"helm.sh/hook": "pre-install"}}},
            "helmTest.podAnnotations: the chart sets helm.sh/hook itself",
        ),
        ({"env": [{"name": "POD_NAMESPACE", "value": "x"}]}, "env: the chart sets POD_NAMESPACE itself"),
        ({"podAnnotations": {"checksum/files": "x"}}, "podAnnotations: the chart sets checksum/files itself"),
        (
            {"extraVolumes": [{"name": "plugins", "emptyDir": {}}]},
            "extraVolumes: the chart uses the name plugins for a volume of its own",
        ),
        (
            {"extraVolumes": [{"name": "kruntimes-plugin-files", "emptyDir": {}}]},
            "extraVolumes: the chart uses the name kruntimes-plugin-files",
        ),
        ({"rbac": {"pluginWatches": [{"resource": "secrets"}]}}, "plugins cannot watch Secrets"),
        (
            {"rbac": {"pluginWatches": [{"apiGroup": "", "resource": "secrets", "namespace": "a"}]}},
            "plugins cannot watch Secrets",
        ),
        ({"guard": {"enabled": True}, "dryRun": True}, "guard.enabled: not together with dryRun"),
        ({"guard": {"enabled": True, "port": 8081}}, "guard.port: 8081 is also metrics.port or health.port"),
        ({"guard": {"enabled": True, "tlsSecret": "mine"}}, "guard.tlsSecret and guard.caBundle: set both"),
        (
            {"guard": {"enabled": True, "tlsSecret": "mine", "certManager": True}},
            "guard.tlsSecret: not together with guard.certManager",
        ),
        ({"debug": {"port": 8080}}, "debug.port: 8080 is also metrics.port"),
        ({"plugins": {"wheelhouse": {"emptyDir": {}}}}, "plugins.wheelhouse: plugins.requirements must say"),
        (
            {"serviceMonitor": {"interval": "30s", "scrapeTimeout": "1m"}},
            "serviceMonitor.scrapeTimeout: 1m is longer than serviceMonitor.interval, 30s",
        ),
    ],
    ids=str,
)
def test_values_that_contradict_each_other_are_refused(wrong: dict[str, Any], problem: str) -> None:
    with pytest.raises(ChartError, match=re.escape(problem)):
        render(wrong)


@pytest.mark.parametrize(
    ("durations", "too_short"),
    [
        (("12s", "10s", "2s"), None),
        (("11999ms", "10s", "2s"), "leaseDuration"),
        (("15s", "1m", "2s"), "leaseDuration"),
        (("1m30s", "6.001s", "5s"), None),
        (("1m30s", "6s", "5s"), "renewDeadline"),
    ],
    ids=str,
)
def test_the_chart_refuses_the_durations_that_the_scheduler_refuses(
    durations: tuple[str, ...], too_short: str | None
) -> None:
    election = dict(zip(("leaseDuration", "renewDeadline", "retryPeriod"), durations, strict=True))
    with pytest.raises(ChartError, match=f"{too_short}: .* is too short") if too_short else nullcontext():
        render({"leaderElection": election})
    lease, deadline, retry = (parse_duration(one) or 0 for one in durations)
    with pytest.raises(InputError) if too_short else nullcontext():
        LeaseDurations(lease=lease, deadline=deadline, retry=retry).check()


LABELLED = {
    "commonLabels": "Service",
    "podLabels": "Deployment",
    "helmTest.podLabels": "Pod",
    "serviceMonitor.labels": "ServiceMonitor",
    "prometheusRule.labels": "PrometheusRule",
    "dashboard.labels": "ConfigMap",
}
"""Each value that takes labels, with the kind of an object that gets them."""


def with_labels(path: str, labels: dict[str, str]) -> dict[str, Any]:
    chosen = {name: {"enabled": True} for name in ("serviceMonitor", "prometheusRule", "dashboard")}
    group, _, name = path.rpartition(".")
    (chosen.setdefault(group, {}) if group else chosen)[name] = labels
    return chosen


@pytest.mark.parametrize(("path", "kind"), LABELLED.items())
def test_recommended_labels_that_the_chart_does_not_set_are_accepted(path: str, kind: str) -> None:
    labels = {"app.kubernetes.io/part-of": "ci", "app.kubernetes.io/component": "scheduler"}
    rendered = render(with_labels(path, labels))
    objects = [rendered.pod] if kind == "Deployment" else rendered.of(kind)
    assert any(labels.items() <= one["metadata"]["labels"].items() for one in objects)


@pytest.mark.parametrize("path", LABELLED)
def test_each_label_that_the_chart_sets_is_refused_with_the_reason(path: str) -> None:
    own = render().one("Deployment")["metadata"]["labels"]
    assert len(own) == 5
    for label in own:
        with pytest.raises(ChartError, match=re.escape(f"{path}: the chart sets the label {label} itself")):
            render(with_labels(path, {label: "x"}))


def test_the_global_values_of_a_parent_chart_are_accepted_and_change_nothing() -> None:
    assert render({"global": {"imageRegistry": "x"}}).objects == render().objects


def test_a_value_may_be_set_to_null() -> None:
    kept = render({"config": None, "resources": None, "affinity": None, "plugins": {"volume": None}})
    assert kept.files == render().files
    assert "resources" not in kept.pod["spec"]["containers"][0]


def test_a_digest_in_the_tag_gives_the_same_pods_as_image_digest(values: dict[str, Any]) -> None:
    def with_image(tag: str, digest: str) -> list[Object]:
        rendered = render({**values, "image": {"tag": tag, "digest": digest}})
        return [one for one in rendered.objects if one["kind"] in ("Deployment", "Pod")]

    assert with_image(f"v1@{DIGEST}", "") == with_image("v1", DIGEST)


def test_a_digest_needs_no_tag() -> None:
    (container,) = render({"image": {"tag": None, "digest": DIGEST}}).pod["spec"]["containers"]
    assert container["image"] == f"{render().pod['spec']['containers'][0]['image']}@{DIGEST}"


def test_the_app_version_is_the_version_of_the_scheduler() -> None:
    from kruntimes_core import __version__

    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["appVersion"] == __version__
