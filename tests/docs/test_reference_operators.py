"""What operators look up is what the code says: configuration and outcomes."""

import pytest
from annotated_types import Ge, Le

from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.framework.configuration import models
from kruntimes_core.framework.configuration.models import Section
from tests.docs.pages import first_column, page, rows

CONFIGURATION = page("docs/operate/configure.md")

SECTIONS = [kind for kind in vars(models).values() if isinstance(kind, type) and issubclass(kind, Section)]
SECTIONS.remove(Section)


def table(section: type[Section]) -> str:
    return CONFIGURATION.section(section.__name__).partition("\n### ")[0]


@pytest.mark.parametrize("section", SECTIONS)
def test_a_section_of_the_configuration_has_these_fields(section: type[Section]) -> None:
    assert first_column(table(section)) == [field.alias for field in section.model_fields.values()]


@pytest.mark.parametrize("section", SECTIONS)
def test_defaults_and_bounds_are_those_of_the_fields(section: type[Section]) -> None:
    said = {row[0]: (row[1], row[2]) for row in rows(table(section))}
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


def test_outcomes_are_those_of_the_record() -> None:
    asked = page("docs/operate/why-a-run-waits.md").section("Look up an outcome")
    assert first_column(asked) == [outcome.value for outcome in Outcome]
