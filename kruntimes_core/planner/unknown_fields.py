"""Finds the fields below a Run's `resources` and `affinity` that its CRD does not have.

Such a field, like `resources.limits`, is usually taken from a Pod's spec. The decoder ignores it, so a plan
would place the Run without what its author asked for.
"""

from collections import Counter
from collections.abc import Collection, Iterator
from functools import cache
from typing import Any

from kruntimes_core.crds import crds
from kruntimes_core.model.fields import members
from kruntimes_core.model.line_search import Step
from kruntimes_core.model.messages import counted, did_you_mean, quoted
from kruntimes_core.planner.field_lines import Location
from kruntimes_core.planner.manifests import RUN, Identity, Manifest

_Path = tuple[Step, ...]


class UnknownFields:
    """Collects the unknown fields of Runs, so that there is one warning for all Runs with the same field."""

    def __init__(self) -> None:
        self._first: dict[_Path, tuple[Location, Identity, Collection[str]]] = {}
        """For each path without list indexes: its first location, its Run, and the known fields there."""
        self._runs: Counter[_Path] = Counter()

    def note(self, manifest: Manifest, run: Identity) -> None:
        """Record the unknown fields of a Run."""
        spec = members(manifest.content.get("spec"))
        found = set()
        for key in ("resources", "affinity"):
            if key not in spec:
                continue
            for path, known in _unknown(spec[key], _spec_schema()[key], ("spec", key)):
                field = tuple(step for step in path if isinstance(step, str))
                if field not in self._first:
                    self._first[field] = manifest.location.at(*path), run, known
                found.add(field)
        if found:
            self._runs.update(found)

    def problems(self) -> Iterator[tuple[Location, str]]:
        """Yield the first location of each unknown field, and the warning about it."""
        for field, (location, run, known) in self._first.items():
            *parents, name = map(str, field)
            others = self._runs[field] - 1
            runs = f"{run} and {counted(others, 'other Run')}" if others else run
            unknown = f"{'.'.join(parents)} has no field {quoted(name)}"
            effect = "so kubectl refuses the Run and this plan ignores the field"
            yield location, f"{runs}: {unknown}, {effect}{did_you_mean(name, known)}"


@cache
def _spec_schema() -> Any:
    """Return the schema of each field of a Run's spec."""
    (crd,) = (definition["spec"] for definition in crds() if definition["spec"]["names"]["kind"] == RUN)
    return crd["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]


def _unknown(value: object, schema: Any, path: _Path) -> Iterator[tuple[_Path, Collection[str]]]:
    """Yield the path of each unknown field in a value, and the fields that the schema allows there."""
    if isinstance(value, list) and "items" in schema:
        for position, item in enumerate(value):
            yield from _unknown(item, schema["items"], (*path, position))
    elif isinstance(value, dict) and schema.get("properties"):
        known = schema["properties"]
        for key, item in value.items():
            if key in known:
                yield from _unknown(item, known[key], (*path, key))
            else:
                yield (*path, str(key)), known
