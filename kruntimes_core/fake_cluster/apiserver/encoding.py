"""Encodes responses as JSON or YAML, in the form that the client asks for: objects, metadata or a table.

The JSON of a stored object is cached with the object, so that it is encoded once for all clients.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import Any

import pydantic_core
import yaml

from kruntimes_core.fake_cluster.apiserver.errors import ApiError, not_acceptable
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Resource
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, without
from kruntimes_core.fake_cluster.apiserver.storage import Stored
from kruntimes_core.fake_cluster.apiserver.watch_cache import Event, Page
from kruntimes_core.model.fields import ObjectDict

try:
    from yaml import CSafeDumper as BaseDumper
except ImportError:  # pragma: no cover - depends on how PyYAML was built
    from yaml import SafeDumper as BaseDumper  # type: ignore[assignment]


def encode(value: Any) -> bytes:
    """Encode a value as compact JSON."""
    return pydantic_core.to_json(value)


def decode(body: bytes) -> Any:
    """Parse a JSON text. Raises `ValueError` if it is invalid."""
    return pydantic_core.from_json(body, allow_inf_nan=False)


# These strings need quotes, because other YAML parsers, such as Go's, read them as numbers or booleans.
_AMBIGUOUS_STRING = re.compile(r"[-+]?\.?[0-9][0-9_.]*([eE][-+]?[0-9]+)?|0[xob][0-9a-fA-F_]+|[yYnN]")


class _Dumper(BaseDumper):
    """PyYAML's safe dumper, changed to quote ambiguous strings and to write no aliases."""

    def ignore_aliases(self, data: Any) -> bool:
        """Return True, so that a value that occurs twice is written twice."""
        return True


def _represent_string(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    style = '"' if _AMBIGUOUS_STRING.fullmatch(text) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style=style)


_Dumper.add_representer(str, _represent_string)


def encode_yaml(value: Any) -> bytes:
    """Encode a value as YAML with sorted keys, as a kube-apiserver does."""
    text: str = yaml.dump(value, Dumper=_Dumper, allow_unicode=True)
    return text.encode()


def encode_stored(resource: Resource, stored: Stored) -> bytes:
    """Encode a stored object as JSON, in the API version of this resource."""
    return _encode_cached(stored, resource.api_version, lambda: resource.strategy.from_storage(stored.object))


def encode_item(resource: Resource, stored: Stored) -> bytes:
    """Encode a stored object as an item of a list, where built-in kinds omit `kind` and `apiVersion`."""
    if not resource.typed:
        return encode_stored(resource, stored)
    from_storage = resource.strategy.from_storage
    name = f"{resource.api_version} item"
    return _encode_cached(stored, name, lambda: without(from_storage(stored.object), "kind", "apiVersion"))


def encode_list(kind: str, api_version: str, metadata: ObjectDict, items: Iterable[bytes]) -> bytes:
    """Build the JSON of a list from items that are encoded already."""
    head = encode({"kind": kind, "apiVersion": api_version, "metadata": metadata})
    return b'%b,"items":[%b]}' % (head[:-1], b",".join(items))


def encode_event(kind: str, obj: bytes) -> bytes:
    """Build one line of a watch from the type of the event and the encoded object."""
    return b'{"type":"%b","object":%b}\n' % (kind.encode(), obj)


def _encode_cached(stored: Stored, name: str, make: Any) -> bytes:
    """Return the JSON that is cached under `name`. On the first call, encode the result of `make`."""
    encoded = stored.encoded.get(name)
    if encoded is None:
        encoded = encode(make())
        stored.encoded[name] = encoded
    return encoded


META = "meta.k8s.io/v1"


class Form(Enum):
    """The form in which a response presents objects."""

    OBJECT = "Object"
    TABLE = "Table"
    METADATA = "PartialObjectMetadata"
    METADATA_LIST = "PartialObjectMetadataList"


@dataclass(frozen=True, slots=True)
class Renderer:
    """Encodes the objects of one response in the form that the client asked for.

    include: how much of the object a table row contains: `Object`, `Metadata` or `None`.
    """

    resource: Resource
    form: Form
    now: Callable[[], datetime]
    include: str = "Metadata"

    def one(self, stored: Stored) -> bytes:
        """Encode a single object. Raises `ApiError` (500) if the client asked for a list of metadata."""
        if self.form is Form.OBJECT:
            return encode_stored(self.resource, stored)
        if self.form is Form.METADATA_LIST:
            raise ApiError(500, "", "a single object has no list of metadata")
        if self.form is Form.METADATA:
            return encode(self._partial_metadata(stored.object))
        return encode(self._table_of(stored, with_columns=True))

    def page(self, page: Page) -> bytes:
        """Encode a page of a list. Raises `ApiError` (406) if the client asked for one object's metadata."""
        metadata = self._list_metadata(page)
        if self.form is Form.METADATA:
            raise not_acceptable("a list has no PartialObjectMetadata: accept a PartialObjectMetadataList")
        if self.form is Form.TABLE:
            rows = [self._row(stored) for stored in page.items]
            return encode(self._table(metadata, rows, with_columns=True))
        if self.form is Form.METADATA_LIST:
            items = [encode(self._partial_metadata(stored.object)) for stored in page.items]
            return encode_list("PartialObjectMetadataList", META, metadata, items)
        if not self.resource.typed:
            metadata.setdefault("continue", "")
        items = [encode_item(self.resource, stored) for stored in page.items]
        return encode_list(f"{self.resource.kind}List", self.resource.api_version, metadata, items)

    def event(self, event: Event, *, first: bool) -> bytes:
        """Encode an event as a line of a watch. Only the `first` line of a table defines its columns."""
        if self.form is not Form.TABLE:
            return encode_event(event.type, self.one(event.stored))
        return encode_event(event.type, encode(self._table_of(event.stored, with_columns=first)))

    def bookmark(self, version: int, *, initial_end: bool = False) -> bytes:
        """Encode a bookmark as a line of a watch. With `initial_end`, it ends the initial events."""
        metadata: ObjectDict = {"resourceVersion": str(version)}
        if initial_end:
            metadata["annotations"] = {"k8s.io/initial-events-end": "true"}
        obj = {"kind": self.resource.kind, "apiVersion": self.resource.api_version, "metadata": metadata}
        obj |= self.resource.strategy.zero_fields
        if self.form is Form.METADATA:
            obj = self._partial_metadata(obj)
        elif self.form is Form.TABLE:
            # The bookmark of a table is an empty row, which clients skip.
            obj = self._table(metadata, [self._row(Stored(obj, version))], with_columns=False)
        return encode_event("BOOKMARK", encode(obj))

    def _list_metadata(self, page: Page) -> ObjectDict:
        metadata: ObjectDict = {"resourceVersion": str(page.version)}
        if page.continue_token:
            metadata["continue"] = page.continue_token
        if page.remaining:
            metadata["remainingItemCount"] = page.remaining
        return metadata

    def _partial_metadata(self, obj: ObjectDict) -> ObjectDict:
        return {"kind": Form.METADATA.value, "apiVersion": META, "metadata": metadata_of(obj)}

    def _table_of(self, stored: Stored, *, with_columns: bool) -> ObjectDict:
        metadata = {"resourceVersion": str(stored.version)}
        return self._table(metadata, [self._row(stored)], with_columns=with_columns)

    def _table(self, metadata: ObjectDict, rows: Sequence[ObjectDict], *, with_columns: bool) -> ObjectDict:
        columns = [column.as_object() for column in self.resource.columns] if with_columns else None
        return {
            "kind": "Table",
            "apiVersion": META,
            "metadata": metadata,
            "columnDefinitions": columns,
            "rows": rows,
        }

    def _row(self, stored: Stored) -> ObjectDict:
        now = self.now()
        cells = [column.cell(stored.object, now) for column in self.resource.columns]
        obj: ObjectDict | None = None
        if self.include == "Object":
            obj = self.resource.strategy.from_storage(stored.object)
        elif self.include != "None":
            obj = self._partial_metadata(stored.object)
        conditions = self.resource.strategy.row_conditions(stored.object)
        row: ObjectDict = {"cells": cells}
        if conditions:
            row["conditions"] = conditions
        row["object"] = obj
        return row
