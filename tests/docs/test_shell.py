"""The shell that checks the documentation's commands detects wrong output and commands that hang."""

import os
from pathlib import Path

import pytest

from tests.docs.shell import Command, alike, commands, installed, typed, writing


def test_commands_and_their_outputs_are_told_apart() -> None:
    text = "$ one \\\n> more\nfirst\n\n$ two\n> quoted\n"
    assert list(commands(text)) == [Command("one \\\nmore\n", "first\n\n"), Command("two\nquoted\n", "")]


def test_an_output_matches_only_if_every_line_matches() -> None:
    assert alike("a\nb\n", "a \nb\n")
    assert not alike("a\n", "a\nb\n")
    assert not alike("a\nb\n", "a\n")
    assert not alike("a.c\n", "abc\n")


def test_lines_may_be_left_out_and_durations_differ() -> None:
    assert alike("a\n...\nd\n", "a\nb\nc\nd\n")
    assert not alike("a\n...\nd\n", "a\nb\nc\n")
    assert alike("a 1 ...\nb\n", "a 1 2 3\nb\n")
    assert not alike("a 1 ...\n", "a 12 3\n")
    assert not alike("a 1 ...\n", "a 1 2\nb\n")
    assert alike("2 passed in 0.31s\n", "2 passed in 12.70s\n")
    assert not alike("2 passed in 0.31s\n", "1 passed in 0.31s\n")


def test_the_shell_keeps_the_exit_status_between_commands_and_captures_stderr(tmp_path: Path) -> None:
    printed = installed(tmp_path).run(["false\n", "echo $?\n", "echo no >&2\n", "true\n", "echo $?\n"])
    assert printed == ["", "1\n", "no\n", "", "0\n"]


def test_a_shell_writes_what_a_page_shows(tmp_path: Path) -> None:
    lines = ["mkdir a && cd a\n", writing("b/c.txt", "$HOME 'x'\n\\n\n"), "cat b/c.txt\n", "pwd\n"]
    assert installed(tmp_path).run(lines) == ["", "", "$HOME 'x'\n\\n\n", f"{tmp_path}/a\n"]


@pytest.mark.heavy
def test_a_reader_has_the_supplied_plugins_and_no_example(tmp_path: Path) -> None:
    (listed,) = installed(tmp_path).run(["kruntimes plugins list -o name\n"])
    assert "LeastLoaded" in listed.split()
    assert "ZoneSpread" not in listed.split()


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("last", "named"),
    [("sleep 999", "$ sleep 999"), ("sleep 999 &", "$ (something that was left in the background)")],
)
def test_a_command_that_hangs_is_reported_and_its_processes_are_killed(tmp_path, last, named):
    os.mkfifo(tmp_path / "held")
    with open(os.open(tmp_path / "held", os.O_RDONLY | os.O_NONBLOCK), "rb") as held:
        with pytest.raises(TimeoutError, match="did not end within 2 s") as raised:
            typed(["exec 3> held; echo before", last], tmp_path, os.environ, seconds=2)
        assert raised.value.__notes__ == [f"{named}\n"]
        os.set_blocking(held.fileno(), True)
        assert held.read() == b""  # it ends when no process has the pipe open any more


@pytest.mark.heavy
def test_a_command_that_prints_for_ever_is_shown_with_its_output(tmp_path):
    line = "while echo waiting; do sleep 0.1; done"
    with pytest.raises(TimeoutError) as raised:
        typed(["echo before", line, "echo after"], tmp_path, os.environ, seconds=2)
    assert raised.value.__notes__[0].startswith(f"$ {line}\nwaiting\n")


@pytest.mark.heavy
def test_a_property_test_of_a_page_draws_the_same_examples_each_time(tmp_path):
    test = (
        "from hypothesis import given, strategies\n"
        "@given(strategies.integers())\n"
        "def test_it(number):\n"
        "    print('drawn', number)\n"
    )
    run = "python -m pytest -q -s test_it.py | grep drawn"
    _, first, second = installed(tmp_path).run([writing("test_it.py", test), run, run])
    assert len(set(first.splitlines())) > 10
    assert first == second
