"""No command drops a file, a Pod or a resource in silence when its option is repeated."""

from pathlib import Path

import click
import pytest
from parsing import context_of

from kruntimes_core.cli.main import main
from tests.cli.all_commands import COMMANDS

LAST_WINS = ("scheduler", "guard")
# Every other option with free text counts as a file, so a new one must be refused or be listed here.
NO_FILES = {"ADDRESS", "COMMAND", "DURATION", "HOST:PORT", "NAME", "NAMESPACE:NAME", "TIME"}
REQUIRED = {
    "guard": ["--cert-dir", "tls", "--path-secret-file", "secret"],
    "scale": ["py", "--replicas", "1"],
    "why": ["build"],
}
OPTIONS = [
    (words, option)
    for words, command in COMMANDS.items()
    for option in command.params
    if isinstance(option, click.Option) and not option.multiple and option.metavar not in NO_FILES
    if option.type is click.STRING or isinstance(option.type, click.Path | click.File)
]


@pytest.mark.parametrize(
    ("words", "option"), OPTIONS, ids=[f"{words} {option.opts[-1]}" for words, option in OPTIONS]
)
def test_a_second_file_is_refused_except_where_extra_args_must_win(words: str, option: click.Option) -> None:
    def parsed(*given: str, completing: bool = False) -> object:
        arguments = [*REQUIRED.get(words, []), *given]
        context = context_of(COMMANDS[words], arguments, resilient_parsing=completing)
        return context.params[option.name]

    for name in option.opts:
        assert parsed(name, "a=1", f"{name}=a=1") == "a=1"
        assert parsed(name, "a", name, "b", completing=True) == "b"
        for given in ([name, "a", name, "b"], [f"{name}=a", name, "b"], [name, "a", f"{name}=b"]):
            if words in LAST_WINS:
                assert parsed(*given) == "b"
            else:
                with pytest.raises(click.UsageError, match=f"{name} takes one value, but got 'a' and 'b'"):
                    parsed(*given)


def test_two_configurations_to_simulate_lead_to_compare(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("a.yaml", "b.yaml"):
        Path(name).touch()
    assert main(["simulate", "--config", "a.yaml", "--config", "b.yaml"]) == 2
    shown = capsys.readouterr()
    (line,) = shown.err.splitlines()
    assert "'a.yaml' and 'b.yaml': keep one, or use `kruntimes compare`" in line
    assert shown.out == ""


@pytest.mark.parametrize("words", ["simulate", "compare", "dev"])
def test_each_capacity_counts(words: str) -> None:
    def parsed(*values: str) -> object:
        return context_of(COMMANDS[words], [f"--capacity={value}" for value in values]).params["capacity"]

    assert parsed("runs=1", "gpu=8,cpu=2") == {"runs": "1", "gpu": "8", "cpu": "2"}
    with pytest.raises(click.UsageError, match="runs is given twice"):
        parsed("runs=1", "runs=2")


@pytest.mark.parametrize(
    ("words", "given"),
    [
        ("why", "build --pod py-0 --pod py-1"),
        ("plan", "--pod py-0 --pod py-1"),
        ("plugins new", "mine --hook filter --hook score"),
        ("config rbac", "--serviceaccount a:one --serviceaccount a:two"),
    ],
)
def test_an_option_that_looks_like_a_list_refuses_a_second_value(words: str, given: str) -> None:
    with pytest.raises(click.UsageError, match="takes one value"):
        context_of(COMMANDS[words], given.split())
