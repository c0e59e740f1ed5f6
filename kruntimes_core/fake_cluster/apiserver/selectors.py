"""Parses label selectors (`app=web,tier in (a,b),!old`) and field selectors (`status.phase!=Running`).

A selector becomes a series of predicates. It selects an object if all of them are true.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping

from kruntimes_core.fake_cluster.apiserver.errors import bad_request
from kruntimes_core.fake_cluster.apiserver.metadata import problems_of_key, problems_of_value
from kruntimes_core.fake_cluster.apiserver.objects import value_at
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.selectors import Operator, written_requirements

# Labels

Labels = Mapping[str, str]
Requirement = Callable[[Labels], bool]


def label_requirements(text: str) -> Iterator[Requirement]:
    """Parse a label selector into predicates on labels. Raises `ApiError` (400) if it is invalid."""
    try:
        parsed = list(written_requirements(text))
    except ValueError as error:
        raise bad_request(f"invalid label selector {text!r}: {error}") from None
    return (_requirement(key, operator, values) for key, operator, values in parsed)


def _requirement(key: str, operator: str, values: list[str]) -> Requirement:
    _raise_first_problem(key, problems_of_key(key))
    if operator in (Operator.EXISTS, Operator.DOES_NOT_EXIST):
        must_exist = operator == Operator.EXISTS
        return lambda labels: (key in labels) is must_exist
    if operator in ("<", ">"):
        return _number_comparison(key, values[0], greater=operator == ">")
    for value in values:
        _raise_first_problem(value, problems_of_value(value))
    must_match = operator == Operator.IN
    return lambda labels: (labels.get(key) in values) is must_match


def _number_comparison(key: str, value: str, *, greater: bool) -> Requirement:
    if not re.fullmatch("[+-]?[0-9]+", value):
        _raise_first_problem(value, ["the value of '<' and '>' must be an integer"])
    limit = int(value)

    def requirement(labels: Labels) -> bool:
        try:
            number = int(labels[key])
        except KeyError, ValueError:
            return False
        return number > limit if greater else number < limit

    return requirement


def _raise_first_problem(text: str, problems: Iterable[str]) -> None:
    """Raise `ApiError` (400) for the first of the problems, if there is any."""
    for problem in problems:
        raise bad_request(f"invalid label selector: {text!r}: {problem}")


# Fields

ReadField = Callable[[ObjectDict], str]
Readers = Mapping[str, ReadField]

_UNESCAPED_COMMA = re.compile(r"(?<!\\),")
_TERM = re.compile(r"(.*?)(!=|==|=)(.*)", re.DOTALL)


def at(*path: str) -> ReadField:
    """Return a function that reads the field at `path` as a string, which is empty for a missing field."""

    def read(obj: ObjectDict) -> str:
        value = value_at(obj, path)
        return "" if value is None else str(value)

    return read


METADATA: Readers = {
    "metadata.name": at("metadata", "name"),
    "metadata.namespace": at("metadata", "namespace"),
}
"""The fields by which objects can be selected, unless their kind lists others."""


def field_requirements(text: str, readers: Readers) -> Iterator[Callable[[ObjectDict], bool]]:
    """Parse a field selector into predicates on objects. Raises `ApiError` (400) if it is invalid.

    readers: a function for each field by which objects of the kind can be selected.
    """
    for part in filter(None, _UNESCAPED_COMMA.split(text)):
        match = _TERM.fullmatch(part)
        if match is None:
            raise bad_request(f"invalid field selector {text!r}: cannot read {part!r}")
        field, operator, value = match.groups()
        # An empty field with an empty value is not a condition.
        if field or value:
            if field not in readers:
                raise bad_request(f"field label not supported: {field}")
            yield _comparison(readers[field], re.sub(r"\\([\\,=])", r"\1", value), equal=operator != "!=")


def _comparison(read: ReadField, value: str, *, equal: bool) -> Callable[[ObjectDict], bool]:
    return lambda obj: (read(obj) == value) is equal
