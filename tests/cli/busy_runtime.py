"""A Runtime on the embedded API server, for which `scale` and `drain` hardly wait."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from embedded.api import new_api
from embedded.place import serving
from kruntimes_core.cluster.scaling import effects, emptying, rollouts
from kruntimes_core.dev import workload
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import MERGE
from kruntimes_core.fake_cluster.apiserver.requests import Patch
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from tests.cli.replicas import replica

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
BUSY = {"phase": "Running", "assignedPod": "py-0"}


@contextmanager
def busy_runtime(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ApiServer]:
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
    monkeypatch.setattr(emptying, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(emptying, "QUIET_SECONDS", 0.01)
    monkeypatch.setattr(rollouts, "QUIET_SECONDS", 0.01)
    monkeypatch.setattr(effects, "NO_CHANGE_SECONDS", 0)
    monkeypatch.setattr(rollouts, "NO_CHANGE_SECONDS", 0)
    with serving(api) as server:
        (tmp_path / "config").write_text(
            "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\n"
            f"clusters: [{{name: c, cluster: {{server: '{server.url}'}}}}]\n"
        )
        yield api
