"""A name without Runtime Pods counts as an empty node only if such a Node exists."""

import json

import pytest

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.scaling.node_names import check_nodes
from kruntimes_core.model.messages import InputError
from tests.cluster.scaling.scene import Client, on_four_pods


def check(name, status):
    """Return the output, or the error. `status` is that of the response for any Node."""
    results = []

    async def nodes(call):
        return Response(status, json.dumps({"code": status}).encode()) if "/nodes/" in call.path else None

    async def scene(site):
        client = Client(site, None)
        client.transport.faults.append(nodes)
        try:
            await check_nodes(client.api, [name], results.append)
        except (InputError, ApiFailure) as error:
            results.append(error)

    on_four_pods(scene)
    return results


def test_the_node_of_a_runtime_pod_needs_no_permission_for_nodes():
    assert check("worker-1", 403) == []


def test_a_node_may_be_empty():
    assert check("spare", 200) == ["no Runtime Pod is on the node spare"]


@pytest.mark.parametrize(
    ("status", "cause"), [(404, "there is no Node wroker-1"), (403, "needs the permission to get nodes")]
)
def test_any_other_name_is_refused_with_the_nearest(status, cause):
    (error,) = check("wroker-1", status)
    assert isinstance(error, InputError)
    assert cause in str(error)
    assert str(error).endswith("the nearest name with a Runtime Pod is worker-1")


def test_another_failure_is_reported_as_it_is():
    (error,) = check("spare", 401)
    assert isinstance(error, ApiFailure)
