"""Applies JSON patches (RFC 6902), merge patches (RFC 7386), and strategic merge patches.

A patch yields a new object, and leaves its target unchanged.

Only built-in kinds accept a strategic merge patch. It merges some lists item by item, and matches the items
by a key such as `name`. Kubernetes declares these keys in its Go types, and `_MERGE_KEYS` has those that
matter to this system. The directives are `$patch: delete|replace|merge`, `$deleteFromPrimitiveList/...`,
`$setElementOrder/...` and `$retainKeys`.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from jsonpatch import JsonPatchException, apply_patch
from jsonpointer import JsonPointerException

from kruntimes_core.fake_cluster.apiserver.errors import (
    ApiError,
    bad_request,
    cannot_apply,
    too_large,
    unsupported_media_type,
)
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import JSON_PATCH, STRATEGIC
from kruntimes_core.fake_cluster.apiserver.requests import Patch
from kruntimes_core.model.fields import ObjectDict

_MAX_OPERATIONS = 10_000
_MERGE_KEYS: Mapping[str, str] = {
    "conditions": "type",
    "containers": "name",
    "initContainers": "name",
    "ephemeralContainers": "name",
    "volumes": "name",
    "env": "name",
    "volumeMounts": "mountPath",
    "volumeDevices": "devicePath",
    "ports": "containerPort",
    "imagePullSecrets": "name",
    "hostAliases": "ip",
    "topologySpreadConstraints": "topologyKey",
    "resourceClaims": "name",
    "schedulingGates": "name",
    "ownerReferences": "uid",
    "podIPs": "ip",
    "hostIPs": "ip",
    "resourceClaimStatuses": "name",
}
_MERGED_STRING_LISTS = frozenset({"finalizers"})
_DELETE = "$deleteFromPrimitiveList/"
_ORDER = "$setElementOrder/"
_RETAIN = "$retainKeys"
_PATCH = "$patch"


def check_patch(patch: Patch, accepted: Sequence[str]) -> None:
    """Check that the resource accepts this patch type, and that the document fits. Raises `ApiError`."""
    if patch.media_type not in accepted:
        raise unsupported_media_type(accepted)
    if patch.media_type != JSON_PATCH:
        if not isinstance(patch.document, dict):
            raise bad_request(f"the patch must be an object, not {patch.document!r}")
    elif not isinstance(patch.document, list | None):
        raise bad_request(f"the patch must be a list of operations, not {patch.document!r}")
    elif len(patch.document or ()) > _MAX_OPERATIONS:
        raise too_large(f"the patch must have at most {_MAX_OPERATIONS} operations")


def patched(patch: Patch, target: ObjectDict) -> ObjectDict:
    """Apply a patch of any type, and return the result. Raises `ApiError` (422, 500) if it does not fit."""
    if patch.media_type == STRATEGIC:
        return strategic_merged(target, patch.document)
    if patch.media_type != JSON_PATCH:
        return merge_patched(target, patch.document)
    try:
        result = apply_patch(target, patch.document or [])
    except (JsonPatchException, JsonPointerException) as problem:
        raise cannot_apply(str(problem)) from problem
    if not isinstance(result, dict):
        raise cannot_apply("it leaves no object")
    return result


def merge_patched(target: Any, patch: Mapping[str, Any]) -> ObjectDict:
    """Apply a merge patch, in which null removes a field, objects are merged, and other values replace."""
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        elif isinstance(value, dict):
            result[name] = merge_patched(result.get(name), value)
        else:
            result[name] = value
    return result


def strategic_merged(target: Any, patch: Mapping[str, Any]) -> dict[str, Any]:
    """Apply a strategic merge patch. Raises `ApiError` (500) for a bad directive or a missing merge key."""
    directive = patch.get(_PATCH)
    if directive == "replace":
        return {name: value for name, value in patch.items() if name != _PATCH}
    if directive == "delete":
        return {}
    if directive not in (None, "merge"):
        raise _bad_patch(f"unknown patch type: {directive} in map: {patch}")
    result = dict(target) if isinstance(target, dict) else {}
    if _RETAIN in patch:
        result = {name: value for name, value in result.items() if name in patch[_RETAIN]}
    before = dict(result)
    for name, value in patch.items():
        if name.startswith(_DELETE):
            listed = result.get(name.removeprefix(_DELETE), [])
            result[name.removeprefix(_DELETE)] = [item for item in listed if item not in value]
        elif not name.startswith("$"):
            _merge_field(result, name, value)
    for name, order in patch.items():
        field = name.removeprefix(_ORDER)
        if name != field and isinstance(result.get(field), list):
            result[field] = _ordered(result[field], order, before.get(field) or [], _MERGE_KEYS.get(field))
    return result


def _merge_field(result: dict[str, Any], name: str, value: Any) -> None:
    """Apply one field of a strategic merge patch, by changing `result`."""
    if value is None:
        result.pop(name, None)
    elif isinstance(value, dict):
        if name not in result and _PATCH in value:
            # No directive has an effect on a missing field.
            return
        result[name] = strategic_merged(result.get(name), value)
        if value.get(_PATCH) == "delete":
            del result[name]
    elif isinstance(value, list) and name in _MERGED_STRING_LISTS:
        existing = result.get(name, [])
        merged = list(dict.fromkeys([*existing, *value]))
        result[name] = _ordered(merged, value, existing, None)
    elif isinstance(value, list) and name in _MERGE_KEYS:
        result[name] = _merged_list(result.get(name) or [], value, _MERGE_KEYS[name])
    else:
        result[name] = value


def _merged_list(existing: list[Any], patch: list[Any], key: str) -> list[Any]:
    """Return the merge of a list with its patch, matching their items by the field `key`."""
    if any(isinstance(item, dict) and item.get(_PATCH) == "replace" for item in patch):
        return [item for item in patch if not (isinstance(item, dict) and _PATCH in item)]
    result = list(existing)
    for item in patch:
        if not isinstance(item, dict) or key not in item:
            raise _bad_patch(f"map: {item} does not contain declared merge key: {key}")
        index = _index_of(result, key, item[key])
        if item.get(_PATCH) == "delete":
            if index is not None:
                del result[index]
        elif index is None:
            result.append(strategic_merged({}, item))
        else:
            result[index] = strategic_merged(result[index], item)
    return _ordered(result, [item for item in patch if _PATCH not in item], existing, key)


def _index_of(items: list[Any], key: str, value: Any) -> int | None:
    matches = (index for index, item in enumerate(items) if isinstance(item, dict) and item.get(key) == value)
    return next(matches, None)


def _ordered(items: list[Any], wanted: Sequence[Any], existing: Sequence[Any], key: str | None) -> list[Any]:
    """Order the items as the patch lists them; other items keep their relative positions.

    key: the field that identifies items; None for strings. This is Kubernetes' `mergeSortedSlice`.
    """

    def identity(item: Any) -> Any:
        return item.get(key) if key is not None and isinstance(item, dict) else item

    order = [identity(item) for item in wanted]
    before = [identity(item) for item in existing]
    in_patch = sorted(
        (item for item in items if identity(item) in order), key=lambda item: order.index(identity(item))
    )
    others = [item for item in items if identity(item) not in order]
    result: list[Any] = []
    while in_patch and others:
        first = identity(in_patch[0])
        other = identity(others[0])
        other_was_earlier = first in before and other in before and before.index(other) < before.index(first)
        if other_was_earlier:
            result.append(others.pop(0))
        else:
            result.append(in_patch.pop(0))
    return [*result, *in_patch, *others]


def _bad_patch(problem: str) -> ApiError:
    return ApiError(500, "", problem)
