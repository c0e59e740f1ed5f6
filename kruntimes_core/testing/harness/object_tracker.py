"""Lets a test read and change the objects of an embedded API server, and checks each write."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from itertools import count
from random import Random
from typing import Any

from kruntimes_core.crds import crds
from kruntimes_core.engine.api_calls import Applied, Found, NotFound, ReadResponse, Refused, Write
from kruntimes_core.fake_cluster.apiserver.errors import ApiError
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import MERGE
from kruntimes_core.fake_cluster.apiserver.objects import with_metadata
from kruntimes_core.fake_cluster.apiserver.patches import merge_patched
from kruntimes_core.fake_cluster.apiserver.requests import AcceptedWrite, Patch
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.fake_cluster.apiserver.storage import StorageEvent, Table
from kruntimes_core.fake_cluster.invariants import ENDED, READERS, Invariant, InvariantChecker, RunVersion
from kruntimes_core.fake_cluster.object_builders import build_namespace
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.status_patches import status_conditions
from kruntimes_core.testing.builders import NAMESPACE, NOW

RUNS = "Run"
PODS = "Pod"
WORKSPACES = "PersistentWorkspace"
PLURALS = {RUNS: "runs", PODS: "pods", WORKSPACES: "persistentworkspaces"}
_ALL_CHANGES = 1_000_000


class BrokenInvariantError(AssertionError):
    """The scheduler overcommitted a Pod, bound a Run twice, bound it to a missing Pod, or the like."""


@dataclass(frozen=True, slots=True)
class Listing:
    """All objects of a kind at one version."""

    version: str
    objects: tuple[ObjectDict, ...]


class ObjectTracker:
    """Objects by kind and name. They are shared with the server: copy one before you change it.

    `api` is the server itself. A scheduler's writes go through it, and are judged by it; what a test
    creates or changes is kept as it is, so that a test can have objects that no client could write.
    """

    def __init__(
        self,
        *,
        now: Callable[[], datetime] = lambda: NOW,
        spell: Callable[[int], str] = str,
        pods_may_go: bool = False,
    ) -> None:
        """Create an API server with the CRDs and the namespace `team-a`.

        spell: formats a resourceVersion, so that a test can have versions that are not plain integers.
        pods_may_go: see `InvariantChecker`.
        """
        numbers = count(1)
        self.api = ApiServer(
            now=now,
            uid=lambda: f"uid-{next(numbers)}",
            source=Random(1),  # noqa: S311 - names, no secrets
            definitions_served=_definitions(),
            history_limit=_ALL_CHANGES,
        )
        self.add_namespace(NAMESPACE)
        self.api.observers.append(self._check)
        self._resources = {kind: self.api.resources.named(plural) for kind, plural in PLURALS.items()}
        self.decoder = Decoder()
        self.invariants = InvariantChecker(pods_may_go=pods_may_go, now=now)
        self.accepted: list[Write] = []
        """Every write of `patch_status` that changed something, in order."""
        self._format_version = spell

    # What a client may do

    def create(self, obj: ObjectDict) -> ObjectDict:
        """Create an object, or replace the one of that name as if it had been deleted before."""
        kind = obj["kind"]
        metadata = obj["metadata"]
        if self.exists(kind, metadata["namespace"], metadata["name"]):
            self.delete(kind, metadata["namespace"], metadata["name"])
        return self._with_test_version(self.api.accept(self._resources[kind], "", None, deepcopy(obj)).object)

    def change(self, kind: str, namespace: str, name: str, patch: Mapping[str, Any]) -> ObjectDict:
        """Change an object by an unguarded merge patch."""
        before = self._stored(kind, namespace, name)
        after = merge_patched(before, deepcopy(dict(patch)))
        return self._with_test_version(self.api.accept(self._resources[kind], "", before, after).object)

    def delete(self, kind: str, namespace: str, name: str) -> None:
        """Delete an object at once."""
        self.api.remove(self._resources[kind], self._stored(kind, namespace, name))

    def patch_status(self, write: Write) -> Applied | Refused:
        """Apply a guarded merge patch of a Run's status, as the scheduler sends it.

        Raises `BrokenInvariantError` after applying a patch that breaks an invariant.
        """
        run_key = (self._resources[RUNS], write.namespace, write.name)
        try:
            before = self.api.get(*run_key)
            body = self._with_server_version(write.body, before)
            after = self.api.patch(*run_key, Patch(MERGE, body), "status").object
        except ApiError as error:
            return Refused(error.code)
        if after is not before:
            self.accepted.append(write)
        return Applied(self._with_test_version(after)["metadata"]["resourceVersion"])

    def add_namespace(self, name: str) -> None:
        """Create a Namespace. Runs, Pods and workspaces need none; Events do."""
        body = build_namespace({"name": name})
        self.api.create(self.api.resources.named("namespaces"), None, body)

    def read(self, namespace: str, name: str) -> ReadResponse:
        """Read the latest version of a Run, as a consistent read does."""
        if not self.exists(RUNS, namespace, name):
            return NotFound()
        obj = self.get(RUNS, namespace, name)
        return Found(self.decoder.run(obj), status_conditions(obj))

    def list(self, kind: str) -> Listing:
        """List all objects of a kind, together with the server's current version."""
        return Listing(self._format_version(self.api.store.version), tuple(self.all(kind)))

    # What a test may look at

    def get(self, kind: str, namespace: str, name: str) -> ObjectDict:
        """Return an object, or raise `KeyError` if it does not exist."""
        return self._with_test_version(self._stored(kind, namespace, name))

    def exists(self, kind: str, namespace: str, name: str) -> bool:
        """Return whether the server has this object."""
        return self._table(kind).get((namespace, name)) is not None

    def all(self, kind: str) -> Iterator[ObjectDict]:
        """Iterate over all objects of a kind, in the order of their names."""
        return (self._with_test_version(stored.object) for stored in self._table(kind).now())

    def changes(self, kind: str, since: int = 0) -> Sequence[StorageEvent]:
        """Return the changes to objects of a kind after the version `since`, in order."""
        return self._table(kind).history.after(since)

    def told(self, change: StorageEvent) -> ObjectDict:
        """Return the object of a change's watch event: its new state, or its last state if deleted."""
        return self._with_test_version(change.reported.object)

    # Helpers

    def _table(self, kind: str) -> Table:
        return self.api.table(self._resources[kind])

    def _stored(self, kind: str, namespace: str, name: str) -> ObjectDict:
        found = self._table(kind).get((namespace, name))
        if found is None:
            raise KeyError(f"{kind} {namespace}/{name}")
        return found.object

    def _with_test_version(self, obj: ObjectDict) -> ObjectDict:
        """Return the object with its resourceVersion in the format that the test chose."""
        version = self._format_version(int(obj["metadata"]["resourceVersion"]))
        return with_metadata(obj, resourceVersion=version) if self._format_version is not str else obj

    def _with_server_version(self, body: Mapping[str, Any], before: ObjectDict) -> Mapping[str, Any]:
        """Convert the resourceVersion in a patch from the test's format back to the server's.

        Raises `ApiError` if it is not the version of the stored object `before`.
        """
        metadata = dict(body.get("metadata", {}))
        guard = metadata.get("resourceVersion")
        if guard is not None:
            if guard != self._with_test_version(before)["metadata"]["resourceVersion"]:
                raise ApiError(409, "Conflict", "the object has been modified")
            metadata["resourceVersion"] = before["metadata"]["resourceVersion"]
        return {**body, "metadata": metadata}

    def _check(self, write: AcceptedWrite) -> None:
        """Pass a write to the invariant checker, and raise `BrokenInvariantError` for a violation."""
        reader = READERS.get(write.plural)
        obj = write.after or write.before
        if reader is not None and obj is not None:
            # Only a scheduler writes a status through the server; all else is done by the test.
            version = reader(obj, gone=write.after is None)
            violations = self.invariants.take(version, judged=write.subresource == "status")
            # A scheduler does end Runs: those that are cancelled or cannot be read.
            ended = isinstance(version, RunVersion) and version.phase in ENDED
            broken = [
                violation.text
                for violation in violations
                if not (ended and violation.invariant is Invariant.RUN_LOST)
            ]
            if broken:
                raise BrokenInvariantError("; ".join(broken))


@cache
def _definitions() -> list[ObjectDict]:
    return crds()
