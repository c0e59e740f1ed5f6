"""Kinds that are Go types of a kube-apiserver: objects are decoded with a schema of field names and types.

A field of a wrong type cannot be read at all. Times are written anew as Go writes them: UTC, whole seconds,
or six digits for a MicroTime.
"""

from collections.abc import Mapping
from copy import deepcopy
from functools import cache
from importlib.resources import files
from typing import Any

import yaml

from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, Strategy
from kruntimes_core.fake_cluster.apiserver.metadata import Misshapen, clean_metadata
from kruntimes_core.fake_cluster.apiserver.schema import SchemaNode, child, index, json_type, read_schema
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.times import format_time, micro_time, parse_time

_LIMITS = {"int32": 2**31, "int64": 2**63}
_MICRO_TIME = "micro-time"


@cache
def read_schemas() -> Mapping[str, SchemaNode]:
    """Load the schemas of the built-in kinds from `schemas.yaml`, and return them by kind."""
    text = files(__package__).joinpath("schemas.yaml").read_text("utf-8")
    schemas: Mapping[str, Any] = yaml.safe_load(text)
    return {name: read_schema(schema) for name, schema in schemas.items() if name[0].isupper()}


class TypedStrategy(Strategy):
    """Reads an object with the schema of its Go type."""

    def __init__(self, table: str, schema: SchemaNode) -> None:
        super().__init__(table)
        self._schema = schema

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Clean the metadata, drop unknown fields, normalize times, and fill in defaults."""
        unknown: list[str] = []
        decoded = _read_value(self._schema, obj, "", unknown)
        metadata = clean_metadata(obj.get("metadata"), unknown)
        return Decoded({**decoded, "metadata": metadata}, tuple(unknown))


def _read_value(node: SchemaNode, value: Any, path: str, unknown: list[str]) -> Any:
    """Return `value` as the Go type would store it: known fields, times rewritten, defaults, no nulls.

    The paths of unknown fields are appended to `unknown`. Raises `Misshapen` for a value of the wrong type.
    """
    if node.types and json_type(value) not in node.types:
        raise Misshapen(f"{path} must be of type {' or '.join(sorted(node.types))}, not {value!r}")
    if isinstance(value, dict) and "object" in node.types:
        return _read_object(node, value, path, unknown)
    if isinstance(value, list) and node.items is not None:
        items = (item for item in value if item is not None)
        return [
            _read_value(node.items, item, index(path, position), unknown)
            for position, item in enumerate(items)
        ]
    if node.format in _LIMITS and not -_LIMITS[node.format] <= value < _LIMITS[node.format]:
        raise Misshapen(f"{path} must be an {node.format}, not {value}")
    if node.format in ("date-time", _MICRO_TIME):
        return _read_time(value, path, micro=node.format == _MICRO_TIME)
    return value


def _read_object(node: SchemaNode, value: ObjectDict, path: str, unknown: list[str]) -> ObjectDict:
    kept: ObjectDict = {}
    for name, field_value in value.items():
        field_node = node.properties.get(name, node.values)
        if field_node is None:
            if node.open:
                kept[name] = field_value
            else:
                unknown.append(child(path, name))
        elif field_value is not None:
            kept[name] = _read_value(field_node, field_value, child(path, name), unknown)
    for name, field_node in node.properties.items():
        if field_node.has_default and name not in kept:
            default = deepcopy(field_node.default)
            kept[name] = default if default is None else _read_value(field_node, default, "", [])
    return kept


def _read_time(text: str, path: str, *, micro: bool) -> str:
    moment = parse_time(text)
    fraction = text[len("2006-01-02T15:04:05") :]
    if moment is None:
        raise Misshapen(f"{path} must be an RFC 3339 time, not {text!r}")
    if not micro:
        return format_time(moment)
    if len(fraction) < 8 or fraction[0] != "." or not fraction[1:7].isdigit():
        raise Misshapen(f"{path} must be a time with six digits of a second, not {text!r}")
    return micro_time(moment)
