"""Every option takes names as kubectl prints them. The tests of each command show what it does with them."""

import click
import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.cli.question_options import find_run
from kruntimes_core.model.messages import InputError
from tests.cli.all_commands import COMMANDS

NAMES = {
    "namespace": ("namespace/a", "ns/a", "Namespaces/a"),
    "lease_namespace": ("namespace/a",),
    "namespaces": ("namespace/a",),
    "pod": ("pod/a", "po/a", "pods.v1./a"),
    "nodes": ("node/a", "no/a", "nodes/a"),
    "runtime": ("runtime.kruntimes.io/a", "rt/a", "runtimes.v1alpha1.kruntimes.io/a"),
}
OPTIONS = [
    pytest.param(command, option, id=f"{words} {option.name}")
    for words, command in COMMANDS.items()
    for option in command.params
    if option.name in NAMES and not isinstance(option.type, click.IntRange)
]


@pytest.mark.parametrize(("command", "option"), OPTIONS)
def test_a_name_accepts_only_its_own_kind_as_a_prefix(command, option):
    def value(text):
        return option.process_value(click.Context(command), (text,) if option.multiple else text)

    assert {value(text) for text in NAMES[option.name]} == {value("a")}
    with pytest.raises(click.BadParameter, match="names a Run, not a"):
        value("run.kruntimes.io/a")


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("runs/a", ("runs", "a")),
        ("pod/a", ("pod", "a")),
        ("runs/b", (None, "b")),
        ("run/a", (None, "a")),
        ("run/runs/a", ("runs", "a")),
        ("run.kruntimes.io/a", (None, "a")),
    ],
)
def test_an_ambiguous_prefix_means_a_namespace_if_the_run_exists_there(text, found):
    def look_up(namespace, name):
        if namespace and name != "a":
            raise InputError("no such Run")
        return namespace, name

    assert find_run(text, None, look_up) == found


@pytest.mark.parametrize("line", ["ui pod/a", "config rbac --serviceaccount ns/a:pod/a"])
def test_another_kind_is_bad_input(line, capsys):
    assert main(line.split()) == 2
    assert "'pod/a' names a Pod, not a" in capsys.readouterr().err
