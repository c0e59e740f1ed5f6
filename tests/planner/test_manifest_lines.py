import json

import pytest

from kruntimes_core.model.line_search import Step
from kruntimes_core.model.yaml_files import LARGEST_BY_HAND
from kruntimes_core.planner.field_lines import Location, name_location, name_locations
from kruntimes_core.planner.sources import InputSource

YAML = """\
# a comment
kind: List
items:
- kind: Run
  metadata: {name: r1}
  spec:
    requests:
      gpu: "1"
- kind: Run
  spec:
    terms:
    - a
    -
      key: b
---
kind: Run
? [a, complex, key]
: value
spec:
  shared: &x
    gpu: 1
  other: *x
"""


def line(text: str | bytes, path: tuple[Step, ...], document: int = 0) -> int:
    content = text if isinstance(text, bytes) else text.encode()
    location = Location(InputSource("f.yaml", content), document, 99, path)
    name, _, number = name_location(location).rpartition(":")
    assert name == "f.yaml"
    return int(number)


@pytest.mark.parametrize(
    ("document", "path", "expected"),
    [
        (0, ("kind",), 2),
        (0, ("items",), 3),
        (0, ("items", 0), 4),
        (0, ("items", 0, "metadata", "name"), 5),
        (0, ("items", 0, "spec", "requests", "gpu"), 8),
        (0, ("items", 1), 9),
        (0, ("items", 1, "spec", "terms", 1, "key"), 14),
        (1, ("spec",), 19),
        (1, ("spec", "shared", "gpu"), 21),
    ],
)
def test_the_line_of_a_field_in_yaml(document: int, path: tuple[Step, ...], expected: int) -> None:
    assert line(YAML, path, document) == expected


@pytest.mark.parametrize(
    ("document", "path", "expected"),
    [
        (0, ("items", 0, "spec", "missing", "deeper"), 6),
        (0, ("items", 7), 3),
        (1, ("spec", "other", "gpu"), 22),
    ],
)
def test_a_missing_field_gets_the_line_of_its_parent(
    document: int, path: tuple[Step, ...], expected: int
) -> None:
    assert line(YAML, path, document) == expected


def test_the_line_of_a_whole_document_needs_no_search() -> None:
    assert line("this: [is, broken", ()) == 99


def test_a_field_before_a_syntax_error_is_still_found() -> None:
    assert line("a: 1\nb:\n  c: 2\n---\n{broken", ("b", "c")) == 3


def test_the_line_of_a_field_in_json() -> None:
    text = json.dumps({"a": [1, {"b": 'x"]},{'}], "c": {"d": {}, "e": []}}, indent=2)
    lines = text.splitlines()
    for path, word in [(("a", 1, "b"), '"b"'), (("c", "d"), '"d"'), (("c", "e"), '"e"'), (("a", 0), "1,")]:
        assert word in lines[line(text, path) - 1]
    assert line(text, ("a", 5)) == line(text, ("a",))
    assert line(text, ("c", "e", 0)) == line(text, ("c", "e"))


@pytest.mark.parametrize(
    ("content", "document"),
    [(b'{"a": 1}\n\n{"items": [{"b": 3}]}', 1), (b"\n\nitems:\n- b: " + b"x" * LARGEST_BY_HAND, 0)],
    ids=["a later JSON document", "a large file"],
)
def test_a_document_that_is_not_searched_gives_its_line_and_the_path(content: bytes, document: int) -> None:
    location = Location(InputSource("f", content), document, 3, ("items", 0, "b"))
    assert name_location(location) == "f:3 (items[0].b)"


def test_yaml_that_begins_like_json_is_searched_as_yaml() -> None:
    assert line("{a: 1,\n b: 2}", ("b",)) == 2


def test_byte_order_marks_do_not_hide_a_field() -> None:
    assert line(b"\xef\xbb\xbfa: 1\nb: 2\n", ("b",)) == 2
    assert line("a: 1\nb: 2\n".encode("utf-16"), ("b",)) == 2


def test_places_of_several_sources_are_named_at_once() -> None:
    locations = [
        Location(InputSource(f"{name}.yaml", b"x: 1\ny: 2\n"), 0, 1, (key,)) for name in "ab" for key in "xy"
    ]
    assert [name_locations(locations)[location] for location in locations] == [
        "a.yaml:1",
        "a.yaml:2",
        "b.yaml:1",
        "b.yaml:2",
    ]
