"""Reads a structural schema into a tree of nodes, and uses it to prune objects and fill in defaults.

Only what a CustomResourceDefinition may contain is read; `anyOf` is understood as the API server's own
int-or-string form, the only use that a structural schema of ours makes of it.
"""

import re
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from kruntimes_core.model.fields import ObjectDict


def child(path: str, name: str) -> str:
    """Return the path of the field `name` in the object at `path`."""
    return f"{path}.{name}" if path else name


def index(path: str, position: int) -> str:
    """Return the path of an item in the list at `path`."""
    return f"{path}[{position}]"


_LIMITS = (
    ("number", "minimum", "maximum"),
    ("string", "minLength", "maxLength"),
    ("array", "minItems", "maxItems"),
    ("object", "minProperties", "maxProperties"),
)
_CLASS_OR_ESCAPE_OR_END = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\$")


@dataclass(frozen=True, slots=True)
class ValidationRule:
    """An entry of `x-kubernetes-validations`. Its error is reported at `field_path`, such as `.a.b`."""

    text: str
    message: str
    field_path: str
    reason: str


@dataclass(frozen=True, slots=True)
class SchemaNode:
    """The schema of one value in an object, with the nodes of the value's fields or items."""

    types: frozenset[str]
    nullable: bool = False
    format: str = ""
    enum: tuple[Any, ...] | None = None
    limits: Mapping[str, tuple[float | None, float | None]] = field(default_factory=dict)
    """The least and the greatest number, length, or count of items or fields, by the JSON type."""
    pattern: str = ""
    matcher: re.Pattern[str] | None = None
    required: tuple[str, ...] = ()
    properties: Mapping[str, SchemaNode] = field(default_factory=dict)
    values: SchemaNode | None = None
    """The node of every value of a map (`additionalProperties`)."""
    items: SchemaNode | None = None
    open: bool = False
    """Whether fields that the schema does not list are kept."""
    list_keys: tuple[str, ...] = ()
    """The keys of a list that is a map; empty for other lists."""
    is_set: bool = False
    has_default: bool = False
    default: Any = None
    defaults_below: bool = False
    """Whether any node below this one has a default. If none has, `fill` skips the value."""
    rules: tuple[ValidationRule, ...] = ()
    has_rules: bool = False
    """Whether this node or any below it has rules. If none has, `broken_rules` skips the value."""


def read_schema(schema: Mapping[str, Any]) -> SchemaNode:
    """Convert an `openAPIV3Schema` to a tree of nodes, and return its root."""
    properties = {name: read_schema(subschema) for name, subschema in schema.get("properties", {}).items()}
    additional = schema.get("additionalProperties")
    values = read_schema(additional) if isinstance(additional, dict) else None
    items = read_schema(schema["items"]) if "items" in schema else None
    list_type = schema.get("x-kubernetes-list-type")
    pattern = schema.get("pattern", "")
    rules = tuple(map(_validation_rule, schema.get("x-kubernetes-validations", ())))
    children = [*properties.values(), *(node for node in (values, items) if node is not None)]
    return SchemaNode(
        types=_types(schema),
        nullable=bool(schema.get("nullable")),
        format=schema.get("format", ""),
        enum=tuple(schema["enum"]) if "enum" in schema else None,
        limits={
            name: (schema.get(least), schema.get(greatest))
            for name, least, greatest in _LIMITS
            if least in schema or greatest in schema
        },
        pattern=pattern,
        matcher=re.compile(_python_pattern(pattern)) if pattern else None,
        required=tuple(schema.get("required", ())),
        properties=properties,
        values=values,
        items=items,
        open=bool(schema.get("x-kubernetes-preserve-unknown-fields")) or additional is True,
        list_keys=tuple(schema.get("x-kubernetes-list-map-keys", ())) if list_type == "map" else (),
        is_set=list_type == "set",
        has_default="default" in schema,
        default=schema.get("default"),
        defaults_below=any(node.has_default or node.defaults_below for node in children),
        rules=rules,
        has_rules=bool(rules) or any(node.has_rules for node in children),
    )


def _types(schema: Mapping[str, Any]) -> frozenset[str]:
    if schema.get("x-kubernetes-int-or-string"):
        return frozenset({"integer", "string"})
    return frozenset({schema["type"]}) if "type" in schema else frozenset()


def _python_pattern(pattern: str) -> str:
    """Translate an RE2 pattern for Python, whose `$` would also match before a final newline."""
    return _CLASS_OR_ESCAPE_OR_END.sub(
        lambda match: r"\Z" if match.group() == "$" else match.group(), pattern
    )


def _validation_rule(entry: Mapping[str, Any]) -> ValidationRule:
    text = entry["rule"].strip()
    message = entry.get("message") or f"failed rule: {text}"
    return ValidationRule(text, message, entry.get("fieldPath", ""), entry.get("reason", "FieldValueInvalid"))


def json_type(value: Any) -> str:
    """Return the name that schemas use for the JSON type of a value."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, int):
        return "integer"
    if isinstance(value, float):
        return "number"
    if isinstance(value, str):
        return "string"
    return "array" if isinstance(value, list) else "object"


# Pruning

_EMPTY_SCHEMA = SchemaNode(types=frozenset())


def prune(node: SchemaNode, value: Any, old: Any, path: str, unknown: list[str]) -> Any:
    """Return `value` without unknown fields and needless nulls, or the same object if it has none.

    old: the previous value. A part that `value` shares with it is pruned already, and is skipped.
    unknown: a list to which the paths of unknown fields are appended.
    """
    if value is old:
        return value
    if isinstance(value, dict):
        return _prune_object(node, value, old if isinstance(old, dict) else {}, path, unknown)
    if isinstance(value, list) and not (node.open and node.items is None):
        item_node = node.items or _EMPTY_SCHEMA
        items = [
            prune(item_node, item, None, index(path, position), unknown)
            for position, item in enumerate(value)
        ]
        changed = any(new is not item for new, item in zip(items, value, strict=True))
        return items if changed else value
    if type(value) is float and "integer" in node.types and value.is_integer():
        # `2.0` is the integer 2, and is returned as such.
        return int(value)
    return value


def _prune_object(
    node: SchemaNode, value: ObjectDict, old: ObjectDict, path: str, unknown: list[str]
) -> ObjectDict:
    kept: ObjectDict = {}
    changed = False
    for name, field_value in value.items():
        field_node = node.properties.get(name, node.values)
        if field_node is None:
            if node.open:
                kept[name] = field_value
            else:
                unknown.append(child(path, name))
                changed = True
            continue
        if field_value is None and not field_node.nullable and not field_node.has_default:
            changed = True
            continue
        kept[name] = prune(field_node, field_value, old.get(name), child(path, name), unknown)
        changed = changed or kept[name] is not field_value
    return kept if changed else value


# Defaulting


def fill(node: SchemaNode, value: Any, old: Any) -> Any:
    """Return `value` with the schema's defaults, or the same object if none is missing.

    old: the previous value. A part that `value` shares with it has its defaults already, and is skipped.
    """
    if value is old or not node.defaults_below:
        return value
    if isinstance(value, dict):
        return _fill_object(node, value, old if isinstance(old, dict) else {})
    if isinstance(value, list) and node.items is not None:
        items = [fill(node.items, item, None) for item in value]
        changed = any(new is not item for new, item in zip(items, value, strict=True))
        return items if changed else value
    return value


def _fill_object(node: SchemaNode, value: ObjectDict, old: ObjectDict) -> ObjectDict:
    changes: ObjectDict = {}
    for name, field_node in node.properties.items():
        field_value = value.get(name)
        if field_value is None and field_node.has_default and (name not in value or not field_node.nullable):
            field_value = deepcopy(field_node.default)
        filled = fill(field_node, field_value, old.get(name)) if field_value is not None else field_value
        if filled is not value.get(name) or (field_node.has_default and name not in value):
            changes[name] = filled
    if node.values is not None:
        for name, field_value in value.items():
            filled = fill(node.values, field_value, old.get(name))
            if filled is not field_value:
                changes[name] = filled
    return {**value, **changes} if changes else value
