"""What `scale` and `drain` make of each response of the API server."""

import asyncio
import json

import pytest
from virtual.time import VirtualClock, in_virtual_time

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import NotSentError, Response
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.progress import Progress
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.pod import RUNTIMED_READY
from tests.cluster.scaling.objects import DRAINED, pod, runtime


class Server:
    """Gives the responses that a test has queued for a resource, and then says that it has no objects."""

    def __init__(self, namespace="default", **queued):
        self.queued, self.calls, self.seconds = queued, [], 0
        self.api = RuntimeApi(self, VirtualClock(), namespace, Progress([].append))

    async def request(self, call):
        self.calls.append(call)
        await asyncio.sleep(self.seconds)
        queue = next((self.queued[part] for part in call.path.split("/") if part in self.queued), [])
        response = queue.pop(0) if queue else listing()
        if isinstance(response, Exception):
            raise response
        return response


def listing(*items):
    return Response(200, json.dumps({"metadata": {"resourceVersion": "1"}, "items": items}).encode())


def missing(plural, name):
    body = {"kind": "Status", "code": 404, "reason": "NotFound", "details": {"kind": plural, "name": name}}
    return Response(404, json.dumps(body).encode())


@pytest.mark.parametrize(
    ("response", "written"),
    [
        (Response(200), True),
        (Response(409), False),
        (missing("pods", "a"), False),
        (Response(503), False),
        (NotSentError("connection refused"), False),
    ],
)
@in_virtual_time
async def test_a_write_says_whether_it_was_certainly_applied(response, written):
    server = Server(pods=[response])
    assert await server.api.annotate(pod("a"), DRAINED) is written
    assert json.loads(server.calls[0].body) == {"metadata": {"resourceVersion": "1", "annotations": DRAINED}}


@in_virtual_time
async def test_annotations_are_written_unless_the_pod_has_them_all():
    server = Server()
    assert await server.api.annotate(pod("a", DRAINED), {**DRAINED, "other": None})
    assert not server.calls
    await server.api.annotate(pod("a", DRAINED), {**DRAINED, "other": "x"})
    assert len(server.calls) == 1


@in_virtual_time
async def test_replicas_is_written_only_if_it_is_given():
    server = Server()
    await server.api.update(runtime(), None)
    await server.api.update(runtime(), None, 0)
    assert [json.loads(call.body).get("spec") for call in server.calls] == [None, {"replicas": 0}]


@in_virtual_time
async def test_a_write_may_not_be_sent_later_than_five_seconds_after_it_was_decided():
    server = Server()
    await server.api.update(runtime(), None, 1)
    await asyncio.sleep(4)
    assert server.calls[0].gate()
    await asyncio.sleep(1)
    assert not server.calls[0].gate()


@in_virtual_time
async def test_an_interrupted_write_is_awaited_even_if_it_fails():
    server = Server(pods=[Response(500)])
    server.seconds = 3
    writing = asyncio.create_task(server.api.annotate(pod("a"), DRAINED))
    await asyncio.sleep(1)
    writing.cancel()
    with pytest.raises(asyncio.CancelledError):
        await writing
    assert loop_time() == 3


@in_virtual_time
async def test_a_refused_write_is_an_error():
    with pytest.raises(ApiFailure, match="cannot patch pods"):
        await Server(pods=[Response(403)]).api.annotate(pod("a"), DRAINED)


@in_virtual_time
async def test_after_the_first_write_failed_reads_are_retried_and_controllers_get_time_to_reconnect():
    server = Server(runs=[Response(503)] * 2)
    await server.api.update(runtime(), None)
    await server.api.usage()
    assert server.api.outages.caught_up_at > loop_time() > 0


@in_virtual_time
async def test_deployments_that_are_forbidden_from_the_start_are_listed_only_once():
    server = Server(deployments=[Response(403)])
    assert [await server.api.deployments() for _ in range(2)] == [{}, {}]
    assert len(server.calls) == 1


@pytest.mark.parametrize(("status", "has_written"), [(500, False), (403, True)])
@in_virtual_time
async def test_a_failed_list_of_deployments_is_an_error_not_an_empty_list(status, has_written):
    server = Server(deployments=[Response(status)] * 100)
    if has_written:
        await server.api.update(runtime(), None)
    with pytest.raises(ApiFailure, match="cannot list deployments"):
        await server.api.deployments()


@pytest.mark.parametrize(
    ("response", "error", "message"),
    [
        (Response(200, b"<html>"), ApiFailure, "the response is not JSON"),
        (Response(403), ApiFailure, "cannot get runtimes.* forbidden"),
        (missing("runtimes", "py"), InputError, "there is no Runtime py"),
    ],
)
@in_virtual_time
async def test_a_runtime_that_cannot_be_read_is_an_error_that_says_why(response, error, message):
    with pytest.raises(error, match=message):
        await Server(runtimes=[response]).api.state("py")


@in_virtual_time
async def test_a_runtime_pod_outside_the_deployment_is_not_among_those_that_scale_counts():
    metadata = {"namespace": "default", "name": "own", "uid": "own", "labels": {"runtime": "py"}}
    own = listing({"metadata": metadata, "status": {"conditions": [{"type": RUNTIMED_READY}]}})
    api = Server(pods=[own, own]).api
    assert (len(await api.pods()), (await api.state("py")).pods) == (1, ())


@in_virtual_time
async def test_a_write_that_succeeds_ends_an_outage():
    progress = Progress([].append)
    progress.wait_for("the Run long")
    api = RuntimeApi(Server(pods=[Response(503), Response(200)]), VirtualClock(), "default", progress)
    assert not await api.annotate(pod("py-0"), DRAINED)
    assert "the API server" in str(progress.timed_out(1))
    assert await api.annotate(pod("py-0"), DRAINED)
    assert "the Run long" in str(progress.timed_out(1))
