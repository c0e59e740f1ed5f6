"""The embedded API server on a thread of its own, for tests that talk HTTP to it and are not async."""

import asyncio
import json
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from kruntimes_core.dev.kubeconfig import kubeconfig
from kruntimes_core.fake_cluster.apiserver.http.embedded import EmbeddedServer
from kruntimes_core.fake_cluster.object_builders import build_namespace
from kruntimes_core.model.encode import API_VERSION
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.testing.builders import NAMESPACE

_TIMEOUT_SECONDS = 20
_GROUP_PATHS = {
    "Namespace": "api/v1",
    "Pod": "api/v1",
    "Event": "apis/events.k8s.io/v1",
    "Lease": "apis/coordination.k8s.io/v1",
}


@dataclass(frozen=True, slots=True)
class ServedApi:
    """The API server of `kruntimes dev`, on loopback, which the fixture `api_server` provides.

    It has the CRDs and the namespace `team-a`, but no scheduler and no simulated Pods. Use it to test a
    controller or a command. If the server refuses a request, the methods raise `ValueError` with its message.
    """

    url: str
    """The server's address. It asks for no credentials."""
    kubeconfig: Path
    """The path of a kubeconfig for kubectl, a client library or `kruntimes scheduler`."""

    def create(self, obj: ObjectDict) -> ObjectDict:
        """Create an object, write its status if it has one, and return it with the server's UID."""
        metadata = {key: value for key, value in obj["metadata"].items() if key != "resourceVersion"}
        path = _collection_path(obj["kind"], metadata.get("namespace", NAMESPACE))
        created = self._request("POST", path, obj | {"metadata": metadata})
        # Every new object is Pending. To write that again could undo the bind of a fast scheduler.
        if obj.get("status") in (None, {"phase": "Pending"}):
            return created
        return self._request(
            "PATCH", f"{path}/{created['metadata']['name']}/status", {"status": obj["status"]}
        )

    def get(self, kind: str, name: str, namespace: str = NAMESPACE) -> ObjectDict:
        """Read an object. `kind` is as in a manifest, such as `Run`."""
        return self._request("GET", f"{_collection_path(kind, namespace)}/{name}")

    def _request(self, method: str, path: str, body: ObjectDict | None = None) -> ObjectDict:
        """Send a request and return the decoded response. Raise `ValueError` if the server refuses it."""
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with closing(
            HTTPConnection(self.url.removeprefix("http://"), timeout=_TIMEOUT_SECONDS)
        ) as connection:
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": media_type})
            response = connection.getresponse()
            text = response.read().decode()
        document: ObjectDict = json.loads(text) if text.startswith("{") else {"message": text.strip()}
        if response.status >= HTTPStatus.BAD_REQUEST:
            raise ValueError(f"{method} {path}: {response.status}: {document['message']}")
        return document


def _collection_path(kind: str, namespace: str) -> str:
    """Return the URL path of the collection that has the objects of this kind."""
    namespaces = f"/{_GROUP_PATHS.get(kind, f'apis/{API_VERSION}')}/namespaces"
    return namespaces if kind == "Namespace" else f"{namespaces}/{namespace}/{kind.lower()}s"


@contextmanager
def serve_api(folder: Path) -> Iterator[ServedApi]:
    """Run an API server with the CRDs and the namespace `team-a` until the block ends.

    Its kubeconfig is written into `folder`.
    """

    @asynccontextmanager
    async def served() -> AsyncIterator[ServedApi]:
        async with EmbeddedServer() as server:
            yield ServedApi(server.url, folder / "kubeconfig")

    with in_thread(served()) as api, kubeconfig(api.kubeconfig, api.url):
        api.create(build_namespace({"name": NAMESPACE}))
        yield api


@contextmanager
def in_thread[T](server: AbstractAsyncContextManager[T]) -> Iterator[T]:
    """Run a server's async context on a background thread for the duration of the block."""
    started: Future[tuple[T, asyncio.AbstractEventLoop]] = Future()
    ended = asyncio.Event()

    async def serve() -> None:
        async with server as entered:
            started.set_result((entered, asyncio.get_running_loop()))
            await ended.wait()

    thread = threading.Thread(target=asyncio.run, args=(serve(),), daemon=True)
    thread.start()
    entered, loop = started.result(_TIMEOUT_SECONDS)
    try:
        yield entered
    finally:
        loop.call_soon_threadsafe(ended.set)
        thread.join(_TIMEOUT_SECONDS)
