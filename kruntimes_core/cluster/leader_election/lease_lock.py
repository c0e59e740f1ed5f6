"""The Lease as a lock: its record, the requests that read and write it, and when another may take it over."""

import json
import socket
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

from kruntimes_core.cluster.client.connection import SERVICE_ACCOUNT
from kruntimes_core.cluster.client.errors import ApiFailure, in_namespace, refused, status_of, unavailable
from kruntimes_core.cluster.client.json_body import read_json
from kruntimes_core.cluster.client.resources import LEASE, LEASES
from kruntimes_core.cluster.client.transport import Call, Gate, Response, Transport, TransportError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.engine.clock import ticks
from kruntimes_core.model.fields import is_dns_label, members, text
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.times import micro_time

OUTCOMES = ("done", "conflict", "missing", "failed")

Json = Mapping[str, Any]
_MOST_TRANSITIONS = 2**31 - 1
_RELEASED_SECONDS = 1
"""What electors in Go write when they release the Lease: the field must not be 0."""


@dataclass(frozen=True, slots=True)
class Lease:
    """A Lease as it was read or written."""

    object: Json

    @property
    def key(self) -> tuple[str, Json]:
        """A value that changes with every write of the record, but not with the labels."""
        return (str(self.object["metadata"].get("uid")), self.spec)

    @property
    def spec(self) -> Json:
        """The record, which is the Lease's `spec`."""
        return members(self.object.get("spec"))

    @property
    def holder(self) -> str:
        """The identity of the holder, which is empty after a release."""
        return text(self.spec.get("holderIdentity"))

    @property
    def acquired(self) -> str | None:
        """When the holder acquired the Lease, by the holder's clock, or None if it does not say."""
        acquired = self.spec.get("acquireTime")
        return acquired if isinstance(acquired, str) else None

    @property
    def seconds(self) -> int | None:
        """How long the Lease is valid after a renewal, or None if it does not say."""
        seconds = self.spec.get("leaseDurationSeconds")
        return seconds if type(seconds) is int and seconds > 0 else None

    @property
    def transitions(self) -> int:
        """How often the holder has changed."""
        count = self.spec.get("leaseTransitions")
        return count if type(count) is int and count >= 0 else 0


def held(before: Lease | None, identity: str, seconds: int, now: datetime) -> dict[str, Any]:
    """Return the record by which `identity` acquires or renews a Lease.

    before: None for a new Lease.
    """
    spec = dict(before.spec) if before is not None else {}
    holder_changes = before is None or before.holder != identity
    transitions = 0 if before is None else before.transitions + holder_changes
    spec |= {
        "holderIdentity": identity,
        "leaseDurationSeconds": seconds,
        "renewTime": micro_time(now),
        "leaseTransitions": min(transitions, _MOST_TRANSITIONS),
    }
    if holder_changes or not spec.get("acquireTime"):
        spec["acquireTime"] = spec["renewTime"]
    return spec


def released(before: Lease, now: datetime) -> dict[str, Any]:
    """Return the record that lets any elector take the Lease at once."""
    return {
        **before.spec,
        "holderIdentity": "",
        "leaseDurationSeconds": _RELEASED_SECONDS,
        "acquireTime": micro_time(now),
        "renewTime": micro_time(now),
        "leaseTransitions": before.transitions,
    }


def _changed_fields(written: Json, stored: Json) -> str:
    """Return those of the fields by which other electors judge a record that were not stored as written."""
    fields = ("holderIdentity", "leaseDurationSeconds", "renewTime")
    return ", ".join(field for field in fields if (stored.get(field) or None) != (written.get(field) or None))


class LeaseConflictError(Exception):
    """Another process updated or created the Lease first."""


class LeaseLock:
    """Reads and writes the Lease of one namespace.

    Every failure but a missing Lease and a conflict is an `ApiFailure`.
    """

    def __init__(self, *, transport: Transport, clock: Clock, namespace: str, timeout_seconds: float) -> None:
        """Set the Lease's namespace.

        timeout_seconds: the limit of each request, here and at the server.
        """
        self._transport = transport
        self._clock = clock
        self._timeout_seconds = timeout_seconds
        self._title = in_namespace(LEASES.title, namespace)
        self._path = LEASES.path(namespace, LEASE)
        self.namespace = namespace
        self.outcomes: Counter[tuple[str, str]] = Counter()
        """The number of requests, by verb and outcome."""

    async def get(self) -> Lease | None:
        """Return the current Lease, read consistently, or None if there is none."""
        response = await self._send(
            "get", Call(method="GET", path=self._path, timeout_seconds=self._timeout_seconds)
        )
        return self._lease("get", response) if response is not None else None

    async def create(self, spec: Mapping[str, Any]) -> Lease:
        """Create the Lease with this record. Raises `LeaseConflictError` if there is one already."""
        body = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": LEASE, "namespace": self.namespace},
            "spec": spec,
        }
        return await self._write("create", "POST", LEASES.path(self.namespace), body, None)

    async def replace(self, lease: Lease, spec: Mapping[str, Any], gate: Gate | None) -> Lease:
        """Write another record over the version that was read.

        gate: called when the bytes are handed over.

        Raises `LeaseConflictError` for any other version, and for a Lease that is gone.
        """
        return await self._write("update", "PUT", self._path, {**lease.object, "spec": spec}, gate)

    # Private methods

    async def _write(
        self, verb: str, method: str, path: str, body: Mapping[str, Any], gate: Gate | None
    ) -> Lease:
        call = Call(
            method=method,
            path=path,
            query=(("timeout", f"{self._timeout_seconds:g}s"),),
            headers={"content-type": "application/json"},
            body=json.dumps(body).encode(),
            timeout_seconds=self._timeout_seconds,
            gate=gate,
        )
        response = await self._send(verb, call)
        if response is None and verb == "update":
            raise LeaseConflictError
        if response is None:
            raise self._failed(verb, "there is no such namespace: create it, or give --lease-namespace")
        return self._lease(verb, response, body["spec"])

    async def _send(self, verb: str, call: Call) -> Response | None:
        """Return the response if the request succeeded, or None if the object does not exist."""
        try:
            response = await self._transport.request(call)
        except TransportError as error:
            raise self._failed(verb, error) from error
        status = status_of(response, self._clock.now().wall)
        if response.status in (200, 201):
            return response
        if status.says_missing(LEASES.plural, LEASE) or (status.code == 404 and status.namespace_gone):
            self.outcomes[verb, "missing"] += 1
            return None
        if response.status == 404:
            raise self._failed(verb, f"the response 404 is not about the Lease ({status.message})")
        if response.status == 409:
            self.outcomes[verb, "conflict"] += 1
            raise LeaseConflictError
        self.outcomes[verb, "failed"] += 1
        raise refused(status, verb, self._title)

    def _lease(self, verb: str, response: Response, written: Json | None = None) -> Lease:
        """Return the Lease in a response. Raises `ApiFailure` if it is invalid or was not stored as written.

        written: the record that was sent, which a mutating webhook may have changed.
        """
        try:
            body = read_json(response.body)
            has_version = isinstance(body["metadata"]["resourceVersion"], str)
        except (ValueError, TypeError, KeyError) as error:
            raise self._failed(verb, "the response is not a Lease") from error
        if not has_version:
            raise self._failed(verb, "the response has no version")
        if body["metadata"].get("name") != LEASE:
            raise self._failed(verb, "the response is another object")
        lease = Lease(body)
        if written is not None:
            changed = _changed_fields(written, lease.spec)
            if changed:
                problem = f"the API server stored another {changed}: check the mutating webhooks"
                raise self._failed(verb, problem)
        self.outcomes[verb, "done"] += 1
        return lease

    def _failed(self, verb: str, problem: object) -> ApiFailure:
        """Count a failed request, and return the failure to raise."""
        self.outcomes[verb, "failed"] += 1
        return unavailable(verb, self._title, problem)


class ObservedLease:
    """Decides whether the Lease is free, from its last record and how long that has been unchanged.

    It uses this machine's clock alone: the clocks of two machines are never compared. A record counts as
    alive until it was unchanged for its whole duration, whatever times are written in it.
    """

    def __init__(self, default_ticks: int, absent_ticks: int) -> None:
        """Begin without a record.

        default_ticks: the duration of a record that states none.
        absent_ticks: how long a Lease that was never seen must be missing before it is free, so that a leader
            whose Lease was deleted notices that when it renews.
        """
        self._default_ticks = default_ticks
        self._absent_ticks = absent_ticks
        self._absent_since: int | None = None
        self._last: Lease | None = None
        self._since = 0

    def see(self, lease: Lease | None, now: int) -> None:
        """Record a Lease as it was read or written.

        now: in ticks, after the response.

        A Lease that is gone changes nothing: its holder may still lead until it reads it again.
        """
        if lease is None:
            if self._absent_since is None:
                self._absent_since = now
            return
        self._absent_since = None
        if self._last is None or lease.key != self._last.key:
            self._since = now
        self._last = lease

    def free(self, identity: str, now: int) -> bool:
        """Return whether `identity` may take the Lease: it has no holder, is already ours, or has expired.

        now: may lie in the past, to ask whether the last record was already free then.
        """
        last = self._last
        if last is None:
            return self._absent_since is not None and now - self._absent_since >= self._absent_ticks
        if last.holder == identity:
            return True
        if not last.holder:
            return now >= self._since
        duration = self._default_ticks if last.seconds is None else ticks(last.seconds)
        return now - self._since >= duration

    @property
    def holder(self) -> str:
        """The identity of the last observed holder, or an empty string if there is none."""
        return self._last.holder if self._last is not None else ""

    @property
    def acquired(self) -> str | None:
        """When that holder acquired the Lease, by its own clock, or None."""
        return self._last.acquired if self._last is not None else None


def new_identity() -> str:
    """Return a name that no other process ever had. It begins with the machine's hostname."""
    return f"{socket.gethostname()}_{uuid4()}"


def lease_namespace(
    option: str | None,
    environment: Mapping[str, str],
    of_context: str | None,
    service_account: Path = SERVICE_ACCOUNT,
) -> str:
    """Return the namespace of the Lease. Raises `InputError` if none is known, or its name is invalid.

    The first of these counts: `option` (`--lease-namespace`), $POD_NAMESPACE, the namespace of the
    ServiceAccount, and that of the kubeconfig's context.
    """
    sources = (
        ("--lease-namespace", option),
        ("POD_NAMESPACE", environment.get("POD_NAMESPACE") or None),
        (str(service_account / "namespace"), _read(service_account / "namespace")),
        ("the context's namespace", of_context or None),
    )
    for source, namespace in sources:
        if namespace is None:
            continue
        if not is_dns_label(namespace):
            raise InputError(f"{source} {namespace!r} is not a valid namespace name: give --lease-namespace")
        return namespace
    raise InputError("--leader-elect: the namespace of the Lease is not known: give --lease-namespace")


def _read(path: Path) -> str | None:
    try:
        return path.read_text(encoding="utf-8").strip() or None
    except OSError, UnicodeDecodeError:
        return None
