"""Numeric options: each integer has an upper limit, and an invalid value gets a plain error."""

from collections.abc import Iterator

import click
import pytest

from kruntimes_core.cli.main import app, main

HUGE = "1" + "0" * 30


def ranges(command: click.Command, *path: str) -> Iterator[tuple[click.ParamType[object], list[str]]]:
    """Each such option: its type, and the words of the call up to its value."""
    for parameter in command.params:
        if isinstance(parameter.type, click.IntRange | click.FloatRange):
            yield parameter.type, [*path, parameter.opts[-1]]
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            below = command.get_command(context, name)
            assert below is not None
            yield from ranges(below, *path, name)


RANGES = [(isinstance(kind, click.IntRange), words) for kind, words in ranges(app)]
WHOLE = [words for whole, words in RANGES if whole]


def refused(words: list[str], value: str, capsys: pytest.CaptureFixture[str]) -> str:
    """The one line with which the command refuses the value."""
    assert main([*words, value]) == 2
    shown = capsys.readouterr()
    assert shown.out == ""
    assert shown.err.count("\n") == 1
    return shown.err


def test_the_collected_integer_options_cover_the_expected_commands() -> None:
    assert {words[0] for words in WHOLE} == {
        "bench",
        "compare",
        "dev",
        "guard",
        "queue",
        "quota",
        "scale",
        "scheduler",
        "simulate",
        "ui",
    }
    assert ["bench", "engine"] in [words[:2] for words in WHOLE]


@pytest.mark.parametrize("words", WHOLE, ids=" ".join)
def test_every_integer_option_rejects_a_huge_value(
    words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    """Without an upper limit, a command would try to build a hundred million Pods."""
    line = refused(words, HUGE, capsys)
    by_sum = words == ["bench", "--runs"]
    assert ("a round of 1e+30 Runs is more than" if by_sum else f"{HUGE} is not in the range") in line


@pytest.mark.parametrize(("whole", "words"), RANGES, ids=lambda value: str(value))
def test_a_value_that_is_not_a_number_gives_a_plain_error(
    whole: bool, words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    line = refused(words, "ten", capsys)
    assert f"'ten' is not a valid {'integer' if whole else 'number'} (see kruntimes " in line
