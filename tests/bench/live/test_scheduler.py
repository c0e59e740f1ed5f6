"""The command that is started, its kubeconfig, and what it costs."""

import asyncio
import json
import os
import select
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

import pytest

import needs
from kruntimes_core.bench.live.scheduler import (
    PLACEHOLDERS,
    check_process,
    command_of,
    kubeconfig_for,
    our_command,
    running,
    usage_of,
)
from kruntimes_core.model.messages import InputError

AROUND = ("/my folder/config", ["a", "b"])


def test_placeholders_are_filled_in_and_other_braces_stay() -> None:
    words = command_of("run --n={namespaces} '{\"a\":1}' {kubeconfig} :{port} :{port}", *AROUND)
    assert words[:4] == ["run", "--n=a,b", '{"a":1}', "/my folder/config"]
    ports = [int(word.removeprefix(":")) for word in words[4:]]
    assert all(0 < port < 65_536 for port in ports)


@pytest.mark.parametrize("name", PLACEHOLDERS)
def test_every_placeholder_is_replaced_with_a_value(name: str) -> None:
    (word,) = command_of(f"{{{name}}}", *AROUND)
    assert word
    assert "{" not in word


@pytest.mark.parametrize(
    ("text", "words"),
    [("", "is empty"), ("x '", "No closing quotation"), ("x {other}", "no such placeholder {other}")],
)
def test_a_command_that_cannot_be_used_is_refused(text: str, words: str) -> None:
    with pytest.raises(InputError, match="--scheduler-cmd") as refused:
        command_of(text, *AROUND)
    assert words in str(refused.value)


def test_with_in_cluster_credentials_no_kubeconfig_is_passed_to_the_scheduler() -> None:
    with pytest.raises(InputError, match="has no value in a Pod"):
        command_of("x {kubeconfig}", None, ["a"])
    command = our_command(None, ["a"], None, Path("unused"), steady=False)
    assert not any("--kubeconfig" in word for word in command)


def test_our_scheduler_gets_the_namespaces_and_configuration_of_the_bench(tmp_path: Path) -> None:
    command = our_command(*AROUND, None, tmp_path, steady=True)
    assert "--namespaces=a,b" in command
    (config,) = [word.partition("=")[2] for word in command if word.startswith("--config=")]
    assert "heartbeatStalenessSeconds: 3600" in Path(config).read_text()

    mine = tmp_path / "mine.yaml"
    mine.write_text("sweepIntervalSeconds: 9")
    assert f"--config={mine}" in our_command(*AROUND, str(mine), tmp_path, steady=True)
    mine.write_text("replicas: 2\nconfig: {sweepIntervalSeconds: 9}")
    assert f"--config={config}" in our_command(*AROUND, str(mine), tmp_path, steady=True)
    assert Path(config).read_text() == "sweepIntervalSeconds: 9\n"


def test_a_kubeconfig_is_handed_on_as_it_is(tmp_path: Path) -> None:
    assert kubeconfig_for(str(tmp_path / "mine"), None, {}, tmp_path) == str(tmp_path / "mine")
    assert kubeconfig_for(None, None, {"KUBECONFIG": str(tmp_path / "other")}, tmp_path) == str(
        tmp_path / "other"
    )


def test_a_chosen_context_is_the_current_one_of_a_copy(tmp_path: Path) -> None:
    source = tmp_path / "mine"
    source.write_text(
        json.dumps(
            {
                "current-context": "one",
                "clusters": [{"name": "c", "cluster": {"certificate-authority": "ca.crt"}}],
                "users": [{"name": "u", "user": {"exec": {"command": "./login"}}}],
                "contexts": [],
            }
        )
    )
    (tmp_path / "copies").mkdir()
    path = Path(kubeconfig_for(str(source), "two", {}, tmp_path / "copies"))
    config = json.loads(path.read_text())
    assert config["current-context"] == "two"
    assert config["clusters"][0]["cluster"]["certificate-authority"] == str(tmp_path / "ca.crt")
    assert Path(config["users"][0]["user"]["exec"]["command"]).resolve() == tmp_path / "login"
    assert path.stat().st_mode & 0o077 == 0


def test_a_copy_cannot_use_up_the_users_refresh_token(tmp_path: Path) -> None:
    provider = {"name": "oidc", "config": {"id-token": "id", "refresh-token": "once"}}
    (tmp_path / "mine").write_text(
        json.dumps({"users": [{"name": "u", "user": {"auth-provider": provider}}]})
    )
    copy = json.loads(Path(kubeconfig_for(str(tmp_path / "mine"), "two", {}, tmp_path)).read_text())
    assert copy["users"][0]["user"]["auth-provider"]["config"] == {"id-token": "id"}


def test_a_kubeconfig_variable_with_several_files_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="name one for the scheduler"):
        kubeconfig_for(None, None, {"KUBECONFIG": "a:b"}, tmp_path)


@pytest.fixture
def pipe(tmp_path: Path) -> Iterator[BinaryIO]:
    """The named pipe `log`, for a scheduler's output. It ends with the scheduler and all its children."""
    os.mkfifo(tmp_path / "log")
    with open(os.open(tmp_path / "log", os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        yield reader


def next_output(pipe: BinaryIO) -> bytes:
    """Wait for output and return it. At the end of the pipe, it is empty."""
    events = select.poll()
    events.register(pipe, select.POLLIN)
    assert events.poll(20_000), "a process still runs, and writes nothing"
    return pipe.read()


def test_a_scheduler_that_ignores_sigterm_is_killed_with_its_children(
    pipe: BinaryIO, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kruntimes_core.bench.live.scheduler._STOP_SECONDS", 0.2)
    command = ["sh", "-c", "trap '' TERM; sleep 600 & echo started; wait; sleep 600"]

    async def main() -> None:
        async with running(command, None, tmp_path / "log"):
            assert next_output(pipe) == b"started\n"

    asyncio.run(main())
    assert next_output(pipe) == b""


BENCH = """
import asyncio, pathlib, sys
from kruntimes_core.bench.live.scheduler import running
async def main():
    async with running(["sleep", "600"], None, pathlib.Path(sys.argv[1])):
        print("started", flush=True)
        await asyncio.sleep(600)
asyncio.run(main())
"""


@pytest.mark.slow
def test_a_scheduler_ends_with_a_bench_that_is_killed(pipe: BinaryIO, tmp_path: Path) -> None:
    with subprocess.Popen([sys.executable, "-c", BENCH, tmp_path / "log"], stdout=subprocess.PIPE) as bench:
        assert bench.stdout.readline() == b"started\n"
        bench.kill()
    assert next_output(pipe) == b""


CHILD = "import sys; x = bytearray(30_000_000); print('done', flush=True); sys.stdin.read()"
PARENT = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {CHILD!r}])"


@pytest.mark.slow
@needs.PROC
def test_children_are_counted_with_their_parent() -> None:
    process = subprocess.Popen(
        [sys.executable, "-c", PARENT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    with process:
        assert process.stdout is not None
        assert process.stdout.readline() == "done\n"
        used = usage_of(process.pid)
        process.communicate("")
    assert used is not None
    assert used.resident_bytes > 30_000_000
    assert used.peak_bytes >= used.resident_bytes
    assert used.processor_seconds > 0


@pytest.mark.slow
@needs.PROC
def test_a_process_that_is_gone_has_no_usage() -> None:
    with subprocess.Popen([sys.executable, "-c", ""]) as process:
        process.wait()
    assert usage_of(process.pid) is None
    with pytest.raises(InputError, match=f"--scheduler-pid {process.pid}: no such process"):
        check_process(process.pid)


@needs.PROC
def test_the_pid_of_an_existing_process_is_accepted() -> None:
    check_process(os.getpid())
    check_process(1)


@pytest.mark.slow
@needs.PROC
def test_the_measured_cpu_time_of_a_process_matches_os_times() -> None:
    # In a process of its own: the children that other tests keep alive would count too.
    script = (
        f"import os; from {usage_of.__module__} import usage_of; before = sum(os.times()[:4]);"
        " print(before, usage_of(os.getpid()).processor_seconds, sum(os.times()[:4]))"
    )
    before, used, after = map(float, subprocess.check_output([sys.executable, "-c", script]).split())
    tick = 1 / os.sysconf("SC_CLK_TCK")
    assert 0 < before - 4 * tick <= used <= after + 4 * tick


@pytest.mark.slow
@pytest.mark.usefixtures("in_a_folder_with_modules")
def test_our_command_imports_nothing_from_the_working_directory(tmp_path: Path) -> None:
    command = our_command(None, ["a"], None, tmp_path, steady=False)
    assert b"--leader-elect" in subprocess.check_output([*command, "--help"])
