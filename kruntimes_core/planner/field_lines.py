"""Finds the line numbers of fields, but only when a message needs them.

Keeping a line for every field of a dump would cost more than reading it. So a location is remembered as a
path, and one more pass over the text finds the lines of all locations that errors report.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache

from kruntimes_core.model.line_search import Step, document_nodes, line_of
from kruntimes_core.model.messages import dotted, quoted
from kruntimes_core.planner.sources import InputSource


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
    """Return `FILE:LINE` for each location. A missing field gets the line of the nearest enclosing one.

    In a document that is not searched, such as a large one, the name is `FILE:LINE (PATH)`, with the line
    where the document starts.
    """
    nodes_of = cache(lambda source: document_nodes(source.content))
    names = {}
    for location in locations:
        source = location.source
        if not location.path:
            names[location] = f"{source.name}:{location.line}"
        elif location.document < len(nodes := nodes_of(source)):
            names[location] = f"{source.name}:{line_of(nodes[location.document], location.path)}"
        else:
            names[location] = f"{source.name}:{location.line} ({dotted(location.path)})"
    return names


def name_location(location: Location) -> str:
    """Return `FILE:LINE` for one location."""
    return name_locations([location])[location]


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
