"""Reads single fields of JSON objects whose types are unchecked, and checks names as Kubernetes does."""

import re
from collections.abc import Mapping
from typing import Any

from kruntimes_core.model.messages import quoted

Object = Mapping[str, Any]
"""An API object or a part of one, as JSON, that is only read."""
ObjectDict = dict[str, Any]
"""The same, for code that builds or changes it."""

NOTHING: Mapping[str, object] = {}
# A JSON reader gives a dict; an instance check against the abstract class costs ten times as much.
_OBJECT = (dict, Mapping)

# The rules of apimachinery's `validation` package. The patterns do not limit the length.
DNS_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?")
DNS_SUBDOMAIN = re.compile(rf"{DNS_LABEL.pattern}(?:\.{DNS_LABEL.pattern})*")
LABEL_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?")
"""The value of a label, and the part of its key after the prefix."""
_MAX_NAME = 63
_MAX_SUBDOMAIN = 253


class DecodeError(ValueError):
    """A field that cannot be used. Decoding an object raises and catches it; `compile_selector` lets it out.

    path: the path of the field, from the object's root.
    problem: what is wrong, and what to write instead.
    unreadable: True if the value could not be read, and False if it was read but is not allowed there.
    """

    def __init__(self, path: str, problem: str, *, unreadable: bool = True) -> None:
        super().__init__(f"{path}: {problem}")
        self.path = path
        self.problem = problem
        self.unreadable = unreadable

    def below(self, parent: str) -> DecodeError:
        """Return the same error, with `parent` put before its path."""
        return DecodeError(f"{parent}.{self.path}", self.problem, unreadable=self.unreadable)


def members(value: object) -> Mapping[str, object]:
    """Return the members of a JSON object, or an empty mapping if `value` is anything else."""
    return value if isinstance(value, _OBJECT) else NOTHING


def text(value: object) -> str:
    """Return a JSON string, or an empty string if `value` is anything else."""
    return value if isinstance(value, str) else ""


def texts(value: object) -> dict[str, str]:
    """Return the members of a JSON object whose key and value are strings, as in labels and annotations."""
    if not isinstance(value, _OBJECT):
        return {}
    return {key: entry for key, entry in value.items() if isinstance(key, str) and isinstance(entry, str)}


def is_whole(value: object, readable: Mapping[str, str]) -> bool:
    """Return whether `readable` has every entry of `value`, an optional map of strings."""
    return value is None or (isinstance(value, _OBJECT) and len(value) == len(readable))


def optional_members(value: object, path: str) -> Mapping[str, object]:
    """Return the members of a JSON object that may be absent. Raises `DecodeError` for any other type."""
    if value is None:
        return NOTHING
    if not isinstance(value, _OBJECT):
        raise DecodeError(path, f"{quoted(value)} is not an object: write a map of fields")
    return value


def optional_list(value: object, path: str) -> list[object]:
    """Return a JSON list, or an empty one if it is absent. Raises `DecodeError` for any other type."""
    if value is None:
        return []
    if not isinstance(value, list):
        raise DecodeError(path, f"{quoted(value)} is not a list: write a list")
    return value


def condition(conditions: object, kind: str) -> Mapping[str, object]:
    """Return the first condition of a type in `status.conditions`, or an empty mapping if there is none."""
    return conditions_by_type(conditions).get(kind, NOTHING)


def conditions_by_type(conditions: object) -> dict[str, Mapping[str, object]]:
    """Return the first condition of each type in `status.conditions`."""
    by_type: dict[str, Mapping[str, object]] = {}
    if isinstance(conditions, list | tuple):
        for entry in conditions:
            kind = entry.get("type") if isinstance(entry, _OBJECT) else None
            if type(kind) is str and kind not in by_type:
                by_type[kind] = entry
    return by_type


def marked_for_deletion(metadata: Mapping[str, object]) -> bool:
    """Return whether `metadata.deletionTimestamp` is there, readable or not."""
    return metadata.get("deletionTimestamp") not in (None, "")


def is_label_value(value: str) -> bool:
    """Return whether `value` is a valid label value: empty, or up to 63 letters, digits, `-`, `_`, `.`."""
    return not value or _is_name(value)


def is_qualified_name(key: str) -> bool:
    """Return whether `key` can be the key of a label: a name, or a DNS subdomain, a slash and a name."""
    prefix, slash, name = key.rpartition("/")
    return _is_name(name) and (not slash or is_subdomain(prefix))


def is_subdomain(name: str) -> bool:
    """Return whether `name` is a DNS-1123 subdomain of at most 253 characters."""
    return len(name) <= _MAX_SUBDOMAIN and DNS_SUBDOMAIN.fullmatch(name) is not None


def is_dns_label(name: str) -> bool:
    """Return whether `name` is a DNS-1123 label of at most 63 characters, as a namespace's name must be."""
    return len(name) <= _MAX_NAME and DNS_LABEL.fullmatch(name) is not None


def is_dns_1035_label(name: str) -> bool:
    """Return whether `name` is a DNS label that begins with a letter, as an API version must be."""
    return is_dns_label(name) and name[0].isalpha()


def _is_name(name: str) -> bool:
    return len(name) <= _MAX_NAME and LABEL_NAME.fullmatch(name) is not None
