"""How `plan` counts drained Pods."""

import json
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.testing import pod_object, run_object


def test_a_drained_pod_counts_as_drained_while_it_is_unready(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    drained = {"kruntimes.io/unschedulable": "true"}
    items = [
        pod_object("py-0", annotations=drained),
        pod_object("py-1", annotations=drained, ready=False),
        pod_object("py-2"),
        run_object("large", requests={"cpu": 99}),
    ]
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    main(["plan", "-f", str(dump)])
    assert capsys.readouterr().err.splitlines()[-1] == (
        "3 Runtime Pods: 1 Available, 2 PodDrained, 1 PodNotReady (1 both drained and unavailable)"
    )
