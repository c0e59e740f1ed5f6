"""The bench's API client, which limits the requests in flight and retries them while the server is busy."""

import asyncio
import json
from collections.abc import AsyncIterator, Coroutine, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlsplit

from pydantic_core import from_json

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.errors import status_of
from kruntimes_core.cluster.client.resources import RUNS, ApiResource
from kruntimes_core.cluster.client.transport import Call, MaybeSentError, Query, Response, Transport
from kruntimes_core.cluster.loopback import is_loopback
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.messages import InputError
from kruntimes_core.server.startup import first_defect

NAMESPACES = ApiResource(plural="namespaces")
GONE = 404
FORBIDDEN = 403
TIMEOUT_SECONDS = 60.0
# A Run that comes back whole costs the server and us more than its name and version.
_METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
_METADATA_LIST = _METADATA.replace("Metadata;", "MetadataList;")
_BUSY = frozenset({429, 503})
_TIMED_OUT = 504
_ATTEMPTS = 10


class RefusedError(InputError):
    """The API server refused what the bench cannot do without. `code`: the HTTP status."""

    def __init__(self, verb: str, what: str, response: Response) -> None:
        status = status_of(response, datetime.now(UTC))
        super().__init__(f"the API server refuses to {verb} {what}: {response.status} {status.message}")
        self.code = response.status


class Api:
    """Sends the bench's requests. Except in `get`, a refused request raises `RefusedError`."""

    def __init__(self, transport: Transport, in_flight: int) -> None:
        """Create a client that sends at most `in_flight` requests at a time. Further ones wait."""
        self.transport = transport
        self.own_versions: set[str] = set()
        """The resourceVersions that writes of the bench made."""
        self._in_flight = asyncio.Semaphore(in_flight)

    def lane(self, in_flight: int) -> Api:
        """Create a second client, for requests that must not queue behind those of this one."""
        other = Api(self.transport, in_flight)
        other.own_versions = self.own_versions
        return other

    async def get(self, path: str, query: Query = ()) -> Response:
        """Send a GET request and return the response, whatever its status."""
        return await self._send("GET", path, query=query, accept="application/json")

    async def list(
        self, resource: ApiResource, namespace: str | None = None, query: Query = ()
    ) -> Mapping[str, Any]:
        """List the objects of a namespace, or of all namespaces if none is given."""
        response = await self.get(resource.path(namespace), query)
        listed: dict[str, Any] = from_json(_accepted("list", resource, response).body)
        return listed

    async def create(
        self, resource: ApiResource, body: ObjectDict, namespace: str | None = None
    ) -> ObjectDict:
        """Create an object, and return its metadata."""
        response = await self._send("POST", resource.path(namespace), body)
        return self._metadata(_accepted("create", resource, response))

    async def patch_status(
        self, resource: ApiResource, namespace: str, name: str, body: ObjectDict
    ) -> ObjectDict:
        """Merge a patch into the status of an object, and return the object's metadata."""
        response = await self._send("PATCH", resource.path(namespace, name, "status"), body)
        return self._metadata(_accepted("patch", resource, response))

    async def delete(self, resource: ApiResource, namespace: str | None, name: str) -> None:
        """Delete an object, if it is there."""
        response = await self._send("DELETE", resource.path(namespace, name))
        if response.status != GONE:
            _accepted("delete", resource, response)

    async def delete_all(self, resource: ApiResource, namespace: str, query: Query = ()) -> None:
        """Delete the objects of a namespace that `query` selects, and retry while any remain."""
        options = (*query, ("gracePeriodSeconds", "0"))
        for _ in range(_ATTEMPTS):
            # A deletion that exceeds the server's timeout is only partly done.
            with suppress(MaybeSentError):
                response = await self._send("DELETE", resource.path(namespace), None, options, _METADATA_LIST)
                if response.status != _TIMED_OUT:
                    _accepted("delete", resource, response)
            remaining = await self.list(resource, namespace, (*query, ("limit", "1")))
            if not remaining.get("items"):
                return
        raise InputError(f"{resource.title} of {namespace} still exist after {_ATTEMPTS} deletions")

    async def _send(
        self,
        method: str,
        path: str,
        body: ObjectDict | None = None,
        query: Query = (),
        accept: str = _METADATA,
    ) -> Response:
        headers = {"accept": accept}
        if method == "PATCH":
            headers["content-type"] = "application/merge-patch+json"
        call = Call(
            method=method,
            path=path,
            query=query,
            headers=headers,
            body=None if body is None else json.dumps(body, separators=(",", ":")).encode(),
            timeout_seconds=TIMEOUT_SECONDS,
        )
        for _ in range(_ATTEMPTS):
            async with self._in_flight:
                response = await self.transport.request(call)
            if response.status not in _BUSY:
                break
            retry_after = status_of(response, datetime.now(UTC)).retry_after
            await asyncio.sleep(min(retry_after or 1.0, 5.0))
        return response

    def _metadata(self, response: Response) -> ObjectDict:
        """Return the metadata of a written object, and record its version as the bench's own."""
        metadata: ObjectDict = from_json(response.body)["metadata"]
        self.own_versions.add(metadata["resourceVersion"])
        return metadata


def _accepted(verb: str, resource: ApiResource, response: Response) -> Response:
    if response.status not in (200, 201, 202):
        raise RefusedError(verb, resource.title, response)
    return response


# Checks of the server before it is loaded


def check_loopback(connection: Connection) -> None:
    """Raise `InputError` unless the server is on this machine."""
    host = urlsplit(connection.server).hostname or ""
    if connection.proxy is not None or not is_loopback(host):
        where = "not on this machine" if connection.proxy is None else "behind a proxy"
        raise InputError(
            f"{connection.server} ({connection.origin}) is {where}, and a bench loads a"
            " server as hard as it can: add --yes-load-this-cluster if that is what you want"
        )


async def check_crds(api: Api, kubectl: str) -> None:
    """Raise `InputError` if Runs are not served. Its advice uses `kubectl`, the command for this cluster."""
    response = await api.get(f"/apis/{RUNS.group}/{RUNS.version}")
    resources = from_json(response.body)["resources"] if response.status == 200 else []
    names = [resource["name"] for resource in resources]
    if not {RUNS.plural, f"{RUNS.plural}/status"} <= set(names):
        raise InputError(
            f"the API server does not serve {RUNS.title}:"
            f" install the CRDs with {kubectl} apply -f deploy/crds"
        )


async def version_of(api: Api) -> str:
    """Ask the server for its version. Return an empty string if it gives none."""
    response = await api.get("/version")
    return str(from_json(response.body).get("gitVersion", "")) if response.status == 200 else ""


# Tasks side by side: the first that fails ends them all, and its error is the one that is raised


async def together(work: Iterable[Coroutine[Any, Any, object]]) -> None:
    """Run the coroutines concurrently, and wait until all are done."""
    async with beside(()) as group:
        for coroutine in work:
            group.create_task(coroutine)


@asynccontextmanager
async def beside(endless: Iterable[Coroutine[Any, Any, None]]) -> AsyncIterator[asyncio.TaskGroup]:
    """Run `endless` in the background during the block; if it fails, the block fails."""
    try:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(coroutine) for coroutine in endless]
            yield group
            for task in tasks:
                task.cancel()
    except BaseExceptionGroup as errors:
        raise first_defect(errors) from errors
