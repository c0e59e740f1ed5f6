"""The page about simulations has every key of a scenario."""

import pytest

from kruntimes_core.lab.simulation.scenario import PodGroup, Scenario, StreamSection
from tests.docs.pages import first_column, page


@pytest.mark.parametrize(
    ("title", "model"), [("a scenario", Scenario), ("a group of Pods", PodGroup), ("a stream", StreamSection)]
)
def test_the_keys_are_those_of_the_format(title, model):
    cells = first_column(page("docs/operate/simulate.md").section(f"Keys of {title}"))
    said = [key for cell in cells for key in cell.split(", ")]
    assert sorted(said) == sorted(field.alias for field in model.model_fields.values())
