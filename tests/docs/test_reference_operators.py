"""What operators look up is what the code says: the outcomes of a Run."""

from kruntimes_core.engine.decisions import Outcome
from tests.docs.pages import first_column, page


def test_outcomes_are_those_of_the_record() -> None:
    asked = page("docs/operate/why-a-run-waits.md").section("Look up an outcome")
    assert first_column(asked) == [outcome.value for outcome in Outcome]
