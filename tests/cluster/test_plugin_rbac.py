"""`kruntimes config rbac` grants what plugins watch, and no more."""

import sys

import pytest
import yaml

from kruntimes_core.cli.main import main
from kruntimes_core.cluster.plugin_rbac import chart_values, grants_for, manifests
from kruntimes_core.model.watch import Source

GPU_PROFILE = """
profiles:
- name: gpu
  runtimes: [torch]
  plugins: {enabled: [{name: LabelFilter, arguments: {rules: [{nodes: gpu}]}}]}
"""


def test_each_resource_is_granted_once_and_only_where_it_is_watched():
    sources = [
        Source("racks.example.com", "v1", "ops"),
        Source("racks.example.com", "v2", "ops", "a=b"),
        Source("configmaps", namespace="ops"),
        Source("configmaps"),
    ]
    assert chart_values(grants_for(sources))["rbac"]["pluginWatches"] == [
        {"apiGroup": "", "resource": "configmaps"},
        {"apiGroup": "example.com", "resource": "racks", "namespace": "ops"},
    ]


def test_the_metrics_api_needs_only_list():
    grants = grants_for([Source("pods.metrics.k8s.io", ""), Source("pods")])
    rules = manifests(grants, "a", "b")["items"][0]["rules"]
    assert {one["apiGroups"][0]: one["verbs"] for one in rules} == {
        "": ["list", "watch"],
        "metrics.k8s.io": ["list"],
    }


def test_the_rules_follow_the_arguments_of_plugins_in_any_profile(tmp_path, capsys):
    (tmp_path / "c.yaml").write_text(GPU_PROFILE)
    assert main(["config", "rbac", "--config", str(tmp_path / "c.yaml")]) == 0
    shown = capsys.readouterr()
    assert (yaml.safe_load(shown.out), shown.err) == (
        {"rbac": {"pluginWatches": [{"apiGroup": "", "resource": "nodes"}]}},
        "",
    )
    assert main(["config", "rbac"]) == 0
    shown = capsys.readouterr()
    assert yaml.safe_load(shown.out) == {"rbac": {"pluginWatches": []}}
    assert "watches anything by default: give the scheduler's --config" in shown.err
    (tmp_path / "c.yaml").write_text("plugins: {enabled: [Backfill]}")
    assert main(["config", "rbac", "--config", str(tmp_path / "c.yaml")]) == 0
    assert "the scheduler needs no more permissions" in capsys.readouterr().err


def test_the_rules_include_those_of_a_plugin_file(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    (tmp_path / "rule.py").write_text(
        "from kruntimes_core import Watch, hookimpl\n"
        'watches = {"it": Watch("namespaces", keep=len)}\n'
        "@hookimpl\ndef filter(watched): ...\n"
    )
    assert main(["config", "rbac", "--plugin", str(tmp_path / "rule.py")]) == 0
    granted = yaml.safe_load(capsys.readouterr().out)["rbac"]["pluginWatches"]
    assert granted == [{"apiGroup": "", "resource": "namespaces"}]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["-o", "manifests", "--serviceaccount", "host"], "is not NAMESPACE:NAME"),
        (["-o", "manifests", "--serviceaccount", "system:serviceaccount:a:b"], "is not NAMESPACE:NAME"),
        (["-o", "manifests", "--serviceaccount", "Team_A:host"], "is not NAMESPACE:NAME"),
        (["--serviceaccount", "a:b"], "needs -o manifests"),
    ],
)
def test_a_wrong_account_is_refused_in_one_line(arguments, said, capsys):
    assert main(["config", "rbac", *arguments]) == 2
    shown = capsys.readouterr()
    assert (shown.out, shown.err.count("\n"), said in shown.err) == ("", 1, True)
