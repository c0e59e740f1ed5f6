"""Splits documents and lists into single objects, and marks those that the scheduler never reads.

Hand-written files leave out namespaces and UIDs: both are filled in here.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, cast

from kruntimes_core.engine.dump_format import DUMP_API_VERSION, DumpDocument
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import InputError, other_format
from kruntimes_core.planner.field_lines import Location, name_location
from kruntimes_core.planner.sources import DUMP_COMMAND

GROUP = "kruntimes.io"
VERSION = "v1alpha1"
RUN = "Run"
POD = "Pod"
WORKSPACE = "PersistentWorkspace"
_TYPE_NAMES = {list: "a list", str: "a string", bool: "a boolean", type(None): "null"}
_WHAT_TO_WRITE = {
    list: "make it the items of a List (apiVersion: v1, kind: List, items: ...)",
    type(None): "remove it",
}
_WHAT_TO_GIVE = f"give manifests, as {DUMP_COMMAND} prints them"


@dataclass(frozen=True, slots=True)
class Manifest:
    """One object: a Run, a Pod or a PersistentWorkspace, or a kind that plans ignore.

    other: the name under which a skipped object is counted; None if the object is used.
    """

    kind: str
    content: dict[str, Any] = field(repr=False)
    location: Location
    other: str | None = None


def as_dump(content: object) -> DumpDocument | None:
    """Return a document as a state dump, or None if it is none. Its other keys and values are unchecked.

    mypy accepts any key in `get`, so readers annotate the result of `get`: then a wrong key is an error.
    """
    return cast("DumpDocument", content) if members(content).get("apiVersion") == DUMP_API_VERSION else None


def manifests_in(content: object, location: Location) -> Iterator[Manifest]:
    """Yield the objects of one document in their order.

    Raises: `InputError` with file and line for anything but a Kubernetes object, and for another version of
    our API.
    """
    parts = [(content, location)]
    if isinstance(content, list):  # as `jq .items` prints it
        parts = [(item, location.at(position)) for position, item in enumerate(content)]
    for part in parts:
        for kind, item, where in _objects(*part):
            yield Manifest(kind, item, where, _skipped_as(kind, item["apiVersion"], where))


def _objects(
    content: object, location: Location, version: str = "", kind: str = ""
) -> Iterator[tuple[str, dict[str, Any], Location]]:
    """Yield an object, or each item of a list, with its kind and location.

    version, kind: the defaults that the enclosing list gives to its items.
    """
    if not isinstance(content, dict):
        found = _TYPE_NAMES.get(type(content), "a number")
        advice = _WHAT_TO_WRITE.get(type(content), _WHAT_TO_GIVE)
        problem = f"expected an object with apiVersion and kind, found {found}: {advice}"
        raise InputError(f"{name_location(location)}: {problem}")
    if mismatch := other_format(content.get("apiVersion"), DUMP_API_VERSION):
        raise InputError(f"{name_location(location.at('apiVersion'))}: apiVersion: {mismatch}")
    _check_response(content, location)
    version = _header_text(content, "apiVersion", version, location)
    kind = _header_text(content, "kind", kind, location)
    content |= {"apiVersion": version, "kind": kind}
    if not kind.endswith("List") or "items" not in content:
        yield kind, content, location
        return
    _check_complete(content, kind, location)
    items = content["items"] or []
    kind = kind.removesuffix("List")
    if not isinstance(items, list):
        where = name_location(location.at("items"))
        raise InputError(f"{where}: the items of a list must be a list: write a dash before each")
    for position, item in enumerate(items):
        yield from _objects(item, location.at("items", position), version if kind else "", kind)


def _check_response(content: dict[str, Any], location: Location) -> None:
    """Raise `InputError` for a response of an API server that is neither an object nor a list.

    Otherwise, an error that was saved instead of a list would count as an input without Runs.
    """
    version = content.get("apiVersion")
    kind = content.get("kind")
    if version == "v1" and kind == "Status":
        message = content.get("message") or content.get("reason") or content.get("status") or "no message"
        problem = f"a Status of an API server, not objects: {message}"
        raise InputError(f"{name_location(location)}: {problem}: correct the request that printed it")
    if isinstance(version, str) and version.startswith("meta.k8s.io/"):
        problem = f"a {kind} has no whole objects: {_WHAT_TO_GIVE}"
        raise InputError(f"{name_location(location)}: {problem}")
    if kind is None and isinstance(content.get("object"), dict) and "type" in content:
        problem = f"a watch event has one change, not all objects: {_WHAT_TO_GIVE}"
        raise InputError(f"{name_location(location)}: {problem}")


def _check_complete(content: dict[str, Any], kind: str, location: Location) -> None:
    """Raise `InputError` if a list is only one page, because without the others the plan would be wrong."""
    metadata = content.get("metadata")
    if isinstance(metadata, dict) and metadata.get("continue"):
        where = name_location(location.at("metadata", "continue"))
        problem = f"the {kind} is one page, and more follow: ask without a limit"
        raise InputError(f"{where}: {problem}")


def _header_text(content: dict[str, Any], key: str, implied: str, location: Location) -> str:
    value = content.get(key) or implied
    if not isinstance(value, str) or not value:
        raise InputError(
            f"{name_location(location)}: an object without {key}: every Kubernetes object names it"
        )
    return value


def _skipped_as(kind: str, api_version: str, location: Location) -> str | None:
    """Return the name under which a skipped object is counted, or None if the plan uses the object.

    Raise `InputError` for a known kind in the wrong case, and for another version of our API.
    """
    group, _, version = api_version.rpartition("/")
    if (group, version, kind) == ("", "v1", POD):
        return None
    for known in {"": (POD,), GROUP: (RUN, WORKSPACE)}.get(group, ()):
        if kind != known and kind.lower() == known.lower():
            raise InputError(f"{name_location(location.at('kind'))}: there is no kind {kind}: write {known}")
    if group != GROUP or kind not in (RUN, WORKSPACE):
        return kind if kind not in (RUN, POD, WORKSPACE) else f"{kind} of {api_version}"
    if version != VERSION:
        where = name_location(location.at("apiVersion"))
        raise InputError(f"{where}: {kind} of {group}/{version}: only {GROUP}/{VERSION} is understood")
    return None


@dataclass(frozen=True, slots=True)
class Identity:
    """Kind, namespace, name and uid of an object; `invented` when the file gives no uid."""

    kind: str
    namespace: str
    name: str
    uid: str
    invented: bool

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


def identify(manifest: Manifest, namespace: str) -> Identity:
    """Check and complete `metadata` in place, and return the object's identity.

    namespace: for an object that specifies none. A missing uid becomes `name:<namespace>/<name>`, the same at
    each reading. Raises: `InputError` with file and line for invalid metadata.
    """
    metadata = manifest.content.get("metadata")
    if not isinstance(metadata, dict):
        raise _metadata_error(manifest, "metadata", "is missing or is not a mapping")
    name = _text(manifest, metadata, "name")
    if not name:
        raise _metadata_error(manifest, "metadata.name", "is missing: give the object a name")
    metadata["namespace"] = _text(manifest, metadata, "namespace") or namespace
    uid = _text(manifest, metadata, "uid")
    metadata["uid"] = uid or f"name:{metadata['namespace']}/{name}"
    return Identity(manifest.kind, metadata["namespace"], name, metadata["uid"], invented=not uid)


def _text(manifest: Manifest, metadata: dict[str, Any], key: str) -> str:
    value = metadata.get(key)
    if value is not None and not isinstance(value, str):
        raise _metadata_error(manifest, f"metadata.{key}", f"must be text, not {value!r}: put it in quotes")
    return value or ""


def _metadata_error(manifest: Manifest, path: str, problem: str) -> InputError:
    where = name_location(manifest.location.at(*path.split(".")))
    return InputError(f"{where}: {manifest.kind}: {path} {problem}")
