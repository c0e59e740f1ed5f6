from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import width

HEADINGS = ("RUN", "OUTCOME", "MESSAGE")
COLOURS = {"OUTCOME": {"Failed": "red"}}
ROWS = [("a-long-name", "Failed", "spec.resources is wrong: write an integer"), ("b", None, "")]


def lines(screen: Screen, rows: list[tuple[object, ...]] | None = None, indent: str = "") -> list[str]:
    return list(table(HEADINGS, ROWS if rows is None else rows, screen, indent, colours=COLOURS))


def test_columns_are_as_wide_as_their_widest_cell() -> None:
    assert lines(Screen()) == [
        "RUN           OUTCOME   MESSAGE",
        "a-long-name   Failed    spec.resources is wrong: write an integer",
        "b             <none>    <none>",
    ]


def test_a_huge_cell_does_not_lengthen_the_other_rows_in_a_pipe() -> None:
    huge = "x" * 10_000
    assert lines(Screen(), [("a", huge, "first"), ("b", "Failed", "second")]) == [
        "RUN   OUTCOME   MESSAGE",
        f"a     {huge}   first",
        "b     Failed    second",
    ]


def test_a_table_without_rows_is_its_headings() -> None:
    assert lines(Screen(), rows=[], indent="  ") == ["  RUN   OUTCOME   MESSAGE"]


def test_the_last_column_wraps_at_the_edge_of_a_terminal() -> None:
    assert lines(Screen(columns=52), indent="  ") == [
        "  RUN           OUTCOME   MESSAGE",
        "  a-long-name   Failed    spec.resources is wrong:",
        "                          write an integer",
        "  b             <none>    <none>",
    ]


def test_the_widest_column_moves_below_its_row_where_there_is_no_space() -> None:
    assert lines(Screen(columns=44))[0].endswith("MESSAGE")
    assert lines(Screen(columns=43)) == [
        "RUN           OUTCOME",
        "a-long-name   Failed",
        "  message: spec.resources is wrong: write",
        "    an integer",
        "b             <none>",
    ]


CELLS = st.lists(st.text("xy数", min_size=1, max_size=15), min_size=1, max_size=8).map(" ".join)


@given(st.lists(st.tuples(CELLS, CELLS, CELLS), max_size=4), st.integers(34, 140))
def test_every_word_is_shown_whole_within_the_screen(rows: list[tuple[object, ...]], columns: int) -> None:
    shown = lines(Screen(columns), rows)
    assert max(map(width, shown)) <= columns
    words = Counter(word for row in rows for cell in row for word in str(cell).split())
    assert words <= Counter(" ".join(shown).split())


def test_colours_take_no_space() -> None:
    plain, coloured = lines(Screen()), lines(Screen(colour=True))
    assert coloured[1] == plain[1].replace("Failed", "\x1b[31mFailed\x1b[0m")
    assert coloured[::2] == plain[::2]


def test_wide_characters_keep_the_columns_straight() -> None:
    rows: list[tuple[object, ...]] = [("数据", "x", "y"), ("abcd", "x", "y")]
    assert lines(Screen(), rows)[1:] == ["数据   x         y", "abcd   x         y"]


def test_control_characters_in_cells_are_escaped() -> None:
    rows: list[tuple[object, ...]] = [("\x1b[2J", "Failed\x07", "a\nb")]
    assert lines(Screen(colour=True), rows)[1] == "\\x1b[2J   Failed\\x07   a\\nb"
