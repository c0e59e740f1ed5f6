"""A missing permission is reported with verb, resource and namespace, until a response shows it granted."""

import asyncio
import io
from collections.abc import AsyncGenerator, Mapping

import pytest
from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.cluster.client.resources import PODS, RUNS, WORKSPACES
from kruntimes_core.cluster.client.transport import Call, Response, StreamRefusedError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.endpoints import probe_text
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.permissions import (
    REQUIRED,
    MissingPermissions,
    Permission,
    PermissionTransport,
    required_permission,
)
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NOW
from scraping import scraped
from tests.cluster.played import scheduler_scene

STATUS = Call(method="PATCH", path=RUNS.path("team-a", "r1", "status"), timeout_seconds=4)
READ = Call(method="GET", path=RUNS.path("team-b", "r1"), timeout_seconds=4)
LIST = Call(method="GET", path=PODS.path(), query=(("limit", "100"),), timeout_seconds=60)
WATCH = Call(method="GET", path=WORKSPACES.path("team-a"), query=(("watch", "1"),), timeout_seconds=50)
LEASE = "/apis/coordination.k8s.io/v1/namespaces/team-a/leases"
FOR_NOW = "forbidden, which is normal for a moment after the API server has started"
NAMED = "cannot patch runs/status.kruntimes.io in team-a: forbidden: grant the verb"


class HandClock(Clock):
    """A clock that moves only when the test sets it."""

    seconds = 0

    def now(self) -> Now:
        return Now(NOW, self.seconds * SECOND)


def denied(right: Permission) -> Response:
    """A 403 from RBAC, in the API server's wording."""
    why = f'User "system:serviceaccount:a:b" cannot {right.verb} resource "{right.resource}" in API group "x"'
    return status(403, "Forbidden", f'{right.title} "r1" is forbidden: {why}')


class Answering:
    """A transport that gives one response to all."""

    def __init__(self, answer: Response) -> None:
        self.answer = answer

    async def request(self, call: Call) -> Response:
        return self.answer

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        if self.answer.status != 200:
            raise StreamRefusedError(self.answer)
        yield b""


@pytest.fixture
def lines() -> io.StringIO:
    return io.StringIO()


@pytest.fixture
def clock() -> HandClock:
    return HandClock()


@pytest.fixture
def rights(clock: HandClock, lines: io.StringIO) -> MissingPermissions:
    return MissingPermissions(clock, Log(lines, clock))


def missing(rights: MissingPermissions) -> Mapping[tuple[str, ...], float]:
    return {labels: count for labels, count in rights.samples().items() if count}


@pytest.mark.parametrize(
    ("call", "right", "namespace"),
    [
        (STATUS, Permission("patch", "runs/status", "kruntimes.io"), "team-a"),
        (READ, Permission("get", "runs", "kruntimes.io"), "team-b"),
        (LIST, Permission("list", "pods", ""), ""),
        (WATCH, Permission("watch", "persistentworkspaces", "kruntimes.io"), "team-a"),
        (
            Call(method="POST", path=LEASE, timeout_seconds=1),
            Permission("create", "leases", "coordination.k8s.io"),
            "team-a",
        ),
        (
            Call(method="PUT", path=f"{LEASE}/l", timeout_seconds=1),
            Permission("update", "leases", "coordination.k8s.io"),
            "team-a",
        ),
    ],
)
def test_each_request_maps_to_its_required_permission(call: Call, right: Permission, namespace: str) -> None:
    assert required_permission(call) == (right, namespace)
    assert right in REQUIRED


def test_a_forbidden_status_write_is_logged_once_and_reported_until_it_is_allowed(
    rights: MissingPermissions, clock: HandClock, lines: io.StringIO
) -> None:
    for clock.seconds in (0, 10, 20):
        rights.note_response(STATUS, denied(required_permission(STATUS)[0]))
    assert rights.check().why == NAMED
    assert missing(rights) == {("patch", "runs/status.kruntimes.io"): 1}
    for code in (401, 408, 429, 500, 504):
        rights.note_response(STATUS, status(code))
    rights.note_response(READ, Response(200))
    assert rights.check().why == NAMED
    rights.note_response(STATUS, status(409, "Conflict"))
    assert rights.check().passes
    assert missing(rights) == {}
    assert lines.getvalue().count(NAMED) == 1
    assert "can patch runs/status.kruntimes.io in team-a again" in lines.getvalue()


def test_a_missing_permission_is_reported_for_each_namespace(rights: MissingPermissions) -> None:
    for namespace in ("team-b", "team-a"):
        call = Call(method="PATCH", path=RUNS.path(namespace, "r1", "status"), timeout_seconds=4)
        rights.note_response(call, denied(required_permission(call)[0]))
    rights.note_response(READ, denied(required_permission(READ)[0]))
    assert rights.check().why.split("; ") == [
        f"cannot get runs.kruntimes.io in team-b: {FOR_NOW}",
        f"cannot patch runs/status.kruntimes.io in team-a: {FOR_NOW}",
        f"cannot patch runs/status.kruntimes.io in team-b: {FOR_NOW}",
    ]
    assert missing(rights)["patch", "runs/status.kruntimes.io"] == 2


def test_forbidden_lists_and_watches_are_counted_but_not_reported_a_second_time(
    rights: MissingPermissions, lines: io.StringIO
) -> None:
    for call in (LIST, WATCH):
        rights.note_response(call, denied(required_permission(call)[0]))
    assert rights.check().passes
    assert missing(rights) == {("list", "pods"): 1, ("watch", "persistentworkspaces.kruntimes.io"): 1}
    assert lines.getvalue() == ""


def test_a_denial_by_a_webhook_is_not_a_missing_permission(rights: MissingPermissions) -> None:
    denial = 'admission webhook "policy.example.com" denied the request: cannot do that on a Friday'
    rights.note_response(STATUS, status(403, "Forbidden", denial))
    assert rights.check().passes


def test_a_terminating_namespace_is_not_a_missing_permission(
    rights: MissingPermissions, lines: io.StringIO
) -> None:
    said = "cannot patch resource runs: unable to write in namespace team-a because it is being terminated"
    rights.note_response(STATUS, status(403, "Forbidden", said))
    rights.note_response(READ, status(403, "NamespaceTerminating", "cannot get resource runs"))
    assert rights.check().passes
    assert missing(rights) == {}
    assert lines.getvalue() == ""


def test_a_missing_permission_is_forgotten_when_no_request_has_needed_it_for_a_while(
    rights: MissingPermissions, clock: HandClock
) -> None:
    rights.note_response(READ, denied(required_permission(READ)[0]))
    clock.seconds = 121
    assert missing(rights) == {}
    for clock.seconds in (190, 200):
        rights.note_response(STATUS, denied(required_permission(STATUS)[0]))
    clock.seconds = 499
    assert not rights.check().passes
    clock.seconds = 501
    assert rights.check().passes


def test_the_transport_records_refused_requests_and_streams_and_passes_them_on(
    rights: MissingPermissions,
) -> None:
    below = Answering(denied(required_permission(WATCH)[0]))
    transport = PermissionTransport(below, rights)

    async def opened() -> list[bytes]:
        return [chunk async for chunk in transport.stream(WATCH)]

    with pytest.raises(StreamRefusedError):
        asyncio.run(opened())
    assert asyncio.run(transport.request(LIST)) is below.answer
    assert len(missing(rights)) == 2
    below.answer = Response(200)
    assert asyncio.run(opened()) == [b""]
    assert missing(rights) == {("list", "pods"): 1}


@pytest.mark.parametrize("verb", ["get", "patch"])
@scheduler_scene()
async def test_a_scheduler_that_may_not_write_or_read_a_run_is_not_ready_until_it_may(
    site: SchedulerCluster, verb: str
) -> None:
    lost = status(504, "Timeout")

    async def refuses(call: Call) -> Response | None:
        if target(call).verb == "patch" and verb == "get":
            return lost
        return denied(required_permission(call)[0]) if target(call).verb == verb else None

    site.pod("py-0")
    site.run("r1")
    site.api.faults.append(refuses)
    site.start()
    await site.passes(40)
    right = "get runs.kruntimes.io" if verb == "get" else "patch runs/status.kruntimes.io"
    assert site.why_not_ready() == [f"cannot {right} in team-a: forbidden: grant the verb"]
    assert 'missing_permissions{resource="' in scraped(site.scheduler.metrics).decode()
    site.api.faults.clear()
    await site.passes(70)
    assert site.pod_of("r1") == "py-0"
    assert site.why_not_ready() == []


# Who may know which names there are

SECRET = ("team-secret-1", "team-secret-2")
WRITE = Permission("patch", "runs/status", "kruntimes.io")


@pytest.mark.parametrize("code", [401, 403, 404, 410, 500])
def test_no_probe_reveals_the_name_of_a_namespace(profiles: Profiles, code: int) -> None:
    """The probe port shows only counts and resources. The debug address also shows the names."""
    refusing = Answering(status(code, "No", "not in team-secret-1"))

    async def scene(site: SchedulerCluster) -> None:
        site.start()
        await site.passes(2)
        checks = [*site.scheduler.alive(), *site.scheduler.ready()]
        told = probe_text(checks, verbose=True)
        assert "secret" not in told
        assert "[-]runs.kruntimes.io failed: in 2 of 2 namespaces: cannot list runs.kruntimes.io: " in told
        assert all(name in probe_text(checks, verbose=True, names=True) for name in SECRET)

    play(profiles, scene, transport=refusing, namespaces=SECRET)


def test_the_probe_reports_a_forbidden_write_without_its_namespace(rights: MissingPermissions) -> None:
    for namespace in SECRET:
        call = Call(method="PATCH", path=RUNS.path(namespace, "secret-run", "status"), timeout_seconds=4)
        rights.note_response(call, denied(WRITE))
    told = probe_text([rights.check()], verbose=False)
    why = f"cannot patch runs/status.kruntimes.io: {FOR_NOW}"
    assert told == f"[-]permissions failed: {why}\nnot ok\n"
