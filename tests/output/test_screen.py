import io
import sys
from collections.abc import Iterator

import pytest

from kruntimes_core.output.screen import LateBar, Screen, follow, standard_output


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture(autouse=True)
def _environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "91")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)


def test_a_pipe_has_no_width_limit_and_no_colours(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdout", io.StringIO())
    assert standard_output() == Screen(columns=None, colour=False)


def test_a_terminal_has_a_width_and_colours(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdout", Terminal())
    assert standard_output() == Screen(columns=91, colour=True)


@pytest.mark.parametrize("value", ["0", "-7", "", "wide", "\N{SUPERSCRIPT TWO}"])
def test_a_width_that_is_no_positive_number_is_ignored(monkeypatch, value):
    monkeypatch.setattr(sys, "stdout", Terminal())
    monkeypatch.setenv("COLUMNS", value)
    assert standard_output().columns == 80


@pytest.mark.parametrize(
    ("variable", "value", "colour"),
    [("NO_COLOR", "1", False), ("NO_COLOR", "", True), ("TERM", "dumb", False)],
)
def test_no_color_and_a_dumb_terminal_turn_colours_off(
    monkeypatch: pytest.MonkeyPatch, variable: str, value: str, colour: bool
) -> None:
    monkeypatch.setattr(sys, "stdout", Terminal())
    monkeypatch.setenv(variable, value)
    assert standard_output() == Screen(columns=91, colour=colour)


def test_text_is_coloured_only_if_the_screen_has_colours() -> None:
    assert Screen().painted("x", "red") == "x"
    assert Screen(colour=True).painted("x", None) == "x"
    assert Screen(colour=True).painted("x", "red") == "\x1b[31mx\x1b[0m"


def terminal(monkeypatch: pytest.MonkeyPatch) -> Terminal:
    """Make standard error a terminal. A fixture cannot, because pytest replaces it before each test."""
    screen = Terminal()
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setenv("TERM", "xterm")
    return screen


def test_quick_work_finishes_without_a_progress_bar(monkeypatch: pytest.MonkeyPatch) -> None:
    screen, done = terminal(monkeypatch), []
    follow((done.append(n) or n for n in range(3)), "planning")  # type: ignore[func-returns-value]
    assert done == [0, 1, 2]
    assert screen.getvalue() == ""


def test_no_progress_bar_is_drawn_without_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    screen = io.StringIO()
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setattr("kruntimes_core.output.screen._SECONDS_WITHOUT_BAR", 0)
    follow(iter(range(100)), "planning", 100)
    assert screen.getvalue() == ""


def test_a_bar_shows_how_far_the_work_is_and_leaves_no_trace(monkeypatch: pytest.MonkeyPatch) -> None:
    screen = terminal(monkeypatch)
    bar = LateBar("planning", total=20)
    bar.advance(5)
    bar.draw()
    bar.advance(10)
    bar.erase()
    shown = screen.getvalue()
    assert "planning" in shown
    assert "10" in shown
    assert "\x1b[?25h" in shown  # the cursor is visible again
    assert shown.endswith("\x1b[2K")  # and stands on an erased line


def test_a_progress_bar_is_not_drawn_after_it_was_erased(monkeypatch: pytest.MonkeyPatch) -> None:
    screen = terminal(monkeypatch)
    bar = LateBar("planning", total=None)
    bar.erase()
    bar.draw()
    assert screen.getvalue() == ""


def test_an_interrupt_erases_the_progress_bar(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken() -> Iterator[int]:
        yield 1
        raise KeyboardInterrupt

    terminal(monkeypatch)
    erased = []
    monkeypatch.setattr(LateBar, "erase", lambda self: erased.append(self))
    with pytest.raises(KeyboardInterrupt):
        follow(broken(), "planning")
    assert len(erased) == 1
