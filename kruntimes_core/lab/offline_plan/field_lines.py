"""Finds the line numbers of fields, but only when a message needs them.

Keeping a line for every field of a dump would cost more than reading it. So a location is remembered as a
path, and one more pass over the text finds the lines of all locations that errors report.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from kruntimes_core.lab.offline_plan.sources import InputSource
from kruntimes_core.model.line_search import Step, Wanted, find_lines, nearest_line
from kruntimes_core.model.messages import quoted
from kruntimes_core.model.yaml_files import decode


@dataclass(frozen=True, slots=True)
class Location:
    """The location of a field: the number of its document, the line where that starts, and a path."""

    source: InputSource
    document: int
    line: int
    path: tuple[Step, ...] = ()

    def at(self, *steps: Step) -> Location:
        """Return the location of a field below this one."""
        return Location(self.source, self.document, self.line, (*self.path, *steps))


def name_locations(locations: Iterable[Location]) -> dict[Location, str]:
    """Return `FILE:LINE` for each location. A missing field gets the line of the nearest enclosing one."""
    by_source: dict[InputSource, list[Location]] = defaultdict(list)
    for location in locations:
        by_source[location.source].append(location)
    names = {}
    for source, in_source in by_source.items():
        names.update({location: f"{source.name}:{line}" for location, line in _lines(source, in_source)})
    return names


def name_location(location: Location) -> str:
    """Return `FILE:LINE` for one location."""
    return name_locations([location])[location]


def _lines(source: InputSource, locations: list[Location]) -> Iterable[tuple[Location, int]]:
    documents: dict[int, Wanted] = defaultdict(Wanted)
    trails = {location: documents[location.document].trail(location.path) for location in locations}
    if any(location.path for location in locations):
        find_lines(decode(source.content, source.name), documents)
    for location, trail in trails.items():
        yield location, nearest_line(trail) or location.line


def steps(content: object, path: str) -> Iterator[Step]:
    """Yield the keys and indexes along `path`, as far as `content` has them.

    A path looks like `spec.terms[0].labelSelector`.
    """
    rest = path
    while rest:
        found = max(_first_steps(content, rest), key=lambda candidate: len(candidate[0]), default=None)
        if found is None:
            return
        text, step, content = found
        yield step
        rest = rest[len(text) :].removeprefix(".")


def _first_steps(content: object, rest: str) -> Iterator[tuple[str, Step, object]]:
    """Yield each possible first step of the path `rest` into `content`: its text, the step, and the value."""
    if isinstance(content, dict):
        for key, value in content.items():
            for text in (str(key), f"[{quoted(key)}]"):
                if _starts_with_step(rest, text):
                    yield text, str(key), value
    elif isinstance(content, list):
        for position, value in enumerate(content):
            if _starts_with_step(rest, f"[{position}]"):
                yield f"[{position}]", position, value


def _starts_with_step(rest: str, text: str) -> bool:
    return bool(text) and rest.startswith(text) and rest[len(text) : len(text) + 1] in ("", ".", "[")
