"""What the page about the result cache says of bounds and budgets is so."""

from __future__ import annotations

from kruntimes_core.engine.decisions import JOURNAL_BYTES
from kruntimes_core.framework.runtime import filter as filters
from kruntimes_core.framework.runtime import prefilter, result_cache, runner, score
from kruntimes_core.model import frozen, selectors
from kruntimes_core.model.bounded import KIB, LARGE, MIB
from tests.docs.pages import page, rows

CACHE = page("docs/design/scheduling.md")
MEMORY = CACHE.section("Cache bounds")
BOUNDS = {
    "states of a hook": result_cache.KEPT_STATES,
    "answers of a filter": filters.KEPT_ANSWERS,
    "answers of a filter that are kept whole": filters.KEPT_WHOLE,
    "answers of a scorer": score.KEPT_ANSWERS,
    "combinations of states in a profile": result_cache.KEPT_COMBINATIONS,
    "Runtimes": runner.KEPT_POD_SETS,
}


def test_bounds_are_those_of_the_code() -> None:
    said = [row for row in rows(MEMORY) if len(row) == 2]
    assert said == [[what, f"{bound:,}"] for what, bound in BOUNDS.items()]


BUDGETS = [
    (prefilter.ANSWER_BYTES, prefilter.LARGEST_RUN),
    (prefilter.STATE_BYTES, prefilter.LARGEST_RUN),
    (result_cache.STATE_BYTES, result_cache.LARGEST_STATE),
    (result_cache.STATE_BYTES, result_cache.LARGEST_STATE),
    (selectors.COMPILED_BYTES, LARGE),
    (selectors.ANSWER_BYTES, LARGE),
    (frozen.REMEMBERED_TEXTS_BYTES, frozen.LONGEST_TEXT),
]


def test_budgets_are_those_of_the_code() -> None:
    *said, journal = rows(CACHE.section("Large Runs"))
    budgets = [(f"{budget // MIB} MiB", f"{largest // KIB} KiB") for budget, largest in BUDGETS]
    assert [(row[1], row[2].removesuffix(" of text")) for row in said] == budgets
    assert journal[1] == f"{JOURNAL_BYTES // MIB} MiB"
