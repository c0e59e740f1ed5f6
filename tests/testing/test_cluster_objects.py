"""`Cluster` with plugins that watch: objects come, change and go in one line."""

import pytest

from kruntimes_core import Watch
from kruntimes_core.testing import Cluster, PluginError
from tests.testing.watching_plugins import cluster_with, requiring


def gpu_of(node):
    return node["metadata"]["labels"]["gpu"]


def test_a_node_comes_and_goes():
    cluster = cluster_with(requiring(Watch("nodes", keep=gpu_of)))
    assert cluster.place("a").reason == "NodeNotSeen"
    cluster.node("node-1", {"gpu": ""})
    assert cluster.run("a").reason == "Absent"
    cluster.node("node-1", {"gpu": "a100"})
    assert cluster.run("a").pod == "py-0"
    cluster.delete("Node", "node-1")
    assert cluster.place("b").reason == "NodeNotSeen"


def test_a_plugin_enabled_later_gets_existing_objects_unchanged_by_other_plugins():
    cluster = cluster_with(requiring(Watch("configmaps", keep=lambda obj: obj.clear())))
    cluster.config_map("open", {"on": "yes"}, namespace="ops")
    cluster.enable(requiring(Watch("configmaps", namespace="ops", keep=lambda obj: obj["data"]), "ops/open"))
    assert cluster.place("a").pod == "py-0"


def test_a_watch_drops_an_object_that_leaves_its_selector_and_ignores_other_kinds():
    cluster = cluster_with(requiring(Watch("racks.example.com", selector="open", keep=lambda _: True), "r1"))
    rack = {"apiVersion": "example.com/v1", "kind": "Rack"}
    cluster.apply(rack | {"metadata": {"name": "r1", "labels": {"open": ""}}})
    cluster.node("r1")
    cluster.delete("Node", "r1")
    assert cluster.place("a").pod == "py-0"
    cluster.apply(rack | {"metadata": {"name": "r1"}})
    assert cluster.place("b").reason == "Absent"


def test_the_labels_of_a_config_map_decide_whether_a_selector_finds_it():
    cluster = cluster_with(requiring(Watch("configmaps", selector="on=yes", keep=bool), "team-a/open"))
    cluster.config_map("open", labels={"on": "no"})
    assert cluster.place("a").reason == "Absent"
    cluster.config_map("open", labels={"on": "yes"})
    assert cluster.run("a").pod == "py-0"


def test_a_config_map_defaults_to_the_namespace_of_the_runs():
    cluster = cluster_with(requiring(Watch("configmaps", keep=lambda _: True), "team-a/open"))
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "open"}})
    assert cluster.place("a").pod == "py-0"


def test_a_keep_that_fails_raises_where_its_value_is_read():
    cluster = cluster_with(requiring(Watch("nodes", keep=gpu_of)))
    cluster.node("node-1")
    with pytest.raises(PluginError, match=r"failed in keep.*node-1.*KeyError: 'labels'"):
        cluster.place("a")


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda cluster: cluster.apply({"kind": "Node", "metadata": {"name": "n"}}), TypeError, "apiVersion"),
        (lambda cluster: cluster.apply({"apiVersion": "v1", "kind": "Node"}), TypeError, "metadata.name"),
        (lambda cluster: cluster.config_map("c", {"on": True}), TypeError, "data"),
        (lambda cluster: cluster.delete("Node", "n"), LookupError, "no Node 'n'"),
    ],
)
def test_misuse_of_the_object_methods_raises_an_error_that_explains_it(call, error, text):
    with pytest.raises(error, match=text):
        call(Cluster())


def phase_of(run):
    return run["status"].pop("phase")


def test_watches_see_ended_runs_and_runs_created_before_the_plugin_was_enabled():
    cluster = Cluster()
    cluster.pods("py-0", runs=9)
    cluster.running("build", on="py-0")
    ended = Watch("runs.kruntimes.io", version="v1alpha1", keep=lambda run: phase_of(run) == "Succeeded")
    cluster.enable(requiring(ended, "team-a/build"))
    assert cluster.place("test").reason == "Absent"
    cluster.end("build")
    assert cluster.run("test").pod == "py-0"
    cluster.enable(requiring(Watch("runs.kruntimes.io", version="v1alpha1", keep=phase_of), "team-a/build"))
    assert cluster.place("later").pod == "py-0"


def test_watches_see_pods_change_and_go():
    cluster = cluster_with(requiring(Watch("pods", selector="cache", keep=lambda _: True), "team-a/py-1"))
    cluster.pods("py-1", ready=False)
    assert cluster.place("a").pod is None
    cluster.label_pod("py-1", {"cache": ""})
    assert cluster.run("a").pod == "py-0"
    cluster.delete_pod("py-1")
    assert cluster.place("b").reason == "Absent"


def test_watches_see_workspaces():
    watch = Watch("persistentworkspaces.kruntimes.io", version="v1alpha1", keep=lambda _: True)
    cluster = cluster_with(requiring(watch, "team-a/ws"))
    assert cluster.place("a").pod is None
    cluster.workspace("ws")
    assert cluster.run("a").pod == "py-0"


@pytest.mark.parametrize(
    ("resource", "version", "kind", "scope", "namespace", "key"),
    [
        ("deployments.apps", "apps/v1", "Deployment", None, None, "team-a/x"),
        ("nodes", "v1", "Node", None, "ops", "x"),
        ("racks.example.com", "example.com/v1", "Rack", "Namespaced", None, "team-a/x"),
        ("racks.example.com", "example.com/v1", "Rack", "Cluster", "ops", "x"),
    ],
)
def test_an_object_gets_the_key_that_kubectl_apply_gives_it(resource, version, kind, scope, namespace, key):
    cluster = cluster_with(requiring(Watch(resource, keep=lambda _: True), key))
    cluster.node("node-1")
    definition = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    spec = {"group": "example.com", "names": {"kind": "Rack"}, "scope": scope}
    cluster.apply(definition | {"metadata": {"name": "racks.example.com"}, "spec": spec})
    cluster.apply({"apiVersion": version, "kind": kind, "metadata": {"name": "x", "namespace": namespace}})
    assert cluster.place("a").pod == "py-0"
