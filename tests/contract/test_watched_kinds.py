"""The kinds that are served for plugins to watch: Nodes and ConfigMaps."""

from realcluster.client import PATCHES, Object, Resource
from tests.contract.recording_client import TABLE, RecordingClient
from tests.contract.stage import contract

NODES, CONFIG_MAPS = Resource("", "v1", "nodes"), Resource("", "v1", "configmaps")


def config_map(**fields: object) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, **fields}


@contract
def test_a_node_is_labelled_cordoned_and_deleted(site: RecordingClient) -> None:
    name = site.namespace
    path = NODES.path(None, name)
    labels = {"node-role.kubernetes.io/worker": ""}
    status = {"capacity": {"cpu": "4"}, "conditions": [{"type": "Ready", "status": "True"}]}
    made = site.send(
        "POST", NODES.path(None), {"metadata": {"name": name, "labels": labels}, "status": status}
    )
    assert made.body["status"]["allocatable"] == {"cpu": "4"}
    patch = {"metadata": {"labels": {"gpu": "a100"}}, "spec": {"unschedulable": True}, "status": None}
    assert site.send("PATCH", path, patch, content_type=PATCHES["strategic"]).status == 200
    row = site.send("GET", path, accept=TABLE).body["rows"][0]["cells"]
    assert row[1:3] == ["Ready,SchedulingDisabled", "worker"]
    for fields in ("spec.unschedulable=true", "spec.unschedulable=false", "spec.podCIDR=a"):
        site.send("GET", NODES.path(None), fieldSelector=f"metadata.name={name},{fields}")
    patch = {"spec": {"unschedulable": False}, "status": {"nodeInfo": {"kubeletVersion": "v1.37.2"}}}
    for where in (f"{path}/status", path):
        site.send("PATCH", where, patch, content_type=PATCHES["merge"])
    assert site.send("DELETE", path).status == 200


@contract
def test_a_config_map_is_changed_until_it_is_immutable(site: RecordingClient) -> None:
    site.made(CONFIG_MAPS, config_map(data={"a": "1"}, binaryData={"b": "AAE="}))
    assert site.send("GET", site.path(CONFIG_MAPS), accept=TABLE).body["rows"][0]["cells"][1] == 2
    assert "data" not in site.patch(CONFIG_MAPS, "c", {"data": {"a": None}}, kind="strategic").body
    assert site.replace(CONFIG_MAPS, config_map(data={"a": "2"}, immutable=True)).status == 200
    for patch in ({"data": {"a": "3"}}, {"immutable": False}, {"metadata": {"labels": {"a": "b"}}}):
        site.patch(CONFIG_MAPS, "c", patch)
    site.gone(CONFIG_MAPS, "c")


@contract
def test_config_maps_that_are_refused(site: RecordingClient) -> None:
    for body in (
        config_map(data={"on": True}),
        config_map(binaryData={"a": "?"}),
        config_map(data={"a/b": ""}),
        config_map(data={"..a": ""}),
        config_map(data={"a": ""}, binaryData={"a": ""}),
        config_map(data={"a": "x" * (2**20 + 1)}),
    ):
        site.create(CONFIG_MAPS, body)
