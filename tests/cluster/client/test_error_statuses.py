"""Parsing error responses, from the API server or a proxy, and every form of Retry-After."""

import json
from datetime import UTC, datetime

import pytest

from kruntimes_core.cluster.api_responses import write_result
from kruntimes_core.cluster.client.errors import Status, refused, retry_after, status_object, status_of
from kruntimes_core.cluster.client.transport import Response

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("2", 2.0),
        (" 10 ", 10.0),
        ("0", 0.0),
        ("Fri, 02 Jan 2026 03:04:35 GMT", 30.0),
        ("Fri, 02 Jan 2026 03:04:35 -0000", 30.0),
        ("Fri, 02 Jan 2026 03:00:00 GMT", 0.0),
        ("soon", None),
        ("-5", None),
        ("1.5", None),
        ("\N{ARABIC-INDIC DIGIT ONE}", None),
        ("", None),
        ("Fri, 99 Jan 2026 99:99:99 GMT", None),
        (None, None),
    ],
)
def test_retry_after_is_parsed_as_seconds_or_a_date_and_otherwise_ignored(
    text: str | None, seconds: float | None
) -> None:
    assert retry_after(text, NOW) == seconds


def test_a_status_object_gives_the_reason_message_and_retry_delay() -> None:
    body = {
        "kind": "Status",
        "code": 409,
        "reason": "Conflict",
        "message": "line\nbreak",
        "details": {"retryAfterSeconds": 3},
    }
    found = status_of(Response(409, json.dumps(body).encode()), NOW)
    assert found == Status(409, "Conflict", "line break", 3.0)


@pytest.mark.parametrize(("seconds", "found"), [(1, 1.0), (0, None), (-1, None), (True, None)])
def test_retry_after_seconds_in_the_body_must_be_positive(seconds: object, found: float | None) -> None:
    body = {"kind": "Status", "details": {"retryAfterSeconds": seconds}}
    assert status_of(Response(429, json.dumps(body).encode()), NOW).retry_after == found


def test_the_retry_after_header_takes_precedence_over_the_body() -> None:
    body = {"kind": "Status", "details": {"retryAfterSeconds": 3}}
    found = status_of(Response(429, json.dumps(body).encode(), {"retry-after": "7"}), NOW)
    assert found.retry_after == 7.0


@pytest.mark.parametrize("body", [b"", b"404 page not found", b"\xff\xfe", b"[]", b'{"kind": "Run"}'])
def test_a_body_that_is_not_a_status_object_has_a_code_and_no_reason(body: bytes) -> None:
    found = status_of(Response(502, body), NOW)
    assert (found.code, found.reason) == (502, "")


@pytest.mark.parametrize(
    "body",
    [{"code": "x", "reason": 5, "message": None, "details": []}, {"details": {"retryAfterSeconds": "1"}}],
)
def test_fields_of_wrong_types_read_as_empty(body: dict[str, object]) -> None:
    found = status_of(Response(500, json.dumps({"kind": "Status", **body}).encode()), NOW)
    assert found == Status(500)


def test_a_long_message_is_cut() -> None:
    assert len(status_of(Response(500, b"x" * 10_000), NOW).message) == 300


@pytest.mark.parametrize(
    ("gone", "body"),
    [
        (True, {"reason": "Forbidden", "details": {"causes": [{"reason": "NamespaceTerminating"}]}}),
        (True, {"reason": "NamespaceTerminating"}),
        (True, {"reason": "Forbidden", "message": "x" * 400 + " because it is being terminated"}),
        (True, {"reason": "NotFound", "details": {"name": "team-a", "kind": "namespaces"}}),
        (False, {"reason": "NotFound", "details": {"name": "r1", "kind": "runs"}}),
        (False, {"reason": "Forbidden", "details": {"causes": ["NamespaceTerminating", 7]}}),
        (False, {"reason": "Forbidden", "details": "NamespaceTerminating", "message": 7}),
    ],
)
def test_a_deleted_namespace_is_distinguished_from_a_missing_permission(
    gone: bool, body: dict[str, object]
) -> None:
    status = status_of(Response(403, json.dumps({"kind": "Status", **body}).encode()), NOW)
    assert status.namespace_gone is gone


@pytest.mark.parametrize(
    ("message", "advised"),
    [
        (f'pods "{"x" * 400}" is forbidden: User "me" cannot patch resource "pods" in API group ""', True),
        ('forbidden: User "me" cannot get path "/apis/x"', True),
        ('admission webhook "images" denied the request: you cannot use resource limits like these', False),
        ("", False),
    ],
)
def test_only_a_refusal_by_rbac_gets_the_advice_to_grant_a_verb(message, advised):
    failure = refused(status_object({"code": 403, "message": message}), "patch", "pods")
    assert ("grant the verb" in str(failure), "grant the verb" in failure.without_names) == (advised, advised)


def test_the_advice_for_a_401_is_in_the_failure_of_a_list_and_of_a_write():
    response = Response(401, b"Unauthorized", advice="delete the Pods")
    wall = datetime(2026, 1, 2, tzinfo=UTC)
    failure = refused(status_of(response, wall), "list", "pods")
    assert str(failure).endswith("the credentials are not accepted (Unauthorized): delete the Pods")
    assert write_result(None, response, wall, None).message == "Unauthorized; delete the Pods"
