"""Endless input gives a one-line error and exit code 2 in every command."""

import io
import subprocess
import sys
from pathlib import Path
from typing import IO

import pytest

from kruntimes_core.cli.main import main

ZERO = "/dev/zero"
COMMANDS = [
    ["plan", "-f", ZERO],
    ["plan", "-f", ZERO, "-o", "json"],
    ["plan", "-f", "folder"],
    ["plan", "-f", "run.yaml", "--config", ZERO],
    ["config", "validate", ZERO],
    ["config", "show", "--config", ZERO],
    ["plugins", "list", "-o", "name", "--config", ZERO],
    ["scheduler", "--config", ZERO],
    ["scheduler", "--kubeconfig", ZERO],
    ["dev", "--config", ZERO],
    ["bench", "--config", ZERO],
    ["bench", "--kubeconfig", ZERO],
    ["bench", "engine", "--config", ZERO],
]


@pytest.mark.parametrize("arguments", COMMANDS, ids=" ".join)
def test_a_file_without_end_is_refused(
    arguments: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("folder").mkdir()
    Path("folder/a.yaml").symlink_to(ZERO)
    Path("run.yaml").touch()
    assert main(arguments) == 2
    said = capsys.readouterr().err
    assert said.startswith("error: ")
    assert said.count("\n") == 1
    assert ("folder/a.yaml is not text" if "folder" in arguments else ZERO) in said


def test_standard_input_without_end_is_refused(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("kruntimes_core.planner.sources.MANIFEST_BYTES", 1 << 20)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"\n" * (2 << 20))))
    assert main(["plan", "-f", "-"]) == 2
    assert capsys.readouterr() == ("", "error: <stdin> has more than 1 MiB: name a smaller file\n")


def test_reading_an_endless_configuration_stops_at_the_size_limit() -> None:
    """The writer gets a broken pipe, which shows that the command has stopped reading."""
    with subprocess.Popen(
        [sys.executable, "-m", "kruntimes_core.cli", "config", "validate", "-"],
        stdin=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
    ) as running:
        with pytest.raises(BrokenPipeError):
            write_without_end(running.stdin)
        assert running.stderr
        said = running.stderr.read().decode()
    assert said == "error: standard input has more than 16 MiB: name a smaller file\n"
    assert running.returncode == 2


def write_without_end(pipe: IO[bytes] | None) -> None:
    assert pipe
    while True:
        pipe.write(b"# and so on\n" * 1000)
