"""`drain --node` protects the node that the user means, however a script spells its name."""

import shlex
from pathlib import Path

import pytest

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
@pytest.mark.parametrize("rest", ["-- touch started", "--undo", "--dry-run"])
@pytest.mark.parametrize(("name", "nearest"), [("m1", "n1"), ("w1.lab", "w1.lab.internal"), ("w2?", "w2")])
def test_an_unknown_name_is_refused_with_the_nearest(capfd, name, nearest, rest):
    assert main(shlex.split(f"drain --node w2,{name} {rest}")) == 2
    error = f"error: there is no Node {name}: the nearest name with a Runtime Pod is {nearest}\n"
    assert capfd.readouterr() == ("", error)
    assert not Path("started").exists()
