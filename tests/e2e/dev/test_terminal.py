"""`dev` draws a live view on a terminal of any size, and prints lines if the terminal cannot draw."""

import re
from pathlib import Path
from urllib.request import urlopen

import pytest

from devcluster import colours, on_terminal, plain


@pytest.mark.parametrize("columns", [20, 40, 80, 200])
def test_the_live_view_is_drawn_and_the_cursor_is_restored_on_exit(tmp_path: Path, columns: int) -> None:
    with on_terminal(tmp_path, "--demo", columns=columns) as dev:
        screen = dev.out.wait(lambda text: "LATEST" in text and "placed" in text and "█" in text)
        assert colours(screen)
        assert dev.end() == 0
        last = plain(dev.out.whole())
    assert "Traceback" not in last
    assert "placements in" in " ".join(last.splitlines()[-4:])
    assert dev.out.text.rindex("\x1b[?25h") > dev.out.text.rindex("\x1b[?25l")


def test_the_demo_says_what_it_shows(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo") as dev:
        screen = dev.out.wait(lambda text: "scene 2 (web): anti-affinity" in text)
        assert dev.end() == 0
    assert "node (for Node.js)" in screen
    assert "create some with kubectl" not in screen


def test_a_small_terminal_keeps_the_address_of_the_live_page(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo", columns=80, rows=24) as dev:
        dev.out.wait(lambda text: "scene 2 (web)" in text)
        written = plain(dev.out.wait(lambda text: "LATEST" in text.partition("scene 2 (web)")[2]))
        lines = written[: written.rindex("LATEST")].splitlines()
        addresses = re.findall(r"live page: http://(\S+)", "\n".join(lines[-15:]))
        with urlopen(f"http://{addresses[-1]}", timeout=60) as page:
            assert page.headers.get_content_type() == "text/html"
        assert dev.end() == 0


def test_there_are_no_colours_where_they_are_not_wanted(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo", NO_COLOR="1") as dev:
        dev.out.wait(lambda text: "█" in text)
        assert dev.end() == 0
        assert colours(dev.out.whole()) == set()


@pytest.mark.parametrize("term", ["dumb", ""])
def test_a_terminal_that_cannot_draw_gets_lines(tmp_path: Path, term: str) -> None:
    with on_terminal(tmp_path, "--demo", TERM=term) as dev:
        dev.out.wait(lambda text: "placed so far" in text)
        assert dev.end() == 0
        assert "\x1b" not in dev.out.whole()


def test_lines_can_be_asked_for(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo", "--no-table") as dev:
        dev.out.wait(lambda text: "placed so far" in text)
        assert dev.end() == 0
        assert "\x1b" not in dev.out.whole()


def test_a_terminal_without_unicode_still_gets_the_live_view(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo", LANG="C", PYTHONIOENCODING="ascii", PYTHONUTF8="0") as dev:
        dev.out.wait(lambda text: "###" in text and "-> " in text)
        assert dev.end() == 0
        assert dev.out.whole().isascii()


def test_pods_that_do_not_fit_on_the_screen_are_shown_as_a_count(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--pods", "60", rows=24) as dev:
        dev.out.wait(lambda text: re.search(r"and 4\d more", text) is not None)
        assert dev.end() == 0


def test_dev_exits_and_cleans_up_when_its_terminal_closes(tmp_path: Path) -> None:
    with on_terminal(tmp_path, "--demo") as dev:
        dev.out.wait(lambda text: "█" in text)
        dev.out.close()
        assert dev.wait() == 141
    assert not [path for path in tmp_path.rglob("*") if path.is_file()]


@pytest.mark.parametrize(
    "size", [{"COLUMNS": "0"}, {"LINES": "0"}, {"COLUMNS": "\N{SUPERSCRIPT TWO}"}], ids=str
)
def test_a_size_that_is_no_positive_number_is_ignored(tmp_path, size):
    with on_terminal(tmp_path, "--runs=1", "--duration=10ms", **size) as dev:
        dev.out.wait(lambda text: "1 Succeeded   1 placed" in plain(text))
        assert dev.end() == 0
