"""The API server without a network: the verbs of the API, on objects in memory.

It does no I/O and reads no clock: the caller passes the time, UIDs and randomness. One thread at a time may
call it. It returns the objects of the store themselves, so copy an object before you change it.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from kruntimes_core.crds import crds
from kruntimes_core.fake_cluster.apiserver.decoding import read, read_patched, warnings_of
from kruntimes_core.fake_cluster.apiserver.deletion import (
    check_preconditions,
    is_over,
    with_finalizer,
    with_mark,
)
from kruntimes_core.fake_cluster.apiserver.errors import (
    ApiError,
    FieldError,
    already_exists,
    conflict,
    details_of,
    forbidden_request,
    invalid,
    invalid_object,
    method_not_allowed,
    not_found,
    success,
)
from kruntimes_core.fake_cluster.apiserver.kinds.builtin import (
    IMMORTAL,
    builtin_resources,
    check_takes,
    is_terminating,
)
from kruntimes_core.fake_cluster.apiserver.kinds.custom_resources import DEFINITIONS_TABLE, resources_of
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, Resource, Resources
from kruntimes_core.fake_cluster.apiserver.metadata import (
    check_matches_path,
    generated,
    metadata_of_changed,
    metadata_of_new,
)
from kruntimes_core.fake_cluster.apiserver.namespace_controller import waiting
from kruntimes_core.fake_cluster.apiserver.objects import (
    key_of,
    metadata_of,
    spec_of,
    status_of,
    version_of,
    with_metadata,
)
from kruntimes_core.fake_cluster.apiserver.patches import check_patch, patched
from kruntimes_core.fake_cluster.apiserver.requests import (
    AcceptedWrite,
    ApiResponse,
    DeleteOptions,
    ListOptions,
    Patch,
    WriteOptions,
    is_version,
)
from kruntimes_core.fake_cluster.apiserver.storage import HISTORY_LIMIT, Store, Stored, Table
from kruntimes_core.fake_cluster.apiserver.watch_cache import CacheWatcher, Page, Selection, list_page
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.times import format_time

Observer = Callable[[AcceptedWrite], None]
_DEFAULTS = WriteOptions()


class ApiServer:
    """Does what a kube-apiserver does with the kinds of this system.

    It decodes a write, checks UID and version, prepares the object, validates it, and stores it. The order of
    these steps is that of a kube-apiserver, because it decides which of two problems is reported.
    """

    def __init__(
        self,
        *,
        now: Callable[[], datetime],
        uid: Callable[[], str],
        source: random.Random | None = None,
        definitions_served: Sequence[ObjectDict] | None = None,
        history_limit: int = HISTORY_LIMIT,
        controllers: bool = False,
    ) -> None:
        """Create a server with the namespaces `default` and `kube-system` and the given definitions.

        now: returns the time, with a time zone.
        uid: returns a new UID.
        source: the randomness for names.
        definitions_served: CustomResourceDefinitions, by default those of this package.
        controllers: whether to do at once what kube-controller-manager does: delete the objects of a
            Terminating namespace, then the namespace itself unless finalizers keep some of them, and collect
            garbage.
        """
        self.now = now
        self._uid = uid
        self._controllers = controllers
        self._random = source if source is not None else random.Random(0)  # noqa: S311 - names, no secrets
        self.store = Store(history_limit)
        self.resources = Resources(builtin_resources())
        self.observers: list[Observer] = []
        """The functions that are called with each accepted write, before the client gets the response."""
        for name in ("default", "kube-system"):
            self.create(self.resources.named("namespaces"), None, {"metadata": {"name": name}})
        for definition in crds() if definitions_served is None else definitions_served:
            self.create(self.resources.named("customresourcedefinitions"), None, definition)

    # Reading

    def table(self, resource: Resource) -> Table:
        """Return the table that stores the objects of a resource."""
        return self.store.table(resource.strategy.table)

    def stored(self, resource: Resource, namespace: str | None, name: str) -> Stored:
        """Return an object in its stored form. Raises `ApiError` (404) if it does not exist."""
        stored = self.table(resource).get((namespace or "", name))
        if stored is None:
            raise not_found(resource.group, resource.plural, name)
        return stored

    def page(self, resource: Resource, namespace: str | None, options: ListOptions) -> Page:
        """List stored objects, in all namespaces if `namespace` is None. See `list_page` for the errors."""
        selection = Selection(resource, namespace, options)
        return list_page(self.table(resource), self.store.version, selection, options)

    def get(self, resource: Resource, namespace: str | None, name: str) -> ObjectDict:
        """Return an object as a client would get it. Raises `ApiError` (404) if it does not exist."""
        return resource.strategy.from_storage(self.stored(resource, namespace, name).object)

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[ObjectDict]:
        """Return the current objects of a resource, in one namespace or in all."""
        items = self.page(resource, namespace, ListOptions()).items
        return [resource.strategy.from_storage(stored.object) for stored in items]

    def watch(
        self, resource: Resource, namespace: str | None, options: ListOptions, wake: Callable[[], None]
    ) -> CacheWatcher:
        """Start a watch, which calls `wake` whenever it may have new events.

        Raises `ApiError`: 400 or 422 for invalid options, and 410 for a version that is too old.
        """
        options.check_watch()
        selection = Selection(resource, namespace, options)
        version = options.version_number()
        from_now = version == 0 or options.send_initial_events
        since = None if from_now else version
        return CacheWatcher(self.table(resource), selection, since, lambda: self.store.version, wake)

    # Steps that all writes share

    def accept(
        self, resource: Resource, subresource: str, before: ObjectDict | None, after: ObjectDict
    ) -> Stored:
        """Store a valid object, and call the observers."""
        stored = self.table(resource).put(after)
        if resource.strategy.table == DEFINITIONS_TABLE:
            for described in resources_of(stored.object):
                self.resources.add(described)
        self._notify_observers(
            AcceptedWrite(resource.plural, resource.group, subresource, before, stored.object)
        )
        return stored

    def remove(self, resource: Resource, obj: ObjectDict) -> Stored:
        """Remove an object from the store, and call the observers."""
        removed = self.table(resource).remove(key_of(obj))
        self._notify_observers(AcceptedWrite(resource.plural, resource.group, "", obj, None))
        return removed

    def _new_name(self, resource: Resource, namespace: str, metadata: Mapping[str, Any]) -> str:
        """Return the name of a new object. Generate it if only `generateName` is given."""
        name = metadata.get("name") or ""
        if not name and metadata.get("generateName"):
            # With 4,500 generated names, a collision has even odds. A kube-apiserver also tries 8 times.
            for _ in range(8):
                name = generated(metadata["generateName"], self._random)
                if self.table(resource).get((namespace, name)) is None:
                    break
        return name

    def check_namespace(self, resource: Resource, namespace: str, name: str) -> None:
        """Check that objects can be created in a namespace. Raises `ApiError`: 404; 403 if Terminating."""
        if not resource.namespaced:
            return
        stored = self.store.table("namespaces").get(("", namespace))
        if stored is None:
            raise not_found("", "namespaces", namespace)
        check_takes(stored.object, resource, name)

    def _notify_observers(self, write: AcceptedWrite) -> None:
        for observer in self.observers:
            observer(write)

    # Creating and changing

    def create(
        self, resource: Resource, namespace: str | None, body: ObjectDict, options: WriteOptions = _DEFAULTS
    ) -> ApiResponse:
        """Create an object. Raises `ApiError`: 400, 403, 404 (namespace), 409 (exists), 422."""
        namespace = namespace or ""
        if "create" not in resource.verbs:
            raise method_not_allowed()
        decoded = read(resource, body, None, options)
        check_matches_path(decoded.object, namespace, None)
        given_metadata = metadata_of(decoded.object)
        self.check_namespace(
            resource, namespace, given_metadata.get("name") or given_metadata.get("generateName", "")
        )
        return self._create(resource, namespace, decoded, options)

    def _create(
        self, resource: Resource, namespace: str, decoded: Decoded, options: WriteOptions
    ) -> ApiResponse:
        """Complete a decoded object with the fields that the server sets, validate it, and store it."""
        strategy = resource.strategy
        given_metadata = metadata_of(decoded.object)
        namespace = namespace if resource.namespaced else ""
        name = self._new_name(resource, namespace, given_metadata)
        metadata = metadata_of_new(given_metadata, namespace, self._uid(), format_time(self.now()), name)
        obj = strategy.to_storage({**decoded.object, "metadata": metadata})
        obj = strategy.prepare_create(obj)
        warnings = (*warnings_of(decoded, options), *strategy.warnings(obj, None))
        _raise_if_invalid(resource, obj, strategy.problems_of_new(obj), warnings)
        if self.table(resource).get((namespace, name)) is not None:
            raise already_exists(resource.group, resource.plural, name)
        stored = self.accept(resource, "", None, obj)
        return ApiResponse(strategy.from_storage(stored.object), 201, warnings)

    def update(
        self,
        resource: Resource,
        namespace: str | None,
        name: str,
        body: ObjectDict,
        subresource: str = "",
        options: WriteOptions = _DEFAULTS,
    ) -> ApiResponse:
        """Replace an object, or its status. Raises `ApiError`: 400, 404, 409 (stale), 422."""
        namespace = namespace or ""
        if "update" not in resource.verbs:
            raise method_not_allowed()
        existing = self.table(resource).get((namespace, name))
        decoded = read(resource, body, existing.object if existing else None, options)
        check_matches_path(decoded.object, namespace, name)
        if existing is None:
            if not resource.strategy.creates_on_update or subresource:
                raise not_found(resource.group, resource.plural, name)
            self.check_namespace(resource, namespace, name)
            absent = {"metadata": {"namespace": namespace, "name": name, "uid": ""}}
            _check_uid(resource, decoded.object, absent)
            # The version in the body is ignored.
            new = with_metadata(decoded.object, resourceVersion=None, uid=None)
            return self._create(resource, namespace, Decoded(new, decoded.unknown), options)
        _check_uid(resource, decoded.object, existing.object)
        return self._replace(resource, subresource, existing.object, decoded, options)

    def patch(
        self,
        resource: Resource,
        namespace: str | None,
        name: str,
        patch: Patch,
        subresource: str = "",
        options: WriteOptions = _DEFAULTS,
    ) -> ApiResponse:
        """Patch an object, or its status. Raises `ApiError`: 400, 404, 409 (stale), 415, 422."""
        namespace = namespace or ""
        check_patch(patch, resource.patch_types)
        old = self.stored(resource, namespace, name).object
        current = resource.strategy.from_storage(old)
        after = patched(patch, current)
        decoded = read_patched(resource, after, current, options)
        check_matches_path(decoded.object, namespace, name)
        return self._replace(resource, subresource, old, decoded, options)

    def _replace(
        self, resource: Resource, subresource: str, old: ObjectDict, decoded: Decoded, options: WriteOptions
    ) -> ApiResponse:
        """Validate and store the result of an update or a patch. If nothing changes, store nothing."""
        strategy = resource.strategy
        _check_version(resource, decoded.object, old)
        metadata = metadata_of_changed(metadata_of(decoded.object), metadata_of(old))
        new = strategy.to_storage({**decoded.object, "metadata": metadata})
        if subresource == "finalize":
            obj = {**new, "status": old["status"]}
            problems = strategy.problems_of_update(obj, old)
        elif subresource:
            obj = strategy.prepare_status(new, old)
            problems = strategy.problems_of_status(obj, old)
        else:
            obj = strategy.prepare_update(new, old)
            problems = strategy.problems_of_update(obj, old)
        warnings = (*warnings_of(decoded, options), *strategy.warnings(obj, old))
        if obj == old:
            return ApiResponse(strategy.from_storage(old), 200, warnings)
        _raise_if_invalid(resource, obj, problems, warnings)
        return ApiResponse(self._store_or_remove(resource, subresource, old, obj), 200, warnings)

    def _store_or_remove(
        self, resource: Resource, subresource: str, old: ObjectDict, obj: ObjectDict
    ) -> ObjectDict:
        """Store an updated object, or remove it if the update completes its deletion. Return the object."""
        if subresource != "status" and is_over(resource, obj):
            self.remove(resource, old)
            kept = obj
        else:
            kept = self.accept(resource, subresource, old, obj).object
        if "deletionTimestamp" in metadata_of(obj):
            self._finish_namespace(metadata_of(obj).get("namespace"))
        return resource.strategy.from_storage(kept)

    # Deleting

    def delete(
        self, resource: Resource, namespace: str | None, name: str, options: DeleteOptions | None = None
    ) -> ApiResponse:
        """Delete an object, at once or when its grace and finalizers are over.

        Return the object while it still exists (Pods and Namespaces always), and otherwise a Status.
        Raises `ApiError`: 403, 404, 409 (preconditions), 405.
        """
        options = options or DeleteOptions()
        if "delete" not in resource.verbs:
            raise method_not_allowed()
        obj = self.stored(resource, namespace, name).object
        if resource.plural == "namespaces":
            return ApiResponse(self._delete_namespace(resource, obj, options))
        check_preconditions(resource, obj, options)
        after = self._mark_for_deletion(resource, obj, options)
        if not is_over(resource, after):
            self._finish_namespace(namespace)
            return ApiResponse(resource.strategy.from_storage(after))
        removed = self.remove(resource, after)
        self._finish_namespace(namespace)
        if resource.strategy.returns_deleted:
            return ApiResponse(resource.strategy.from_storage(removed.object))
        uid = metadata_of(removed.object).get("uid")
        return ApiResponse(success(details_of(resource.group, resource.plural, name, uid=uid)))

    def delete_collection(
        self,
        resource: Resource,
        namespace: str | None,
        selected: ListOptions,
        options: DeleteOptions | None = None,
    ) -> Page:
        """Delete the selected objects, and return them as they were before. Raises `ApiError`."""
        if "deletecollection" not in resource.verbs:
            raise method_not_allowed()
        page = self.page(resource, namespace, selected)
        for stored in page.items:
            self.delete(resource, *key_of(stored.object), options)
        return page

    def _mark_for_deletion(self, resource: Resource, obj: ObjectDict, options: DeleteOptions) -> ObjectDict:
        """Mark an object for deletion, and return it. Store the mark if watches are to see it."""
        after = with_mark(resource, obj, options, self.now())
        if self._controllers:
            after = with_finalizer(after, None)
        # Kinds with grace periods are always marked first, even for a period of 0: watches see both steps.
        graceful = resource.strategy.grace_seconds(obj, options.grace_period_seconds) is not None
        if (graceful or not is_over(resource, after)) and after != obj:
            return self.accept(resource, "", obj, after).object
        return after

    def _delete_namespace(self, resource: Resource, obj: ObjectDict, options: DeleteOptions) -> ObjectDict:
        """Mark a namespace as Terminating, and return it. With controllers, delete its objects too."""
        name = metadata_of(obj)["name"]
        if name in IMMORTAL:
            raise forbidden_request("", "namespaces", name, "this namespace may not be deleted")
        check_preconditions(resource, obj, options)
        if "deletionTimestamp" in metadata_of(obj):
            return obj
        terminating = with_mark(resource, obj, replace(options, grace_period_seconds=None), self.now())
        terminating = with_metadata(terminating, deletionGracePeriodSeconds=None)
        terminating = {**terminating, "status": {**status_of(obj), "phase": "Terminating"}}
        if self._controllers:
            terminating = with_finalizer(terminating, None)
        after = self.accept(resource, "", obj, terminating).object
        if self._controllers:
            self._empty_namespace(name)
            self._finish_namespace(name)
        elif is_over(resource, after):
            self.remove(resource, after)
        return after

    def _empty_namespace(self, namespace: str) -> None:
        """Delete all objects in a namespace. Objects with finalizers stay, marked for deletion."""
        for resource, obj in self._objects_in(namespace):
            # The grace period is skipped, because there is no kubelet that would end the Pod.
            after = self._mark_for_deletion(resource, obj, DeleteOptions(grace_period_seconds=0))
            if is_over(resource, after):
                self.remove(resource, after)

    def _finish_namespace(self, namespace: str | None) -> None:
        """Remove a Terminating namespace if it is empty, or else report in its conditions what remains.

        This does nothing on a server without controllers.
        """
        stored = self.store.table("namespaces").get(("", namespace or ""))
        if not self._controllers or stored is None or not is_terminating(stored.object):
            return
        resource = self.resources.named("namespaces")
        obj = stored.object
        remaining = self._objects_in(metadata_of(obj)["name"])
        if remaining:
            after = waiting(obj, remaining, self.now())
        else:
            after = {**obj, "spec": {**spec_of(obj), "finalizers": []}}
        if not remaining and is_over(resource, after):
            self.remove(resource, obj)
        elif after != obj:
            self.accept(resource, "", obj, after)

    def _objects_in(self, namespace: str) -> Sequence[tuple[Resource, ObjectDict]]:
        """Return all objects in a namespace. An object that several resources serve is listed once."""
        tables = {resource.strategy.table: resource for resource in self.resources if resource.namespaced}
        return [
            (resource, stored.object)
            for resource in tables.values()
            for stored in self.page(resource, namespace, ListOptions()).items
        ]


# Checks of a write


def _raise_if_invalid(
    resource: Resource, obj: ObjectDict, problems: Iterable[FieldError], warnings: tuple[str, ...]
) -> None:
    """Raise `ApiError` (422) if there are problems."""
    errors = list(problems)
    if errors:
        kind = obj.get("kind", resource.kind)
        # A kind in two groups is validated in the first one; a custom resource reports its own group.
        group = obj["apiVersion"].rpartition("/")[0] if resource.strategy.table != "events" else ""
        raise invalid_object(group, kind, metadata_of(obj).get("name", ""), errors, warnings)


def _check_uid(resource: Resource, obj: ObjectDict, old: ObjectDict) -> None:
    """Check that the UID in a write is that of the stored object. Raises `ApiError` (409)."""
    wanted = metadata_of(obj).get("uid")
    uid = metadata_of(old).get("uid")
    if wanted and wanted != uid:
        why = f"metadata.uid is {wanted}, and that of the object {uid or 'unset'}"
        raise conflict(resource.group, resource.plural, metadata_of(old)["name"], why)


def _check_version(resource: Resource, obj: ObjectDict, old: ObjectDict) -> None:
    """Check that a write was made from the stored version. Raises `ApiError`: 409, 422 without a version."""
    version = version_of(obj)
    name = metadata_of(old)["name"]
    if version in ("", "0"):
        if resource.strategy.updates_unconditionally:
            return
        error = invalid("metadata.resourceVersion", 0, "must be specified for an update")
        raise invalid_object(resource.group, resource.plural, name, [error])
    if not is_version(version):
        raise ApiError(500, "", f"metadata.resourceVersion must be a number, not {version!r}")
    if version != version_of(old):
        raise conflict(resource.group, resource.plural, name)
