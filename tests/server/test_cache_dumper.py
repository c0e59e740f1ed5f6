"""The dump of a running scheduler, by its page and by SIGUSR2."""

import asyncio
import errno
import io
import json
import signal
import stat
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest

from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.server.cache_dumper import DumpFiles
from realcluster.access import make_namespace
from realcluster.scheduler import running_scheduler
from realcluster.workload import workload_in


@pytest.mark.slow
def test_plan_reads_the_dump_of_a_running_scheduler(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with (
        embedded_place() as place,
        workload_in(place.client(), make_namespace(place.client())) as work,
        running_scheduler(place, ADMINISTRATOR, tmp_path) as scheduler,
    ):
        work.pod("py-0", runs=1)
        work.run("first", env=[{"name": "TOKEN", "value": "hunter2"}])
        work.run("second")
        text = work.wait_for("second", lambda status: "message" in status)["message"]
        comparison = json.loads(scheduler.get("debug", "/cache-comparison")[1])
        served = json.loads(scheduler.get("debug", "/dump")[1])
        assert scheduler.get("metrics", "/dump")[0] == scheduler.get("probes", "/dump")[0] == 404
        scheduler.send(signal.SIGUSR2)
        path = Path(scheduler.says("the state was dumped")["path"])
        assert scheduler.stop() == 0
    assert (comparison["listed"], comparison["differing"]) == (3, 0)
    assert (path.parent, stat.S_IMODE(path.stat().st_mode)) == (tmp_path, 0o600)
    assert "hunter2" not in path.read_text()
    assert json.loads(path.read_text())["items"][1:] == served["items"][1:]
    configuration = tmp_path / "dumped.json"
    configuration.write_text(json.dumps(served["configuration"]))
    assert main(["plan", "-f", str(path), "--config", str(configuration), "-o", "json"]) == 1
    (decision,) = json.loads(capsys.readouterr().out)["decisions"]
    assert (decision["run"], decision["message"]) == ("second", text)


@pytest.mark.parametrize(("folder", "why"), [("none", "No such file"), ("", "No space left")])
def test_a_dump_that_cannot_be_written_is_one_line_and_leaves_no_file(
    tmp_path: Path, folder: str, why: str
) -> None:
    async def chunks() -> AsyncGenerator[str]:
        yield "{"
        raise OSError(errno.ENOSPC, "No space left on device")

    async def two_signals() -> None:
        files = DumpFiles(chunks, {"TMPDIR": str(tmp_path / folder)}, Log(lines, SystemClock()))
        await asyncio.gather(files.begin(), files.begin())

    lines = io.StringIO()
    asyncio.run(two_signals())
    second, first = lines.getvalue().splitlines()
    assert "still being written" in second
    assert f"cannot write in {tmp_path / folder}: {why}" in first
    assert list(tmp_path.iterdir()) == []
