"""Deletion of objects that do not disappear at once, because of a grace period or finalizers.

A deletion has two steps. `with_mark` sets the object's `deletionTimestamp` and grace period. The server then
removes the object as soon as `is_over` is true, which may be after a later request.
"""

from datetime import datetime, timedelta

from kruntimes_core.fake_cluster.apiserver.errors import conflict
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Resource
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, with_metadata
from kruntimes_core.fake_cluster.apiserver.requests import DeleteOptions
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
    """Return the object marked for deletion. The server removes it once `is_over` is true.

    If the object is marked already, another deletion can only shorten its grace period.
    """
    obj = _with_policy(obj, options)
    grace = resource.strategy.grace_seconds(obj, options.grace_period_seconds)
    metadata = metadata_of(obj)
    if "deletionTimestamp" not in metadata:
        return _with_deletion_timestamp(obj, grace or 0, now)
    current_grace = metadata.get("deletionGracePeriodSeconds", 0)
    requested_grace = options.grace_period_seconds
    if grace is None or not current_grace or requested_grace is None or requested_grace >= current_grace:
        return obj
    old_deadline = parse_time(metadata["deletionTimestamp"]) or now
    deadline = max(old_deadline + timedelta(seconds=requested_grace - current_grace), now)
    return with_metadata(
        obj, deletionTimestamp=format_time(deadline), deletionGracePeriodSeconds=requested_grace
    )


def is_over(resource: Resource, obj: ObjectDict) -> bool:
    """Return whether an object is marked for deletion, and has no grace period or finalizer left."""
    metadata = metadata_of(obj)
    return (
        "deletionTimestamp" in metadata
        and not metadata.get("deletionGracePeriodSeconds")
        and not metadata.get("finalizers")
        and not resource.strategy.blocks_deletion(obj)
    )


def _with_deletion_timestamp(obj: ObjectDict, grace: int, now: datetime) -> ObjectDict:
    generation = metadata_of(obj).get("generation")
    return with_metadata(
        obj,
        deletionTimestamp=format_time(now + timedelta(seconds=grace)),
        deletionGracePeriodSeconds=grace,
        generation=generation + 1 if generation else None,
    )


def _with_policy(obj: ObjectDict, options: DeleteOptions) -> ObjectDict:
    """Return the object with the finalizer of the requested propagation policy, if it is not marked yet."""
    if options.propagation_policy is None or "deletionTimestamp" in metadata_of(obj):
        return obj
    return with_finalizer(obj, _POLICY_FINALIZERS.get(options.propagation_policy))


def with_finalizer(obj: ObjectDict, wanted: str | None) -> ObjectDict:
    """Return the object with `wanted` as its only finalizer of a propagation policy.

    None removes the finalizers of both policies, as the garbage collector would. Other finalizers stay.
    """
    finalizers = metadata_of(obj).get("finalizers", [])
    kept = [name for name in finalizers if name not in _POLICY_FINALIZERS.values() or name == wanted]
    if wanted is not None and wanted not in kept:
        kept.append(wanted)
    return obj if kept == finalizers else with_metadata(obj, finalizers=kept or None)
