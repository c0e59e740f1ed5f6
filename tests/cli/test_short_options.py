"""`-o=json` means what it means in kubectl, and values that only look like it stay as they are."""

import json
import sys

import click
import pytest
from parsing import context_of

from kruntimes_core.cli.main import main
from tests.cli.all_commands import COMMANDS

SHORT_OPTIONS = [
    (path, name)
    for path, command in COMMANDS.items()
    for param in command.params
    if isinstance(param, click.Option) and not param.is_flag
    for name in param.opts
    if len(name) == len("-o")
]


def parsed(path, line):
    """Return the values that the command would be called with."""
    with context_of(COMMANDS[path], line.split(), resilient_parsing=True) as context:
        return context.params


@pytest.mark.parametrize(("path", "option"), SHORT_OPTIONS)
def test_every_short_option_takes_its_value_after_an_equals_sign(path, option):
    value = {"-o": "json", "-v": "2"}.get(option, "team")
    assert parsed(path, f"{option}={value}") == parsed(path, f"{option} {value}") != parsed(path, "")


@pytest.mark.parametrize(
    ("path", "line", "name", "value"),
    [
        ("guard", "-v=2", "verbosity", 2),
        ("plan", "-f=a=b -f==c -fd=e -f=- -f=", "filenames", ("a=b", "=c", "d=e", "-", "=")),
        ("plan", "-Rf=a", "filenames", ("a",)),
        ("plan", "-R -f=a --explain -f=b run -f=c", "filenames", ("a", "b", "c")),
        ("plan", "--filename=a -f=b -fc -f=d", "filenames", ("a", "b", "c", "d")),
        ("plan", "-f -o=json --filename -n=a -Rf -f=b", "filenames", ("-o=json", "-n=a", "-f=b")),
        ("plan", "-f -- -f=a", "filenames", ("--", "a")),
        ("plan", "--explain -- -o=json", "runs", ("-o=json",)),
        ("drain", "-n=team -- kubectl get pods -n=other", "command", ["kubectl", "get", "pods", "-n=other"]),
        ("scheduler", "--leader-elect -o=json", "output", "json"),
        ("scheduler", "-context -o=json", "context", "-o=json"),
        ("scheduler", "--context -v=2", "context", "-v=2"),
    ],
)
def test_only_the_equals_sign_of_a_short_option_is_dropped(path, line, name, value):
    assert parsed(path, line)[name] == value


def test_a_group_leaves_the_arguments_of_its_command_alone():
    with context_of(COMMANDS["bench"], ["engine", "-o=json"]) as context:
        assert context.args == ["-o=json"]


def test_an_unknown_option_is_reported_as_it_was_typed(capsys):
    assert main(["version", "-xo=json"]) == 2
    assert "no such option '-x'" in capsys.readouterr().err


def test_the_command_prints_json(capsys):
    assert main(["version", "-o=json"]) == 0
    assert json.loads(capsys.readouterr().out)["python"] == sys.version.split()[0]


@pytest.mark.parametrize("path", COMMANDS)
def test_every_short_flag_with_a_value_is_refused_by_its_name(path, capsys):
    flags = [param for param in COMMANDS[path].params if isinstance(param, click.Option) and param.is_flag]
    for name in ["-h", *(name for flag in flags for name in flag.opts if len(name) == len("-A"))]:
        for value in ("true", "false", ""):
            assert main([*path.split(), f"{name}={value}"]) == 2
            assert f"option '{name}' does not take a value" in capsys.readouterr().err


def test_of_several_flags_in_a_word_the_one_with_the_value_is_refused(capsys):
    assert main(["plan", "-hR=false"]) == 2
    assert "option '-R' does not take a value" in capsys.readouterr().err


def test_a_flag_with_a_value_raises_no_error_during_completion():
    assert parsed("plan", "-f=a -R=true")["filenames"] == ("a",)
