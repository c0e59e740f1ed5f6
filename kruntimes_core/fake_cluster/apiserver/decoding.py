"""Decodes the body of a write, or the result of a patch, into an object of its resource."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import (
    OMITTED,
    ApiError,
    bad_request,
    internal,
    invalid,
    invalid_object,
)
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, Resource
from kruntimes_core.fake_cluster.apiserver.metadata import Misshapen
from kruntimes_core.fake_cluster.apiserver.requests import IGNORE, STRICT, WriteOptions
from kruntimes_core.fake_cluster.apiserver.schema import child, index
from kruntimes_core.model.fields import ObjectDict


def read(resource: Resource, body: Any, old: ObjectDict | None, options: WriteOptions) -> Decoded:
    """Decode the body of a create or an update. Raises `ApiError` (400) if it does not fit the resource."""
    body = _with_checked_kind(resource, body)
    try:
        previous = resource.strategy.from_storage(old) if old is not None else None
        decoded = resource.strategy.decode(body, previous)
    except Misshapen as problem:
        raise bad_request(f"the body is not a valid {resource.kind}: {problem}") from problem
    field_problems = _field_problems(decoded, options)
    if options.field_validation == STRICT and field_problems:
        raise bad_request(f"the body is not a valid {resource.kind}: {', '.join(field_problems)}")
    return decoded


def _with_checked_kind(resource: Resource, body: Any) -> ObjectDict:
    """Check the body's kind and apiVersion, and return the body with both. Raises `ApiError` (400).

    The body of a built-in kind may omit them, because the path of the request implies them.
    """
    if not isinstance(body, dict | None):
        raise bad_request(f"the body must be an object of the kind {resource.kind}, not {body!r}")
    obj: ObjectDict = body or {}
    for name, expected in (("apiVersion", resource.api_version), ("kind", resource.kind)):
        given = obj.get(name)
        if resource.typed and not given:
            obj = {**obj, name: expected}
        # A custom resource with the wrong kind is invalid; its strategy reports that.
        elif given != expected and not (given and name == "kind" and not resource.typed):
            raise bad_request(f"{name} must be {expected}, not {given}" if given else f"{name} is required")
    return obj


def read_patched(
    resource: Resource, patched: ObjectDict, previous: ObjectDict, options: WriteOptions
) -> Decoded:
    """Decode a patched object. Raises `ApiError` (422, 500) if it no longer fits this resource."""
    for name, expected in (("kind", resource.kind), ("apiVersion", resource.api_version)):
        if not resource.typed and not patched.get(name):
            raise internal(f"the patch leaves the object without {name}")
        if resource.typed and patched.get(name) != expected:
            raise _bad_patch(f"{name} must be {expected}")
    try:
        decoded = resource.strategy.decode(patched, previous)
    except Misshapen as problem:
        raise _bad_patch(str(problem)) from problem
    if decoded.unknown and options.field_validation == STRICT:
        raise _bad_patch(", ".join(_field_problems(decoded, options)))
    return decoded


def _bad_patch(problem: str) -> ApiError:
    return invalid_object("", "", "", [invalid("patch", OMITTED, problem)])


def _field_problems(decoded: Decoded, options: WriteOptions) -> tuple[str, ...]:
    return (
        *(f'duplicate field "{path}"' for path in options.repeated),
        *(f'unknown field "{path}"' for path in decoded.unknown),
    )


def warnings_of(decoded: Decoded, options: WriteOptions) -> tuple[str, ...]:
    """Return the warnings about duplicate and unknown fields, unless the client asked to ignore them."""
    return () if options.field_validation == IGNORE else _field_problems(decoded, options)


def repeated_fields(body: bytes) -> tuple[str, ...]:
    """Return the paths of the duplicate fields in a JSON text. Raises `ValueError` for invalid JSON."""
    duplicates: dict[int, list[str]] = {}

    def read_pairs(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        obj = dict(pairs)
        if len(obj) != len(pairs):
            names = [name for name, _ in pairs]
            duplicates[id(obj)] = [name for position, name in enumerate(names) if name in names[:position]]
        return obj

    # The root keeps every object alive, so that no id is used twice.
    root = json.loads(body, object_pairs_hook=read_pairs)
    return tuple(_duplicate_paths(root, "", duplicates)) if duplicates else ()


def _duplicate_paths(value: Any, path: str, duplicates: Mapping[int, list[str]]) -> Iterator[str]:
    """Yield the paths of the duplicate fields in a value, given their names by the `id` of each object."""
    if isinstance(value, dict):
        yield from (child(path, name) for name in duplicates.get(id(value), ()))
        for name, field_value in value.items():
            yield from _duplicate_paths(field_value, child(path, name), duplicates)
    elif isinstance(value, list):
        for position, item in enumerate(value):
            yield from _duplicate_paths(item, index(path, position), duplicates)
