"""Deletion of objects that do not disappear at once, because of a grace period or finalizers."""

from __future__ import annotations

from datetime import datetime, timedelta

from kruntimes_core.lab.apiserver.errors import (
    conflict,
)
from kruntimes_core.lab.apiserver.kinds.strategy import Resource
from kruntimes_core.lab.apiserver.objects import metadata_of, with_metadata
from kruntimes_core.lab.apiserver.requests import DeleteOptions
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.times import format_time, parse_time

_POLICY_FINALIZERS = {"Foreground": "foregroundDeletion", "Orphan": "orphan"}


def check_preconditions(resource: Resource, obj: ObjectDict, options: DeleteOptions) -> None:
    """Check the preconditions of a deletion. Raises `ApiError` (409)."""
    metadata = metadata_of(obj)
    for field, wanted in (("uid", options.uid), ("resourceVersion", options.resource_version)):
        if wanted is not None and wanted != metadata.get(field):
            why = f"the precondition {field} is {wanted}, and that of the object {metadata.get(field)}"
            raise conflict(resource.group, resource.kind, metadata["name"], why)


def with_mark(resource: Resource, obj: ObjectDict, options: DeleteOptions, now: datetime) -> ObjectDict:
    """The object marked for deletion. It is removed once `is_over` is true."""
    obj = _with_policy(obj, options)
    grace = resource.strategy.grace_seconds(obj, options.grace_period_seconds)
    metadata = metadata_of(obj)
    if "deletionTimestamp" not in metadata:
        return _begun(obj, grace or 0, now)
    standing = metadata.get("deletionGracePeriodSeconds", 0)
    wanted = options.grace_period_seconds
    if grace is None or not standing or wanted is None or wanted >= standing:
        return obj
    begun = parse_time(metadata["deletionTimestamp"]) or now
    ends = max(begun + timedelta(seconds=wanted - standing), now)
    return with_metadata(obj, deletionTimestamp=format_time(ends), deletionGracePeriodSeconds=wanted)


def is_over(resource: Resource, obj: ObjectDict) -> bool:
    """Whether a marked object has neither grace nor finalizers left."""
    metadata = metadata_of(obj)
    return (
        "deletionTimestamp" in metadata
        and not metadata.get("deletionGracePeriodSeconds")
        and not metadata.get("finalizers")
        and not resource.strategy.blocks_deletion(obj)
    )


def _begun(obj: ObjectDict, grace: int, now: datetime) -> ObjectDict:
    generation = metadata_of(obj).get("generation")
    return with_metadata(
        obj,
        deletionTimestamp=format_time(now + timedelta(seconds=grace)),
        deletionGracePeriodSeconds=grace,
        generation=generation + 1 if generation else None,
    )


def _with_policy(obj: ObjectDict, options: DeleteOptions) -> ObjectDict:
    """The object with the finalizer of the requested propagation policy, and no other policy's."""
    if options.propagation_policy is None or "deletionTimestamp" in metadata_of(obj):
        return obj
    return with_finalizer(obj, _POLICY_FINALIZERS.get(options.propagation_policy))


def with_finalizer(obj: ObjectDict, wanted: str | None) -> ObjectDict:
    """The object with only this policy finalizer. None removes both, as the garbage collector would."""
    standing = metadata_of(obj).get("finalizers", [])
    kept = [name for name in standing if name not in _POLICY_FINALIZERS.values() or name == wanted]
    if wanted is not None and wanted not in kept:
        kept.append(wanted)
    return obj if kept == standing else with_metadata(obj, finalizers=kept or None)
