"""The kinds that are served, and their strategies: what differs between them when an object is written.

A `Resource` describes one kind in one API version. For each write, the server calls the resource's
`Strategy`: first `decode` and `to_storage`, then a `prepare_*` method that sets the fields that the client
may not set, and last a `problems_of_*` method that validates the result. No method changes its arguments.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import FieldError
from kruntimes_core.fake_cluster.apiserver.metadata import (
    NameProblems,
    problems_of_changed,
    problems_of_new,
    problems_of_subdomain,
)
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of
from kruntimes_core.fake_cluster.apiserver.selectors import METADATA, Readers
from kruntimes_core.fake_cluster.apiserver.table_printers import PrinterColumn
from kruntimes_core.model.fields import ObjectDict


@dataclass(frozen=True, slots=True)
class Decoded:
    """A decoded object, and the paths of the unknown fields that were dropped from it."""

    object: ObjectDict
    unknown: tuple[str, ...] = ()


class Strategy:
    """How objects of one kind are read, prepared, validated, kept and deleted."""

    table: str
    """The name of the table in which the objects are stored."""
    creates_on_update = False
    """Whether a PUT creates the object if it does not exist."""
    updates_unconditionally = False
    """Whether a PUT may come without a resourceVersion."""
    returns_deleted = False
    """Whether a deletion responds with the object instead of a Status."""
    zero_fields: ObjectDict = {}  # noqa: RUF012 - objects are never changed
    """The fields that Go writes beside the metadata of an empty object, as in a bookmark."""
    name_problems: NameProblems = staticmethod(problems_of_subdomain)

    def __init__(self, table: str) -> None:
        self.table = table

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Decode an object that a client sent, and fill in its defaults.

        old: the object that it replaces, or None for a new one.
        Raises `Misshapen` when a field has a type that cannot be read at all.
        """
        raise NotImplementedError

    def from_storage(self, obj: ObjectDict) -> ObjectDict:
        """Convert a stored object to the form in which this resource serves it."""
        return obj

    def to_storage(self, obj: ObjectDict) -> ObjectDict:
        """Convert an object of this resource to the form in which it is stored."""
        return obj

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Return the object to store for a create, without the fields that a client may not set."""
        return obj

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Return the object to store for a PUT or a PATCH of the object itself."""
        return obj

    def prepare_status(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Return the object to store for a PUT or a PATCH of the subresource `status`. The spec stays."""
        return {**obj, "spec": old["spec"]}

    def problems_of_new(self, obj: ObjectDict) -> Iterable[FieldError]:
        """Validate a new object, and yield its errors."""
        yield from problems_of_new(metadata_of(obj), self.name_problems)
        yield from self.problems(obj, None)

    def problems_of_update(self, obj: ObjectDict, old: ObjectDict) -> Iterable[FieldError]:
        """Validate an update of the object itself, and yield its errors."""
        yield from problems_of_changed(metadata_of(obj), metadata_of(old))
        yield from self.problems(obj, old)

    def problems_of_status(self, obj: ObjectDict, old: ObjectDict) -> Iterable[FieldError]:
        """Validate an update of the status, and return its errors."""
        return self.problems_of_update(obj, old)

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Return the errors outside the metadata. `old` is None for a new object."""
        return iter(())

    def warnings(self, obj: ObjectDict, old: ObjectDict | None) -> tuple[str, ...]:
        """Return the warnings that the client gets about an object. `old` is None for a new object."""
        return ()

    def row_conditions(self, obj: ObjectDict) -> list[ObjectDict]:
        """Return the conditions of the object's row in a table."""
        return []

    def blocks_deletion(self, obj: ObjectDict) -> bool:
        """Return whether anything besides the grace period and `metadata.finalizers` blocks a deletion."""
        return False

    def grace_seconds(self, obj: ObjectDict, wanted: int | None) -> int | None:
        """Return the grace period of a deletion that asks for `wanted`, or None if this kind has none."""
        return None


def next_generation(obj: ObjectDict, old: ObjectDict, changed: bool) -> ObjectDict:
    """Return the object with the generation of `old`, raised by one if `changed` is true."""
    generation = metadata_of(old).get("generation", 0) + (1 if changed else 0)
    return {**obj, "metadata": {**metadata_of(obj), "generation": generation}} if generation else obj


MERGE = "application/merge-patch+json"
JSON_PATCH = "application/json-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"


@dataclass(frozen=True, slots=True)
class Resource:
    """One kind in one API version, with its names, its strategy and the columns of its table."""

    group: str
    version: str
    plural: str
    singular: str
    kind: str
    strategy: Strategy
    columns: tuple[PrinterColumn, ...]
    namespaced: bool = True
    has_status: bool = False
    has_finalize: bool = False
    """Whether a PUT of its subresource `finalize` sets the finalizers of its spec."""
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    verbs: tuple[str, ...] = (
        "create",
        "delete",
        "deletecollection",
        "get",
        "list",
        "patch",
        "update",
        "watch",
    )
    fields: Readers = field(default_factory=lambda: METADATA)
    """The fields that a field selector may use."""
    typed: bool = True
    """Whether the kind is a Go type of the API server, not a custom resource."""
    schema: Mapping[str, Any] | None = None
    """The `openAPIV3Schema` of a custom resource."""

    @property
    def api_version(self) -> str:
        """The group and version, as in the `apiVersion` of an object."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def subresources(self) -> Mapping[str, tuple[str, ...]]:
        """The verbs of each subresource."""
        verbs = {"finalize": ("update",)} if self.has_finalize else {}
        return {**verbs, "status": ("get", "patch", "update")} if self.has_status else verbs

    @property
    def patch_types(self) -> tuple[str, ...]:
        """The media types of the patches that the resource accepts."""
        return (JSON_PATCH, MERGE, STRATEGIC) if self.typed else (JSON_PATCH, MERGE)

    @property
    def path(self) -> str:
        """The path of its group and version, without a slash in front."""
        return f"apis/{self.api_version}" if self.group else f"api/{self.version}"


Name = tuple[str, str, str]
"""The group, version and plural that identify a resource."""


class Resources:
    """All resources that are served, by their names."""

    def __init__(self, resources: Iterable[Resource]) -> None:
        self._by_name: dict[Name, Resource] = {}
        for resource in resources:
            self.add(resource)

    def add(self, resource: Resource) -> None:
        """Add a resource, replacing any with the same group, version and plural."""
        self._by_name[resource.group, resource.version, resource.plural] = resource

    def find(self, group: str, version: str, plural: str) -> Resource | None:
        """Return the resource with this group, version and plural, or None."""
        return self._by_name.get((group, version, plural))

    def named(self, plural: str, group: str | None = None) -> Resource:
        """Return the first resource with this plural, in the given API group or in any.

        Raises `KeyError` when there is none.
        """
        for resource in self:
            if resource.plural == plural and group in (None, resource.group):
                return resource
        raise KeyError(f"no resource {plural!r} is served")

    def __iter__(self) -> Iterator[Resource]:
        return iter(tuple(self._by_name.values()))
