"""Events, which are stored in one table and served through both core/v1 and events.k8s.io/v1.

They are stored in the core/v1 form. The new group validates strictly, and the old one leniently.
"""

from collections.abc import Iterator, Mapping

from kruntimes_core.fake_cluster.apiserver.errors import FieldError, invalid, required
from kruntimes_core.fake_cluster.apiserver.kinds.typed import TypedStrategy
from kruntimes_core.fake_cluster.apiserver.metadata import problems_of_key
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of
from kruntimes_core.fake_cluster.apiserver.selectors import METADATA, Readers, at
from kruntimes_core.model.fields import ObjectDict

_OLD_TO_NEW: Mapping[str, str] = {
    "involvedObject": "regarding",
    "message": "note",
    "source": "deprecatedSource",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
    "count": "deprecatedCount",
    "reportingComponent": "reportingController",
}
_NEW_TO_OLD = {new: old for old, new in _OLD_TO_NEW.items()}
_REFERENCE = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_IMMUTABLE = (
    "involvedObject",
    "reason",
    "message",
    "source",
    "firstTimestamp",
    "lastTimestamp",
    "count",
    "type",
    "eventTime",
    "action",
    "related",
    "reportingComponent",
    "reportingInstance",
)
_LIMITS = (("reportingInstance", 128), ("action", 128), ("reason", 128), ("message", 1024))


def _source(event: ObjectDict) -> str:
    return str(event.get("source", {}).get("component") or event.get("reportingComponent", ""))


def field_readers(reference: str) -> Readers:
    """Return a reader for each field by which Events can be selected.

    reference: the API group's name for the object that an Event is about, `involvedObject` or `regarding`.
    """
    readers = {f"{reference}.{name}": at("involvedObject", name) for name in _REFERENCE}
    readers |= {"reason": at("reason"), "type": at("type")}
    if reference == "involvedObject":
        return {**METADATA, **readers, "reportingComponent": at("reportingComponent"), "source": _source}
    return {**METADATA, **readers, "reportingController": at("reportingComponent")}


class EventStrategy(TypedStrategy):
    """The strategy for Events of core/v1."""

    creates_on_update = True
    updates_unconditionally = True
    _controller_field = "reportingComponent"

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield the errors that both API groups report for an Event."""
        object_namespace = obj["involvedObject"].get("namespace", "")
        namespace = metadata_of(obj).get("namespace", "")
        if obj["eventTime"] is None:
            if object_namespace != namespace and not (object_namespace == "" and namespace == "default"):
                yield invalid("involvedObject.namespace", object_namespace, "does not match event.namespace")
            return
        if not object_namespace and namespace not in ("default", "kube-system"):
            yield invalid("involvedObject.namespace", object_namespace, "does not match event.namespace")
        yield from self._controller_problems(obj)
        for field, limit in _LIMITS:
            value = obj.get(field) or ""
            if not value and field != "message":
                yield required(field)
            if len(value.encode()) > limit:
                yield invalid(field, "", f"can have at most {limit} characters")

    def _controller_problems(self, obj: ObjectDict) -> Iterator[FieldError]:
        controller = obj["reportingComponent"]
        if not controller:
            yield required(self._controller_field)
        for problem in problems_of_key(controller):
            yield invalid(self._controller_field, controller, problem)


class NewEventStrategy(EventStrategy):
    """The strategy for Events of events.k8s.io/v1."""

    _controller_field = "reportingController"

    def from_storage(self, obj: ObjectDict) -> ObjectDict:
        """Convert a stored Event to the field names of events.k8s.io/v1."""
        renamed = {_OLD_TO_NEW.get(name, name): value for name, value in obj.items()}
        for name in ("reportingController", "reportingInstance"):
            if not renamed.get(name):
                renamed.pop(name, None)
        return {**renamed, "apiVersion": "events.k8s.io/v1"}

    def to_storage(self, obj: ObjectDict) -> ObjectDict:
        """Convert an Event to the field names of core/v1, in which it is stored."""
        renamed = {_NEW_TO_OLD.get(name, name): value for name, value in obj.items()}
        return {"reportingComponent": "", "reportingInstance": "", **renamed, "apiVersion": "v1"}

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield the errors of core/v1, and then those of this API group's stricter rules."""
        yield from super().problems(obj, old)
        if old is None or obj.get("series") != old.get("series"):
            yield from _series_problems(obj.get("series"))
        if old is not None:
            yield from _update_problems(obj, old)
            return
        if obj["eventTime"] is None:
            yield required("eventTime")
        if obj.get("type") not in ("Normal", "Warning"):
            yield invalid("type", "", f"has invalid value: {obj.get('type', '')}")
        for field in ("firstTimestamp", "lastTimestamp", "count", "source"):
            if obj.get(field):
                yield invalid(field, "", "needs to be unset")


def _series_problems(series: ObjectDict | None) -> Iterator[FieldError]:
    if series is None:
        return
    if series.get("count", 0) < 2:
        yield invalid("series.count", "", "should be at least 2")
    if not series.get("lastObservedTime"):
        yield required("series.lastObservedTime")


def _update_problems(obj: ObjectDict, old: ObjectDict) -> Iterator[FieldError]:
    for field in _IMMUTABLE:
        if obj.get(field) != old.get(field):
            shown = "reportingController" if field == "reportingComponent" else field
            yield invalid(shown, obj.get(field), "field is immutable")
