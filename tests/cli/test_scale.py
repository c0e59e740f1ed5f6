"""The command `scale` on the embedded API server. tests/cluster/test_scaling.py tests its steps."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from embedded.api import new_api
from embedded.place import serving
from kruntimes_core.cli import scale
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.scaling import scaler
from kruntimes_core.lab.apiserver.kinds.strategy import MERGE
from kruntimes_core.lab.apiserver.requests import Patch
from kruntimes_core.lab.apiserver.server import ApiServer
from kruntimes_core.lab.dev import workload
from tests.e2e.scaling import BUSY, READY, replica


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ApiServer]:
    """The Runtime py has two Pods, and a Run that never ends is on py-0."""
    api = new_api()

    def create(plural: str, body: workload.Object, status: workload.Object) -> None:
        resource = api.resources.named(plural)
        api.create(resource, "default", body)
        api.patch(resource, "default", body["metadata"]["name"], Patch(MERGE, {"status": status}), "status")

    create("runtimes", workload.runtime("py", 2, {}), {})
    create("runs", workload.run("long", "py"), BUSY)
    for name in ("py-0", "py-1"):
        create("pods", replica(name), READY)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setattr(scaler, "_POLL_SECONDS", 0.01)
    with serving(api) as server:
        (tmp_path / "config").write_text(
            "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\n"
            f"clusters: [{{name: c, cluster: {{server: '{server.url}'}}}}]\n"
        )
        yield api


def annotations(api: ApiServer) -> object:
    return api.get(api.resources.named("pods"), "default", "py-0")["metadata"].get("annotations") or {}


@pytest.mark.usefixtures("api")
@pytest.mark.parametrize(
    ("words", "code", "line"),
    [
        ("py --replicas 3", 0, "Runtime py scaled from 2 to 3"),
        ("py --replicas 1 --dry-run", 0, "would drain py-1\nRuntime py would be scaled from 2 to 1"),
        ("py --replicas 1 --pod py-0 --timeout 200ms", 1, "stopped: timed out after 0.2 s"),
        ("py --replicas 1 -n other", 2, "error: there is no Runtime py in the namespace other"),
        ("py --replicas 0", 2, "0 is not in the range"),
        ("py --replicas 1 --timeout soon", 2, "'soon' is not a valid duration"),
        ("runtime/py --replicas 1", 2, "'runtime/py' is not a valid name of a Runtime"),
    ],
)
def test_exit_codes_and_lines(words: str, code: int, line: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["scale", *words.split()]) == code
    shown = capsys.readouterr()
    assert line in (shown.err if code else shown.out)
    assert shown.err.count("\n") == bool(code)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_reopens_the_pod(api: ApiServer, number: int, monkeypatch: pytest.MonkeyPatch) -> None:
    observe = scaler._Drain.observe

    def interrupt(*arguments: object) -> None:
        """The command observes a Pod only after it has drained it."""
        monkeypatch.setattr(scaler._Drain, "observe", observe)
        os.kill(os.getpid(), number)

    lines: list[str] = []
    monkeypatch.setattr(scale, "_say", lines.append)
    monkeypatch.setattr(scaler._Drain, "observe", interrupt)
    # A background job of a shell starts with SIGINT ignored.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        assert main(["scale", "py", "--replicas=1", "--pod=py-0"]) == 130
    finally:
        signal.signal(signal.SIGINT, before)
    assert (lines[-1], annotations(api)) == ("reopened py-0", {})
