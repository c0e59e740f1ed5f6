"""Server-side tables: the columns that `kubectl get` shows of built-in kinds, and of custom resources.

Each column has a function that computes its cell from a stored object and the current time.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, spec_of, status_of, value_at
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.times import format_duration, parse_time

# Ages


def age(text: object, now: datetime) -> str:
    """Format the time from an RFC 3339 timestamp until `now`. Return `<unknown>` if it is no timestamp."""
    moment = parse_time(text)
    return "<unknown>" if moment is None else format_duration((now - moment).total_seconds())


# Columns

Cell = Callable[[ObjectDict, datetime], Any]
_JSON_PATH_STEP = re.compile(r"\.([^.\[\]]+)|\[([0-9]+)\]|\['([^']+)'\]")


@dataclass(frozen=True, slots=True)
class PrinterColumn:
    """A column of a table. `cell` computes its value from an object and the current time."""

    name: str
    cell: Cell
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0

    def as_object(self) -> ObjectDict:
        """Describe the column as a TableColumnDefinition."""
        return {
            "name": self.name,
            "type": self.type,
            "format": self.format,
            "description": self.description,
            "priority": self.priority,
        }


_NAME = PrinterColumn("Name", lambda obj, _: metadata_of(obj).get("name", ""), format="name")
_AGE = PrinterColumn("Age", lambda obj, now: age(metadata_of(obj).get("creationTimestamp"), now))


# Custom resources


_CUSTOM_AGE = {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}


def custom_columns(entries: Iterable[Mapping[str, Any]]) -> tuple[PrinterColumn, ...]:
    """Build the columns of a custom resource from its `additionalPrinterColumns`."""
    return (_NAME, *map(_custom_column, entries or [_CUSTOM_AGE]))


def _custom_column(entry: Mapping[str, Any]) -> PrinterColumn:
    path = entry["jsonPath"]
    description = (
        entry.get("description") or f"Custom resource definition column (in JSONPath format): {path}"
    )
    steps = [
        field or quoted_field or int(index) for field, index, quoted_field in _JSON_PATH_STEP.findall(path)
    ]
    format_cell = _CELL_FORMATTERS[entry["type"]]
    return PrinterColumn(
        entry["name"],
        lambda obj, now: format_cell(value_at(obj, steps), now),
        entry["type"],
        entry.get("format", ""),
        description,
        entry.get("priority", 0),
    )


def _string_cell(value: Any, _: datetime) -> str | None:
    if value is None:
        return None
    return str(value).lower() if isinstance(value, bool) else str(value)


def _date_cell(value: Any, now: datetime) -> str | None:
    if not isinstance(value, str):
        return None
    return age(value, now) if parse_time(value) is not None else "<invalid>"


def _number_cell(value: Any, _: datetime) -> Any:
    return value if isinstance(value, int | float) and not isinstance(value, bool) else None


def _integer_cell(value: Any, now: datetime) -> int | None:
    number = _number_cell(value, now)
    return None if number is None else int(number)


_CELL_FORMATTERS: Mapping[str, Callable[[Any, datetime], Any]] = {
    "string": _string_cell,
    "date": _date_cell,
    "integer": _integer_cell,
    "number": _number_cell,
    "boolean": lambda value, _: value if isinstance(value, bool) else None,
}


# Namespaces, Leases and ConfigMaps

NAMESPACE_COLUMNS = (
    _NAME,
    PrinterColumn("Status", lambda obj, _: status_of(obj).get("phase")),
    _AGE,
)
LEASE_COLUMNS = (
    _NAME,
    PrinterColumn("Holder", lambda obj, _: spec_of(obj).get("holderIdentity", "")),
    _AGE,
)
CONFIG_MAP_COLUMNS = (
    _NAME,
    PrinterColumn("Data", lambda obj, _: len(obj.get("data", ())) + len(obj.get("binaryData", ()))),
    _AGE,
)

# Pods

_NONE = "<none>"


def _container_statuses(obj: ObjectDict) -> list[Any]:
    return [entry for entry in status_of(obj).get("containerStatuses", ()) if isinstance(entry, dict)]


def _ready_containers(obj: ObjectDict, _: datetime) -> str:
    running = [
        container
        for container in _container_statuses(obj)
        if container.get("ready") and "running" in container.get("state", {})
    ]
    return f"{len(running)}/{len(spec_of(obj).get('containers') or ())}"


def _pod_status(obj: ObjectDict, _: datetime) -> str:
    """Return a Pod's STATUS: `Terminating`, or else a container's reason, the Pod's reason, or its phase."""
    status = status_of(obj)
    summary: str = status.get("reason") or status.get("phase", "")
    for container in reversed(_container_statuses(obj)):
        state = container.get("state", {})
        waiting = state.get("waiting", {})
        ended = state.get("terminated", {})
        summary = waiting.get("reason") or ended.get("reason") or summary
    if "deletionTimestamp" in metadata_of(obj) and status.get("phase") not in ("Succeeded", "Failed"):
        return "Terminating"
    return summary


def _restarts(obj: ObjectDict, _: datetime) -> str:
    return str(sum(container.get("restartCount", 0) for container in _container_statuses(obj)))


def _readiness_gates(obj: ObjectDict, _: datetime) -> str:
    gates = [gate.get("conditionType") for gate in spec_of(obj).get("readinessGates", ())]
    true_conditions = {
        condition.get("type")
        for condition in status_of(obj).get("conditions", ())
        if condition.get("status") == "True"
    }
    return f"{sum(gate in true_conditions for gate in gates)}/{len(gates)}" if gates else _NONE


def _pod_ip(obj: ObjectDict, _: datetime) -> str:
    addresses = status_of(obj).get("podIPs")
    if not addresses:
        return _NONE
    return addresses[0].get("ip") or _NONE


POD_COLUMNS = (
    _NAME,
    PrinterColumn("Ready", _ready_containers),
    PrinterColumn("Status", _pod_status),
    PrinterColumn("Restarts", _restarts),
    _AGE,
    PrinterColumn("IP", _pod_ip, priority=1),
    PrinterColumn("Node", lambda obj, _: spec_of(obj).get("nodeName") or _NONE, priority=1),
    PrinterColumn(
        "Nominated Node", lambda obj, _: status_of(obj).get("nominatedNodeName") or _NONE, priority=1
    ),
    PrinterColumn("Readiness Gates", _readiness_gates, priority=1),
)

# Nodes


def _node_status(node: ObjectDict, _: datetime) -> str:
    conditions = {
        condition.get("type"): condition.get("status") for condition in status_of(node).get("conditions", ())
    }
    if "Ready" not in conditions:
        summary = "Unknown"
    elif conditions["Ready"] == "True":
        summary = "Ready"
    else:
        summary = "NotReady"
    return f"{summary},SchedulingDisabled" if spec_of(node).get("unschedulable") else summary


def _roles(node: ObjectDict, _: datetime) -> str:
    labels = metadata_of(node).get("labels", {})
    prefix = "node-role.kubernetes.io/"
    roles = {key.removeprefix(prefix) for key in labels if key.startswith(prefix)}
    return ",".join(sorted(filter(None, {*roles, labels.get("kubernetes.io/role")}))) or _NONE


def _node_address(name: str, kind: str) -> PrinterColumn:
    def cell(node: ObjectDict, _: datetime) -> str:
        addresses = status_of(node).get("addresses", ())
        return next(
            (address.get("address", "") for address in addresses if address.get("type") == kind), _NONE
        )

    return PrinterColumn(name, cell, priority=1)


def _node_info(name: str, key: str) -> PrinterColumn:
    return PrinterColumn(name, lambda node, _: status_of(node)["nodeInfo"][key] or "<unknown>", priority=1)


NODE_COLUMNS = (
    _NAME,
    PrinterColumn("Status", _node_status),
    PrinterColumn("Roles", _roles),
    _AGE,
    PrinterColumn("Version", lambda node, _: status_of(node)["nodeInfo"]["kubeletVersion"]),
    _node_address("Internal-IP", "InternalIP"),
    _node_address("External-IP", "ExternalIP"),
    _node_info("OS-Image", "osImage"),
    _node_info("Kernel-Version", "kernelVersion"),
    _node_info("Container-Runtime", "containerRuntimeVersion"),
)

# Events


def _first_seen(event: ObjectDict, now: datetime) -> str:
    return age(event.get("firstTimestamp") or event.get("eventTime"), now)


def _last_seen(event: ObjectDict, now: datetime) -> str:
    series = event.get("series")
    if series:
        return age(series.get("lastObservedTime"), now)
    last = event.get("lastTimestamp")
    return age(last, now) if last else _first_seen(event, now)


def _count(event: ObjectDict, _: datetime) -> int:
    series = event.get("series")
    return series.get("count", 0) if series else event.get("count") or 1


def _involved_object(event: ObjectDict, _: datetime) -> str:
    involved = event.get("involvedObject", {})
    kind = involved.get("kind", "").lower()
    return f"{kind}/{involved['name']}" if involved.get("name") else kind


def _source(event: ObjectDict, _: datetime) -> str:
    source = event.get("source", {})
    component = source.get("component") or event.get("reportingComponent", "")
    instance = source.get("host") or event.get("reportingInstance", "")
    return f"{component}, {instance}" if instance else component


EVENT_COLUMNS = (
    PrinterColumn("Last Seen", _last_seen),
    PrinterColumn("Type", lambda event, _: event.get("type", "")),
    PrinterColumn("Reason", lambda event, _: event.get("reason", "")),
    PrinterColumn("Object", _involved_object),
    PrinterColumn(
        "Subobject", lambda event, _: event.get("involvedObject", {}).get("fieldPath", ""), priority=1
    ),
    PrinterColumn("Source", _source, priority=1),
    PrinterColumn("Message", lambda event, _: event.get("message", "").strip()),
    PrinterColumn("First Seen", _first_seen, priority=1),
    PrinterColumn("Count", _count, priority=1),
    replace(_NAME, priority=1),
)
"""Cells are made of the stored (core/v1) form, whichever API group the client asks for."""
