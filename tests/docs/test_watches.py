"""The page on reading the cluster: its first filter is short, and its limit is that of the code."""

from kruntimes_core.model.bounded import KIB
from kruntimes_core.model.kept_values import LARGEST_VALUE
from tests.docs.pages import page

PAGE = page("docs/plugins/reading-the-cluster.md")


def test_a_filter_on_a_label_of_the_node_takes_fifteen_lines() -> None:
    assert len(PAGE.blocks[0].text.splitlines()) <= 15


def test_the_largest_value_is_that_of_the_code() -> None:
    assert f"at most {LARGEST_VALUE // KIB} KiB" in PAGE.text
