"""The content of one Event, within the API's limits.

docs/reference/metrics-and-events.md lists the reasons.
"""

import re
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any

from kruntimes_core.cluster.client.resources import PODS, RUNS
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Run
from kruntimes_core.model.times import micro_time

CONTROLLER = "kruntimes.com/scheduler"
"""`reportingController` of every Event."""

_ALSO_BLOCKS = " (this also blocks {} of this runtime)"
_MORE_RUN = "more run"
_NOTE_BYTES = 1_024
_INSTANCE_BYTES = 128
_NAME_LENGTH = 253
_SUFFIX_DIGITS = 16


class EventReason(StrEnum):
    """The values of an Event's `reason`. Where kube-scheduler has a name for one, that name is used."""

    FAILED_SCHEDULING = "FailedScheduling"
    """The Run has waited a long time for a Pod."""
    NEVER_FITS = "NeverFits"
    """The Run has waited long and is in the tier `never`.

    It requests more than any Pod or its limit allows.
    """
    HEARTBEAT_STALE = "HeartbeatStale"
    """The Run has waited a long time, and no ready Pod of its Runtime has a fresh heartbeat."""
    PLUGIN_ERROR = "PluginError"
    """A plugin has kept failing for the Run."""
    FAILED_UPDATE_STATUS = "FailedUpdateStatus"
    """Writes of the Run's status have kept failing."""
    INVALID_RUN = "InvalidRun"
    """The Run was ended as Failed."""
    RUNTIME_POD_OVERSOLD = "RuntimePodOversold"
    """A Pod's usage was seen to exceed its capacity."""
    RUNTIME_POD_PAUSED = "RuntimePodPaused"
    """A Pod is paused, because it fails its Runs."""
    STRANDED_RUN = "StrandedRun"
    """The Run's Pod went away before the Run started, and the Run was made Pending again."""
    SCHEDULED = "Scheduled"
    """The Run was bound; only if placements are configured."""

    @property
    def type(self) -> str:
        """The Event's `type`, which is `Normal` or `Warning`."""
        return "Normal" if self is EventReason.SCHEDULED else "Warning"

    @property
    def urgent(self) -> bool:
        """Whether a person must act, because waiting alone does not help."""
        return self not in (EventReason.FAILED_SCHEDULING, EventReason.SCHEDULED)

    @property
    def action(self) -> str:
        """The Event's `action`, which says what was done or tried."""
        return _ACTIONS.get(self, "Scheduling")


_ACTIONS = {
    EventReason.FAILED_UPDATE_STATUS: "UpdatingStatus",
    EventReason.RUNTIME_POD_OVERSOLD: "Watching",
    EventReason.RUNTIME_POD_PAUSED: "Pausing",
    EventReason.STRANDED_RUN: "TakingBack",
    EventReason.SCHEDULED: "Binding",
}


class EventOutcome(StrEnum):
    """What became of an Event."""

    CREATED = "created"
    UPDATED = "updated"
    """It already existed, and the count of its series was increased."""
    REFUSED = "refused"
    """The API server refused it."""
    FAILED = "failed"
    """There was no response, or one that says to try later."""
    DROPPED = "dropped"
    """It was not sent: too many wait, it was tried too often, or this scheduler no longer decides."""


class EventLane(StrEnum):
    """Where an Event waits to be sent; a label of `kruntimes_scheduler_event_queue_length`."""

    AT_ONCE = "at_once"
    LASTING = "lasting"
    """The pending conditions."""
    PLACEMENTS = "placements"


@dataclass(frozen=True, slots=True)
class ObjectReference:
    """The object that an Event is about."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str

    @property
    def body(self) -> dict[str, str]:
        """The reference as a core/v1 ObjectReference."""
        return {
            "apiVersion": self.api_version,
            "kind": self.kind,
            "namespace": self.namespace,
            "name": self.name,
            "uid": self.uid,
        }


def reference_to_run(namespace: str, name: str, uid: str) -> ObjectReference:
    """Return the reference by which Events refer to the Run with this name and UID."""
    return ObjectReference(f"{RUNS.group}/{RUNS.version}", "Run", namespace, name, uid)


def run_reference(run: Run) -> ObjectReference:
    """Return the reference by which Events refer to a Run."""
    return reference_to_run(run.namespace, run.name, run.uid)


def pod_reference(pod: RuntimePod) -> ObjectReference:
    """Return the reference by which Events refer to a Runtime Pod."""
    return ObjectReference(PODS.version, "Pod", pod.namespace, pod.name, pod.uid)


@dataclass(frozen=True, slots=True)
class EventContent:
    """What an Event says. Equal contents are one Event, with a series."""

    reason: EventReason
    regarding: ObjectReference
    note: str
    related: ObjectReference | None = None

    def event(self, name: str, instance: str, now: datetime) -> dict[str, Any]:
        """Return a new Event, reported by `instance`, in the namespace of the object that it regards."""
        related = {"related": self.related.body} if self.related is not None else {}
        return {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": self.regarding.namespace},
            "eventTime": micro_time(now),
            "reportingController": CONTROLLER,
            "reportingInstance": bounded(instance, _INSTANCE_BYTES),
            "action": self.reason.action,
            "reason": self.reason.value,
            "type": self.reason.type,
            "note": bounded(self.note, _NOTE_BYTES),
            "regarding": self.regarding.body,
            **related,
        }

    def name(self, number: int) -> str:
        """Return a name for the Event: the object's name, followed by a number that makes it unique."""
        suffix = f".{number:0{_SUFFIX_DIGITS}x}"
        return self.regarding.name[: _NAME_LENGTH - len(suffix)].rstrip("-.") + suffix


def shared_note(note: str, more: int) -> str:
    """Return the note with a remark that its cause blocks `more` other Runs, if there are any."""
    if not more:
        return note
    added = _ALSO_BLOCKS.format(counted(more, _MORE_RUN))
    return bounded(note, _NOTE_BYTES - len(added)) + added


def split_note(note: str) -> tuple[str, int]:
    """Return the two arguments from which `shared_note` made this note."""
    before, after = map(re.escape, _ALSO_BLOCKS.split("{}"))
    added = re.search(f"{before}([0-9][0-9,]*) {_MORE_RUN}s?{after}$", note)
    return (note[: added.start()], int(added[1].replace(",", ""))) if added else (note, 0)


def series(count: int, now: datetime) -> dict[str, Any]:
    """Return a merge patch that says how often the Event was observed, and that the last time is now."""
    return {"series": {"count": count, "lastObservedTime": micro_time(now)}}


def bounded(text: str, length: int) -> str:
    """Return `text` cut to at most `length` bytes of UTF-8. Half of a surrogate pair becomes a `?`."""
    encoded = text.encode("utf-8", "replace")
    if len(encoded) <= length:
        return encoded.decode("utf-8")
    return encoded[: length - 3].decode("utf-8", "ignore") + "..."
