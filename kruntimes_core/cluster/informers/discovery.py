"""Asks the API server in which versions, and with which verbs, it serves a resource that a plugin watches.

This happens only after a list or a watch was refused, so a resource that is served as `v1` costs no request.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind, not_served
from kruntimes_core.cluster.client.requests import get_object
from kruntimes_core.cluster.client.resources import ApiResource
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.informers.event_handler import ResourceCollection


class Discovery:
    """Asks about the resource of one collection. By default, every authenticated user may do that."""

    def __init__(self, transport: Transport, collection: ResourceCollection, clock: Clock) -> None:
        self._transport = transport
        self._collection = collection
        self._clock = clock

    async def find_served_version(self, missing: ApiResource) -> ApiResource:
        """Return the resource in the version to use after a 404. Raises `ApiFailure` if there is none."""
        try:
            served = await self._served()
        except ApiFailure as failure:
            if missing.any_version and failure.kind is not FailureKind.FORBIDDEN:
                raise
            unknown = "the permission to discover other versions is missing: give the watch a version"
            raise self._not_served(unknown if missing.any_version else "") from failure
        if served is None:
            raise self._not_served(f"it has no API group {missing.group}")
        if not served:
            raise self._not_served(f"the API group {missing.group} has no resource {missing.plural}")
        version = missing.version
        if missing.any_version:
            version = "v1" if "v1" in served else next(iter(served))
        if version not in served:
            raise self._not_served(f"it serves {', '.join(served)}: correct the version of the watch")
        if self._collection.namespace is not None and served[version].get("namespaced") is False:
            raise self._not_served("they are in no namespace: leave the namespace of the watch out")
        return replace(missing, version=version)

    async def lacks_watch(self, resource: ApiResource) -> bool:
        """Return whether the server says that the resource has no verb `watch`."""
        try:
            verbs = (await self._entry(resource.version) or {}).get("verbs")
        except ApiFailure:
            return False  # The caller reports the refusal that made it ask.
        return isinstance(verbs, list) and "watch" not in verbs

    async def _served(self) -> dict[str, Mapping[str, Any]] | None:
        """Return the resource's entry by version, the preferred one first, or None without the API group."""
        group = await self._get(f"/apis/{self._collection.resource.group}")
        if group is None:
            return None
        versions = _mappings([group.get("preferredVersion")]) + _mappings(group.get("versions"))
        served = {}
        failures = []
        for version in dict.fromkeys(str(item["version"]) for item in versions if item.get("version")):
            try:
                entry = await self._entry(version)
                if entry is not None:
                    served[version] = entry
            except ApiFailure as failure:
                # Each version may have its own aggregated server. As in client-go, the others still count.
                failures.append(failure)
        if failures and not served:
            raise failures[0]
        return served

    async def _entry(self, version: str) -> Mapping[str, Any] | None:
        """Return the resource's entry in the discovery document of a version, or None if it has none."""
        resource = self._collection.resource
        document = await self._get(f"/apis/{resource.group}/{version}") or {}
        entries = _mappings(document.get("resources"))
        return next((entry for entry in entries if entry.get("name") == resource.plural), None)

    async def _get(self, path: str) -> Mapping[str, Any] | None:
        """Return a discovery document, or None for a 404. Raises `ApiFailure`."""
        return await get_object(self._transport, self._clock, path, self._collection.title, verb="list")

    def _not_served(self, detail: str) -> ApiFailure:
        resource = self._collection.resource
        return not_served(
            "list", self._collection.title, "" if resource.any_version else resource.version, detail
        )


def _mappings(values: object) -> list[Mapping[str, Any]]:
    return [value for value in values if isinstance(value, Mapping)] if isinstance(values, list) else []
