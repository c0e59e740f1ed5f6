"""What operators look up is what the code says: configuration and outcomes."""

import re

import pytest
from annotated_types import Ge, Le

from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.framework.configuration import models
from kruntimes_core.framework.configuration.models import Section
from tests.docs.pages import first_column, page, rows

CONFIGURATION = page("docs/reference/configuration.md")

SECTIONS = [kind for kind in vars(models).values() if isinstance(kind, type) and issubclass(kind, Section)]
SECTIONS.remove(Section)


@pytest.mark.parametrize("section", SECTIONS)
def test_a_section_of_the_configuration_has_these_fields(section: type[Section]) -> None:
    assert first_column(CONFIGURATION.section(section.__name__)) == [
        field.alias for field in section.model_fields.values()
    ]


@pytest.mark.parametrize("section", SECTIONS)
def test_defaults_and_bounds_are_those_of_the_fields(section: type[Section]) -> None:
    said = {row[0]: (row[1], row[2]) for row in rows(CONFIGURATION.section(section.__name__))}
    for field in section.model_fields.values():
        default, bounds = said[str(field.alias)]
        if field.is_required():
            assert default == "required"
        elif isinstance(field.default, bool):
            assert default == str(field.default).lower()
        elif isinstance(field.default, int | float):
            assert default == f"{field.default:g}"
        elif isinstance(field.default, str):
            assert default == field.default
        else:
            assert default == ("all defaults" if field.default else "none")
        lowest = [limit.ge for limit in field.metadata if isinstance(limit, Ge)]
        highest = [limit.le for limit in field.metadata if isinstance(limit, Le)]
        if lowest:
            assert bounds == f"{lowest[0]:g} to {highest[0]:g}"


def test_the_example_of_the_configuration_names_every_field_of_the_file() -> None:
    (block,) = [block for block in CONFIGURATION.blocks if block.language == "yaml"]
    assert re.findall(r"^(\w+):", block.text, re.MULTILINE) == [
        field.alias for field in models.Configuration.model_fields.values()
    ]


def test_outcomes_are_those_of_the_record() -> None:
    asked = page("docs/how-to/why-a-run-waits.md").section("Look up an outcome")
    assert first_column(asked) == [outcome.value for outcome in Outcome]
