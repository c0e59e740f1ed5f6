"""An object of a file as an API server would store it, as far as the scheduler reads it.

The decoder trusts the server and takes a field of a wrong type as missing. No server has checked a file.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from kruntimes_core.lab.offline_plan.field_lines import Place, Step
from kruntimes_core.lab.offline_plan.manifests import POD, RUN, WORKSPACE, Manifest
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import quoted
from kruntimes_core.model.pod import RUNTIME_LABEL
from kruntimes_core.model.times import parse_time

_ANY_KEY = object()
_TEXTS = {_ANY_KEY: str}
_TIMES = {"creationTimestamp": datetime, "deletionTimestamp": datetime}
_CONDITIONS = [{"type": str, "status": str, "lastProbeTime": datetime, "lastTransitionTime": datetime}]
_SHAPES: dict[str, dict[str, Any]] = {
    POD: {
        "metadata": {"labels": _TEXTS, "annotations": _TEXTS, **_TIMES},
        "spec": {"nodeName": str},
        "status": {"phase": str, "conditions": _CONDITIONS},
    },
    WORKSPACE: {"spec": {"runtime": str, "mode": str}, "status": {"phase": str, "boundPod": str}},
    # The decoder itself names what else is wrong in a Run, and the plan goes on with the other Runs.
    RUN: {
        "metadata": _TIMES,
        "spec": {"cancelRequested": bool, "retryPolicy": {"backoff": str}},
        "status": {
            **dict.fromkeys(("phase", "assignedPod", "assignedPodUID"), str),
            "attempt": int,
            "conditions": _CONDITIONS,
        },
    },
}
_WANTED = {
    str: "text: put it in quotes",
    bool: "true or false: write one of them without quotes",
    int: "a whole number: write one without quotes",
    datetime: "a time: write it as 2026-01-02T03:04:05Z",
    dict: "a mapping: write keys with values",
    list: "a list: write a dash before each entry",
}
_Misfit = tuple[tuple[Step, ...], object, type]


def store(manifest: Manifest) -> tuple[Place, str] | None:
    """Treat nulls as a server does, in place. Returns the first field that it would refuse, and why."""
    content, metadata = manifest.content, manifest.content["metadata"]
    labels = metadata.get("labels")
    if manifest.kind == POD and isinstance(labels, dict | None) and RUNTIME_LABEL not in members(labels):
        return None
    # Go reads a null in a map of strings as "". In a custom resource, the server prunes other nulls.
    for name in ("labels", "annotations"):
        if None in members(metadata.get(name)).values():
            metadata[name] = {key: "" if value is None else value for key, value in metadata[name].items()}
    if manifest.kind == RUN and isinstance(spec := content.get("spec"), dict):
        content["spec"] = {
            **spec,
            **{key: _pruned(spec[key]) for key in spec.keys() & {"resources", "affinity"}},
        }
    if manifest.kind == RUN and "attempt" in members(status := content.get("status")):
        content["status"] = {**members(status), "attempt": _pruned(members(status)["attempt"])}
    for key, shape in _SHAPES[manifest.kind].items():
        if manifest.kind == RUN and not isinstance(content.get(key), dict):
            continue
        for path, value, wanted in _misfits(content.get(key), shape, (key,)):
            field = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)[1:]
            title = f"{manifest.kind} {metadata['namespace']}/{metadata['name']}"
            return manifest.place.at(*path), f"{title}: {field}: {quoted(value)} is not {_WANTED[wanted]}"
    return None


def _pruned(value: Any, depth: int = 12) -> Any:
    """Without nulls, and with 2 for 2.0. A copy, because a YAML alias may share the value.

    depth: more levels than the schema has.
    """
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if depth and isinstance(value, dict):
        return {key: _pruned(item, depth - 1) for key, item in value.items() if item is not None}
    return [_pruned(item, depth - 1) for item in value] if depth and isinstance(value, list) else value


def _misfits(value: Any, shape: Any, path: tuple[Step, ...]) -> Iterator[_Misfit]:
    wanted: Any = shape if isinstance(shape, type) else type(shape)
    if value is None or (wanted is datetime and parse_time(value)):
        return
    if type(value) is not wanted:
        yield path, value, wanted
    elif isinstance(value, list):
        for position, item in enumerate(value):
            yield from _misfits(item, shape[0], (*path, position))
    elif isinstance(value, dict):
        for key, item in value.items():
            if _ANY_KEY in shape and not isinstance(key, str):
                yield (*path, str(key)), key, str
            elif below := shape.get(key) or shape.get(_ANY_KEY):
                yield from _misfits(item, below, (*path, key))
