"""Functions that read and copy API objects, which are plain JSON values that are never changed.

Every write makes a new object and shares with the old one whatever did not change. So what the store
gives out is the object itself, not a copy: copy it before you change it.

`spec_of` and `status_of` return a mapping, whatever a client wrote in those fields.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from kruntimes_core.model.fields import ObjectDict

Key = tuple[str, str]
"""An object's namespace and name, by which lists are sorted. The namespace is empty if the kind has none."""


def metadata_of(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the object's metadata, or an empty mapping if it is missing or malformed."""
    metadata = obj.get("metadata")
    return metadata if isinstance(metadata, dict) else {}


def key_of(obj: Mapping[str, Any]) -> Key:
    """Return the namespace and name under which the object is stored."""
    metadata = metadata_of(obj)
    return metadata.get("namespace") or "", metadata.get("name") or ""


def version_of(obj: Mapping[str, Any]) -> str:
    """Return the object's resourceVersion, or an empty string if it has none."""
    return str(metadata_of(obj).get("resourceVersion") or "")


def with_metadata(obj: ObjectDict, **changes: Any) -> ObjectDict:
    """Return a copy of the object with these changes to its metadata. A value of None removes a field."""
    metadata = {**metadata_of(obj), **changes}
    return {**obj, "metadata": {name: value for name, value in metadata.items() if value is not None}}


def without(obj: Mapping[str, Any], *names: str) -> ObjectDict:
    """Return a copy of the object that lacks the given top-level fields."""
    return {name: value for name, value in obj.items() if name not in names}


def value_at(obj: Any, steps: Iterable[str | int]) -> Any:
    """Follow a path of field names and list indexes, and return the value at its end, or None."""
    for step in steps:
        if isinstance(step, int):
            obj = obj[step] if isinstance(obj, list) and step < len(obj) else None
        else:
            obj = obj.get(step) if isinstance(obj, dict) else None
    return obj


def status_of(obj: ObjectDict) -> ObjectDict:
    """Return the object's status, or an empty mapping if it is missing or malformed."""
    status = obj.get("status")
    return status if isinstance(status, dict) else {}


def spec_of(obj: ObjectDict) -> ObjectDict:
    """Return the object's spec, or an empty mapping if it is missing or malformed."""
    spec = obj.get("spec")
    return spec if isinstance(spec, dict) else {}
