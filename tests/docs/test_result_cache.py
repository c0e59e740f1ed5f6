"""What the page on scheduling says about the bounds and budgets of the caches is true."""

from __future__ import annotations

from kruntimes_core.engine.decisions import JOURNAL_BYTES
from kruntimes_core.framework.runtime import filter as filters
from kruntimes_core.framework.runtime import prefilter, result_cache, runner, score
from kruntimes_core.model import frozen, selectors
from kruntimes_core.model.bounded import KIB, LARGE, MIB
from tests.docs.pages import page

SCHEDULING = page("docs/design/scheduling.md")
BUDGETS = [
    prefilter.RESULT_BYTES,
    prefilter.STATE_BYTES,
    result_cache.STATE_BYTES,
    selectors.COMPILED_BYTES,
    selectors.RESULT_BYTES,
    frozen.REMEMBERED_TEXTS_BYTES,
    JOURNAL_BYTES,
]


def test_the_page_gives_the_bound_and_the_budgets_of_the_code() -> None:
    assert f"{result_cache.KEPT_STATES:,} states" in SCHEDULING.section("Cache bounds")
    assert f"{min(BUDGETS) // MIB} to {max(BUDGETS) // MIB} MiB" in SCHEDULING.section("Large Runs")


def test_the_bounds_are_unchanged() -> None:
    """The advice on memory in the manual depends on them: measure again after a change."""
    assert (result_cache.KEPT_STATES, result_cache.KEPT_COMBINATIONS) == (32_768, 65_536)
    assert (filters.KEPT_RESULTS, filters.KEPT_WHOLE, score.KEPT_RESULTS) == (40_000_000, 250_000, 250_000)
    assert runner.KEPT_POD_SETS == 4_096
    assert [budget // MIB for budget in BUDGETS] == [8, 16, 16, 16, 16, 8, 8]
    largest_entries = [prefilter.LARGEST_RUN, result_cache.LARGEST_STATE, LARGE, frozen.LONGEST_TEXT]
    assert [size // KIB for size in largest_entries] == [16, 4, 1, 4]
