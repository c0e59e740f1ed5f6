"""What each response to a request for the Lease means."""

import asyncio
import json
from collections.abc import AsyncGenerator, Callable, Coroutine

import pytest

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.transport import Call, MaybeSentError, Response
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.leader_election.lease_lock import Lease, LeaseConflictError, LeaseLock

GOOD = {
    "metadata": {
        "name": "kruntimes-scheduler.kruntimes.com",
        "uid": "u",
        "resourceVersion": "7",
        "labels": {"a": "b"},
    },
    "spec": {"strategy": "S"},
}


class Answering:
    """A transport with one response."""

    def __init__(self, answer: Response | Exception) -> None:
        self.calls: list[Call] = []
        self.answer = answer

    async def request(self, call: Call) -> Response:
        self.calls.append(call)
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        yield b""


def leases(answer: Response | Exception) -> tuple[LeaseLock, Answering]:
    transport = Answering(answer)
    return LeaseLock(
        transport=transport, clock=SystemClock(), namespace="ops", timeout_seconds=2.5
    ), transport


def refusal(code: int, reason: str) -> Response:
    return Response(code, json.dumps({"kind": "Status", "code": code, "reason": reason}).encode())


def missing(kind: str = "leases", name: str = "kruntimes-scheduler.kruntimes.com") -> Response:
    body = {"kind": "Status", "code": 404, "reason": "NotFound", "details": {"kind": kind, "name": name}}
    return Response(404, json.dumps(body).encode())


def good(code: int = 200) -> Response:
    return Response(code, json.dumps(GOOD).encode())


def test_lease_requests_have_the_right_path_body_and_timeout() -> None:
    reading, transport = leases(good())
    found = asyncio.run(reading.get())
    assert found is not None
    assert found.spec == {"strategy": "S"}
    transport.answer = Response(200, json.dumps({**GOOD, "spec": {"holderIdentity": "a"}}).encode())
    asyncio.run(reading.replace(found, {"holderIdentity": "a"}, lambda: True))
    asyncio.run(reading.create({"holderIdentity": "a"}))
    get, put, post = transport.calls
    path = "/apis/coordination.k8s.io/v1/namespaces/ops/leases"
    assert [(call.method, call.path) for call in transport.calls] == [
        ("GET", f"{path}/kruntimes-scheduler.kruntimes.com"),
        ("PUT", f"{path}/kruntimes-scheduler.kruntimes.com"),
        ("POST", path),
    ]
    assert json.loads(put.body or b"") == {**GOOD, "spec": {"holderIdentity": "a"}}
    assert json.loads(post.body or b"")["metadata"]["name"] == "kruntimes-scheduler.kruntimes.com"
    assert all((dict(call.query), call.timeout_seconds) == ({"timeout": "2.5s"}, 2.5) for call in (put, post))
    assert put.gate is not None
    assert get.timeout_seconds == 2.5


def test_reading_a_missing_lease_returns_none() -> None:
    reading, _ = leases(missing())
    assert asyncio.run(reading.get()) is None
    assert reading.outcomes == {("get", "missing"): 1}


@pytest.mark.parametrize("answer", [refusal(409, "Conflict"), missing(), Response(409, b"")])
def test_updating_a_changed_or_deleted_lease_is_a_conflict(answer: Response) -> None:
    writing, _ = leases(answer)
    with pytest.raises(LeaseConflictError):
        asyncio.run(writing.replace(Lease(GOOD), {}, None))


def test_a_namespace_that_is_being_deleted_does_not_look_like_a_missing_lease() -> None:
    details = {"causes": [{"reason": "NamespaceTerminating"}]}
    body = {"kind": "Status", "code": 403, "reason": "Forbidden", "details": details}
    writing, _ = leases(Response(403, json.dumps(body).encode()))
    with pytest.raises(ApiFailure):
        asyncio.run(writing.replace(Lease(GOOD), {}, None))


def test_a_lease_that_another_created_is_a_conflict() -> None:
    writing, _ = leases(refusal(409, "AlreadyExists"))
    with pytest.raises(LeaseConflictError):
        asyncio.run(writing.create({}))


@pytest.mark.parametrize(
    "answer",
    [
        MaybeSentError("the connection broke"),
        Response(404, b"404 page not found"),
        refusal(404, "NotFound"),
        missing("leases", "another"),
        Response(200, b'{"metadata": {"name": "another", "resourceVersion": "7"}}'),
        refusal(403, "Forbidden"),
        refusal(500, "InternalError"),
        Response(302),
        Response(200, b"<html>"),
        Response(200, b"[]"),
        Response(200, b'{"metadata": {}}'),
        Response(200, b'{"metadata": {"resourceVersion": 7}}'),
    ],
)
@pytest.mark.parametrize("verb", ["get", "create", "update"])
def test_any_other_error_is_a_failure_that_reports_the_verb(answer: Response | Exception, verb: str) -> None:
    asking, _ = leases(answer)
    ways: dict[str, Callable[[], Coroutine[None, None, Lease | None]]] = {
        "get": asking.get,
        "create": lambda: asking.create({}),
        "update": lambda: asking.replace(Lease(GOOD), {}, None),
    }
    with pytest.raises(ApiFailure, match=f"cannot {verb} leases.coordination.k8s.io"):
        asyncio.run(ways[verb]())
    assert asking.outcomes == {(verb, "failed"): 1}


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        (Response(404, b"404 page not found"), "the response 404 is not about the Lease"),
        (
            Response(200, json.dumps({"metadata": {**GOOD["metadata"], "resourceVersion": None}}).encode()),
            "the response has no version",
        ),
    ],
)
def test_a_malformed_response_is_a_failure_that_reports_the_cause(answer: Response, cause: str) -> None:
    with pytest.raises(ApiFailure, match=cause):
        asyncio.run(leases(answer)[0].get())


@pytest.mark.parametrize(
    ("term", "stored"),
    [("holderIdentity", "b"), ("leaseDurationSeconds", 1), ("renewTime", "2026-01-02T03:04:03.000000Z")],
)
def test_a_renewal_fails_if_a_webhook_mutated_the_lease(term: str, stored: object) -> None:
    record = {"holderIdentity": "a", "leaseDurationSeconds": 15, "renewTime": "2026-01-02T03:04:05.000000Z"}
    writing, _ = leases(Response(200, json.dumps({**GOOD, "spec": record | {term: stored}}).encode()))
    with pytest.raises(ApiFailure, match=f"stored another {term}: check the mutating webhooks"):
        asyncio.run(writing.replace(Lease(GOOD), record, None))
    assert writing.outcomes == {("update", "failed"): 1}
