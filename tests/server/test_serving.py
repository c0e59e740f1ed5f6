"""How the command sets the scheduler up: the settings of its file, and its log."""

import asyncio
import hashlib
import sys
from pathlib import Path
from typing import Any

import pytest

from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.server import assembly as serving

RULE = """
from kruntimes_core import hookimpl
class {name}:
    @hookimpl
    def score(self, pod):
        return 1
"""


@pytest.fixture
def given(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """What each scheduler was given; none of them stays."""
    given: list[dict[str, Any]] = []

    class Leaving(Scheduler):
        """A scheduler that reports an error to the event loop, and ends at once."""

        def __init__(self, **arguments: Any) -> None:
            given.append(arguments)
            super().__init__(**arguments)

        async def run(self) -> None:
            asyncio.get_running_loop().call_exception_handler({"message": "accepting"})

    monkeypatch.setattr(serving, "Scheduler", Leaving)
    return given


@pytest.mark.parametrize(
    ("text", "expected"), [("", (32, False)), ("{requestsInFlight: 7, metricsRuntimeLabel: true}", (7, True))]
)
def test_the_settings_are_those_of_the_file(
    text: str, expected: tuple[int, bool], given: list[dict[str, Any]], tmp_path: Path
) -> None:
    serve(tmp_path, text)
    assert [(one["in_flight"], one["runtime_label"]) for one in given] == [expected]


@pytest.mark.usefixtures("given")
def test_an_error_of_the_event_loop_is_in_the_log(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    serve(tmp_path)
    assert "unhandled error in the event loop" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("Rule", "INFO    using a plugin file"),
        ("LeastLoaded", "WARNING a plugin file replaces a supplied plugin"),
    ],
)
def test_a_plugin_file_decides_and_the_log_names_it(given, tmp_path, capfd, monkeypatch, name, said):
    monkeypatch.setattr(sys, "path", list(sys.path))
    rule = tmp_path / "rule.py"
    rule.write_text(RULE.format(name=name))
    digest = hashlib.sha256(rule.read_bytes()).hexdigest()[:7]
    serve(tmp_path, "", f"--plugin={rule}")
    (profile,) = given[0]["profiles"].all
    assert [one.version for one in profile.plugins if one.name == name] == [digest]
    log = capfd.readouterr().err
    assert f"{said} plugin={name} file={rule} digest={digest}" in log
    assert f"an added plugin is active plugin={name} " in log


def test_the_log_of_a_start_names_each_added_plugin_once(given, tmp_path, capfd):
    plugins = "plugins: {enabled: [MostLoaded]}"
    serve(
        tmp_path, f"profiles: [{{name: a, runtimes: [a], {plugins}}}, {{name: b, runtimes: [b], {plugins}}}]"
    )
    (line,) = [line for line in capfd.readouterr().err.splitlines() if "an added plugin is active" in line]
    added = given[0]["profiles"].of("a").plugins[-1]
    assert line.endswith(f" plugin=MostLoaded distribution=kruntimes-most-loaded version={added.version}")


@pytest.mark.usefixtures("given")
@pytest.mark.parametrize(
    ("options", "warnings"), [("", 1), ("--dry-run", 0), ("--leader-elect --lease-namespace=default", 0)]
)
def test_the_log_warns_once_without_an_election_or_a_dry_run(tmp_path, capfd, options, warnings):
    serve(tmp_path, "", *options.split())
    assert capfd.readouterr().err.count("WARNING placing Runs without an election") == warnings


def serve(tmp_path: Path, text: str = "", *more: str) -> None:
    configuration = tmp_path / "scheduler.yaml"
    configuration.write_text(text)
    addresses = (f"--{name}-bind-address=127.0.0.1:0" for name in ("metrics", "health-probe"))
    with embedded_place() as place:
        kubeconfig = place.kubeconfig_of(ADMINISTRATOR, tmp_path)
        arguments = ["scheduler", f"--kubeconfig={kubeconfig}", f"--config={configuration}", *addresses]
        assert main([*arguments, *more]) == 0
