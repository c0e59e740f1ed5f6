"""Which nodes a name stands for, with and without the permission to read Nodes."""

import json

import pytest

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.scaling.node_names import meant_nodes
from tests.cli.replicas import replica
from tests.cluster.scaling.scene import Client, on_four_pods


def resolve(names, status=404):
    """Return the meant nodes, the output and the paths of the calls. `status` is that for any Node."""
    results = []

    async def nodes(call):
        return Response(status, json.dumps({"code": status}).encode()) if "/nodes/" in call.path else None

    async def scene(site):
        for node in ("w1.lab.internal", "w1.other", "w10", "10.0.0.5", "10.0.0.6.lab"):
            pod = replica(node)
            pod["spec"]["nodeName"] = node
            site.create("pods", pod)
        client = Client(site, None)
        client.transport.faults.append(nodes)
        meant = await meant_nodes(client.api, names, client.progress.say)
        results.extend([meant, client.lines, [call.path for _, _, call in client.transport.calls]])

    on_four_pods(scene)
    return results


@pytest.mark.parametrize(
    ("name", "status", "similar"),
    [
        ("w1", 404, ["w1.lab.internal", "w1.other"]),
        ("w1.lab", 403, ["w1.lab.internal"]),
        ("w10.lab.internal", 404, ["w10"]),
        ("10.0.0.5.lab", 404, ["10.0.0.5"]),
        ("10", 404, []),
        ("10.0.0", 403, []),
        ("10.0.0.5.1", 404, []),
        ("10.0.0.6", 404, []),
        ("w1", 200, []),
        ("w1.la", 404, []),
        ("w1.lab.example", 404, []),
    ],
)
def test_a_name_without_pods_or_a_visible_node_also_stands_for_other_domains(name, status, similar):
    meant, lines, _ = resolve([name], status)
    assert meant == [name, *similar]
    ending = f"; also selecting {', '.join(similar)}, because only the domain differs" if similar else ""
    assert lines == [f"warning: no Runtime Pod is on the node {name}{ending}"]


def test_nodes_are_read_only_if_a_name_is_in_doubt():
    assert resolve([])[2] == []
    assert resolve(["w10", "gone", "w10.what?"])[2] == ["/api/v1/pods"]


def test_a_node_that_cannot_be_read_for_another_reason_is_not_guessed():
    with pytest.raises(ApiFailure, match="nodes"):
        resolve(["w1"], 401)
