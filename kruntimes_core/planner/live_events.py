"""Reads the Events in which the scheduler has said why Runs stay Pending."""

from dataclasses import dataclass, replace
from datetime import datetime

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind
from kruntimes_core.cluster.client.resources import EVENTS, ApiResource
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.event_recorder.event import CONTROLLER, EventReason, split_note
from kruntimes_core.cluster.informers.event_handler import ResourceCollection
from kruntimes_core.cluster.informers.lister_watcher import ListerWatcher
from kruntimes_core.model.fields import Object, members
from kruntimes_core.model.times import parse_time

ERRORS = (EventReason.PLUGIN_ERROR, EventReason.FAILED_UPDATE_STATUS)
"""The causes that only Events report, because the scheduler writes no message for them."""
_WAITS = (EventReason.FAILED_SCHEDULING, EventReason.NEVER_FITS, EventReason.HEARTBEAT_STALE)
# Two API groups serve the same Events, and a Role may allow either. `kubectl events` uses the first.
_CORE_GROUP = ApiResource(plural="events", selector=(("fieldSelector", f"reportingComponent={CONTROLLER}"),))
_EVENTS_GROUP = replace(EVENTS, selector=(("fieldSelector", f"reportingController={CONTROLLER}"),))


@dataclass(frozen=True, slots=True)
class RunEvent:
    """An Event about the oldest of the Runs of one Runtime that share a cause."""

    uid: str
    """The UID of that Run."""
    reason: EventReason
    note: str
    """The cause in words, without the number of other Runs."""
    others: int
    """How many other Runs had the same cause."""
    at: datetime
    """When the scheduler last observed it."""


async def read_events(transport: Transport, namespace: str | None, clock: Clock) -> list[RunEvent]:
    """Return the Events of a namespace (None: of all), the oldest first. Raises `ApiFailure`."""

    async def listed(resource: ApiResource) -> list[RunEvent]:
        collection = ResourceCollection(resource=resource, namespace=namespace, decode=_decoded)
        found = (await ListerWatcher(transport, collection, clock).list()).observations
        return sorted(found, key=lambda event: event.at)

    try:
        return await listed(_CORE_GROUP)
    except ApiFailure as failure:
        if failure.kind is not FailureKind.FORBIDDEN:
            raise
    return await listed(_EVENTS_GROUP)


def _decoded(event: Object) -> RunEvent | None:
    """Return what an Event of either API group says, or None unless it is about Runs that stay Pending."""
    regarding = members(event.get("regarding") or event.get("involvedObject"))
    at = parse_time(members(event.get("series")).get("lastObservedTime") or event.get("eventTime"))
    if at is None or event.get("reason") not in (*ERRORS, *_WAITS):
        return None
    note, others = split_note(str(event.get("note") or event.get("message") or ""))
    return RunEvent(str(regarding.get("uid")), EventReason(event["reason"]), note, others, at)
