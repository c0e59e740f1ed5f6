"""Cleans and validates the metadata of objects, and sets the fields that only the server may set."""

import random
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import (
    ApiError,
    FieldError,
    bad_request,
    forbidden,
    invalid,
    required,
    too_long,
)
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of
from kruntimes_core.model.fields import DNS_LABEL, DNS_SUBDOMAIN, LABEL_NAME, ObjectDict

NameProblems = Callable[[str], Iterator[str]]
_KEY_CHARACTERS = (
    "alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character"
)
_RANDOM_CHARACTERS = "bcdfghjklmnpqrstvwxz2456789"
_GENERATED_LENGTH = 63
_TYPES: Mapping[str, type] = {
    **dict.fromkeys(("name", "generateName", "namespace", "selfLink", "uid", "resourceVersion"), str),
    **dict.fromkeys(("creationTimestamp", "deletionTimestamp"), str),
    **dict.fromkeys(("generation", "deletionGracePeriodSeconds"), int),
    **dict.fromkeys(("labels", "annotations"), dict),
    **dict.fromkeys(("finalizers", "ownerReferences", "managedFields"), list),
}
"""The fields that the metadata of any object may have."""
_TYPE_NAMES = {str: "a string", int: "an integer", dict: "an object of strings", list: "a list"}
_ITEM_TYPES = {"finalizers": (str, "strings"), "ownerReferences": (dict, "objects")}
_NEVER_KEPT = ("managedFields", "selfLink")
_KEPT_FROM_OLD = ("creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation")
_MAX_ANNOTATIONS_BYTES = 256 * 1024
_IMMUTABLE = ("name", "namespace", "uid", "deletionTimestamp", "deletionGracePeriodSeconds")
_OWNER_FIELDS = ("apiVersion", "kind", "name", "uid")


# Names, keys and values


def problems_of_subdomain(name: str) -> Iterator[str]:
    """Yield each reason why `name` is not a valid DNS-1123 subdomain."""
    if len(name) > 253:
        yield "must be no more than 253 characters"
    if not DNS_SUBDOMAIN.fullmatch(name):
        yield (
            "must consist of lower case alphanumeric characters, '-' or '.', and must start and end with "
            "an alphanumeric character"
        )


def problems_of_label(name: str) -> Iterator[str]:
    """Yield each reason why `name` is not a valid DNS-1123 label."""
    if len(name) > 63:
        yield "must be no more than 63 characters"
    if not DNS_LABEL.fullmatch(name):
        yield (
            "must consist of lower case alphanumeric characters or '-', and must start and end with an "
            "alphanumeric character"
        )


def problems_of_key(key: str) -> Iterator[str]:
    """Yield each reason why `key` is not a qualified name, such as `my-name` or `example.com/my-name`."""
    prefix, separator, name = key.rpartition("/")
    if "/" in prefix:
        yield "must be a name with at most one prefix before a '/', such as 'example.com/my-name'"
        return
    if separator and not prefix:
        yield "prefix part must be non-empty"
    elif separator:
        yield from (f"prefix part {problem}" for problem in problems_of_subdomain(prefix))
    if not name:
        yield "name part must be non-empty"
    elif len(name) > 63:
        yield "name part must be no more than 63 bytes"
    if not LABEL_NAME.fullmatch(name):
        yield f"name part must consist of {_KEY_CHARACTERS}"


def problems_of_value(value: str) -> Iterator[str]:
    """Yield each reason why `value` is not a valid label value."""
    if len(value) > 63:
        yield "must be no more than 63 bytes"
    if value and not LABEL_NAME.fullmatch(value):
        yield f"must be empty or consist of {_KEY_CHARACTERS}"


def generated(base: str, source: random.Random) -> str:
    """Generate a name from `generateName`: shorten the base if needed, and append five random characters."""
    suffix = "".join(source.choices(_RANDOM_CHARACTERS, k=5))
    return base[: _GENERATED_LENGTH - len(suffix)] + suffix


# Reading


class Misshapen(Exception):  # noqa: N818 - the name says what the object is, not an error of ours
    """A field has a type that cannot be read; the message says which field."""


def clean_metadata(metadata: object, unknown: list[str]) -> ObjectDict:
    """Return the metadata without unknown, null and empty fields, `managedFields` and `selfLink`.

    The paths of unknown fields are appended to `unknown`. Raises `Misshapen` for a field of the wrong type.
    """
    if metadata is None:
        return {}
    if not isinstance(metadata, dict):
        raise Misshapen(f"metadata must be an object, not {metadata!r}")
    known: ObjectDict = {}
    for name, value in metadata.items():
        if name not in _TYPES:
            unknown.append(f"metadata.{name}")
        elif value not in (None, "", {}, []) and name not in _NEVER_KEPT:
            _check_type(name, value)
            known[name] = value
    return known


def _check_type(name: str, value: Any) -> None:
    wanted = _TYPES[name]
    texts = value.values() if isinstance(value, dict) else ()
    if not isinstance(value, wanted) or isinstance(value, bool) or not all(isinstance(t, str) for t in texts):
        raise Misshapen(f"metadata.{name} must be {_TYPE_NAMES[wanted]}, not {value!r}")
    if isinstance(value, list) and name in _ITEM_TYPES:
        item_type, described = _ITEM_TYPES[name]
        if not all(isinstance(item, item_type) for item in value):
            raise Misshapen(f"metadata.{name} must be a list of {described}, not {value!r}")


def metadata_of_new(metadata: Mapping[str, Any], namespace: str, uid: str, now: str, name: str) -> ObjectDict:
    """Build the metadata of a new object. Raises `ApiError` (500) if the client set a resourceVersion."""
    if metadata.get("resourceVersion") not in (None, "", "0"):
        raise ApiError(500, "", "resourceVersion should not be set on objects to be created")
    dropped = ("resourceVersion", "deletionTimestamp", "deletionGracePeriodSeconds", "generation")
    kept = {key: value for key, value in metadata.items() if key not in dropped}
    created = {**kept, "name": name, "uid": uid, "creationTimestamp": now}
    return {**created, "namespace": namespace} if namespace else created


def metadata_of_changed(metadata: Mapping[str, Any], old: Mapping[str, Any]) -> ObjectDict:
    """Build the metadata of an update, taking the fields that only the server sets from `old`."""
    kept = {key: value for key, value in metadata.items() if key not in ("creationTimestamp", "generation")}
    kept.setdefault("uid", old.get("uid"))
    if "namespace" in old:
        kept.setdefault("namespace", old["namespace"])
    kept["resourceVersion"] = old.get("resourceVersion")
    return {**kept, **{key: old[key] for key in _KEPT_FROM_OLD if key in old}}


def check_matches_path(obj: Mapping[str, Any], namespace: str, name: str | None) -> None:
    """Check that an object has the name and namespace of the request's path. Raises `ApiError` (400).

    name: None if the path has no name, as in a create.
    """
    metadata = metadata_of(obj)
    given_name = metadata.get("name", "")
    given_namespace = metadata.get("namespace") or namespace
    if name is not None and given_name != name:
        problem = f"metadata.name ({given_name}) must be the name in the path ({name})"
        raise bad_request(problem if given_name else f"metadata.name is required: the path names {name}")
    if namespace and given_namespace != namespace:
        raise bad_request(
            f"metadata.namespace ({given_namespace}) must be the namespace in the path ({namespace})"
        )


# Validating


def problems_of_new(metadata: Mapping[str, Any], name_problems: NameProblems) -> Iterator[FieldError]:
    """Yield the errors in the metadata of a new object."""
    base = metadata.get("generateName", "")
    # Most prefixes end with a dash, which is fine because a suffix follows.
    masked = base[:-1] + "a" if len(base) > 1 and base.endswith("-") else base
    if base:
        yield from (invalid("metadata.generateName", base, problem) for problem in name_problems(masked))
    name = metadata.get("name", "")
    if not name:
        yield required("metadata.name", "name or generateName is required")
    else:
        yield from (invalid("metadata.name", name, problem) for problem in name_problems(name))
    yield from _common_problems(metadata)
    for finalizer in metadata.get("finalizers", ()):
        yield from (invalid("metadata.finalizers", finalizer, text) for text in problems_of_key(finalizer))


def problems_of_changed(metadata: Mapping[str, Any], old: Mapping[str, Any]) -> Iterator[FieldError]:
    """Yield the errors in the metadata of an update, including changes that are not allowed."""
    yield from _common_problems(metadata)
    added = set(metadata.get("finalizers", ())) - set(old.get("finalizers", ()))
    if "deletionTimestamp" in old and added:
        listed = ", ".join(sorted(added))
        problem = f"no new finalizers can be added if the object is being deleted: {listed}"
        yield forbidden("metadata.finalizers", problem)
    for field in _IMMUTABLE:
        if metadata.get(field) != old.get(field):
            yield invalid(f"metadata.{field}", metadata.get(field), "field is immutable")


def _common_problems(metadata: Mapping[str, Any]) -> Iterator[FieldError]:
    """Yield the errors in labels, annotations and owner references, for new and updated objects alike."""
    for key, value in metadata.get("labels", {}).items():
        yield from (invalid("metadata.labels", key, problem) for problem in problems_of_key(key))
        yield from (invalid("metadata.labels", value, problem) for problem in problems_of_value(value))
    size = 0
    for key, value in metadata.get("annotations", {}).items():
        problems = problems_of_key(key.lower())
        yield from (invalid("metadata.annotations", key, problem) for problem in problems)
        size += len(key.encode()) + len(value.encode())
    if size > _MAX_ANNOTATIONS_BYTES:
        yield too_long("metadata.annotations", _MAX_ANNOTATIONS_BYTES)
    for position, owner in enumerate(metadata.get("ownerReferences", ())):
        for field in _OWNER_FIELDS:
            if not owner.get(field):
                yield required(f"metadata.ownerReferences[{position}].{field}", "must not be empty")
