"""`drain --node` protects the node that the user means, however a script spells its name."""

import shlex
from pathlib import Path

import pytest

from kruntimes_core.cli import interruptible
from kruntimes_core.cli.main import main
from tests.cli.busy_runtime import busy_runtime
from tests.cli.replicas import replica


@pytest.fixture
def api(tmp_path, monkeypatch):
    """The busy node n1 has py-0 and py-1. Each of three other nodes has an idle Pod with the node's name."""
    monkeypatch.chdir(tmp_path)
    with busy_runtime(tmp_path, monkeypatch) as api:
        for node in ("w1.lab.internal", "w2", "w2.zone-b"):
            add_pod(api, node)
        yield api


def add_pod(api, node):
    pod = replica(node)
    pod["spec"]["nodeName"] = node
    api.create(api.resources.named("pods"), "default", pod)


@pytest.mark.usefixtures("api")
@pytest.mark.parametrize(
    ("value", "pods"),
    [
        ("W1.Lab.Internal", ["w1.lab.internal"]),
        ("w1.lab.internal.", ["w1.lab.internal"]),
        ("w1.lab.internal\r", ["w1.lab.internal"]),
        ("\ufeffw2\r", ["w2"]),
        ("w1.lab.internal,w2", ["w1.lab.internal", "w2"]),
        (" Node/w2, node/w2.zone-b\r\nw2,", ["w2", "w2.zone-b"]),
        ("w2", ["w2"]),
        ("w2.zone-b", ["w2.zone-b"]),
    ],
)
def test_a_name_is_read_as_people_type_it(capfd, value, pods):
    assert main(["drain", "--node", value, "--dry-run"]) == 0
    assert capfd.readouterr().out.splitlines() == [f"would drain default/{pod}" for pod in pods]


@pytest.mark.usefixtures("api")
@pytest.mark.parametrize(
    "value", ["", " ", ",", " ,\r", ".", ".lab.internal", "node/.lab", "w2,.lab", "--undo"]
)
def test_what_an_unset_variable_leaves_is_refused(capfd, value):
    assert main(["drain", "--node", value, "--", "touch", "started"]) == 2
    (line,) = capfd.readouterr().err.splitlines()
    assert line.startswith("error: --node ")
    assert not Path("started").exists()


@pytest.mark.usefixtures("api")
def test_the_command_waits_for_a_busy_node_under_a_longer_name(capfd):
    assert main(shlex.split("drain --node n1.lab --timeout 200ms -- touch started")) == 1
    assert "the Run long on default/py-0" in capfd.readouterr().err
    assert not Path("started").exists()


@pytest.mark.usefixtures("api")
def test_the_undo_command_has_the_full_name(capfd):
    assert main(["drain", "--node", "w1"]) == 0
    first, *_, last = capfd.readouterr().out.splitlines()
    assert first == (
        "warning: no Runtime Pod is on the node w1; also selecting w1.lab.internal,"
        " because only the domain differs"
    )
    assert last.startswith("to reopen them, run: kruntimes drain --node=w1 --node=w1.lab.internal --kube")
    assert main(shlex.split(last.partition("kruntimes")[2])) == 0
    assert "reopened default/w1.lab.internal" in capfd.readouterr().out


def test_a_node_that_becomes_empty_does_not_stand_for_another(api, monkeypatch):
    lines = []

    def say(line):
        lines.append(line)
        if line == "draining default/w2":
            api.delete(api.resources.named("pods"), "default", "w2")

    monkeypatch.setattr(interruptible, "say", say)
    assert main(["drain", "--node", "w2"]) == 0
    assert "draining default/w2" in lines
    assert "zone-b" not in "".join(lines)
