"""Rules that are written in the obvious way decide as their authors expect."""

from pathlib import Path
from runpy import run_path

import pytest

from kruntimes_core import Reject
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import fake_plugin

EXAMPLES = Path(__file__).parents[2] / "docs" / "examples"
RATE_LIMIT = run_path(str(EXAMPLES / "time" / "rate_limit.py"))["RateLimit"]
LICENCE_SEATS = run_path(str(EXAMPLES / "watches" / "licence_seats.py"))["LicenceSeats"]


def test_a_pod_that_a_later_plugin_refuses_uses_up_no_start() -> None:
    cluster = Cluster()
    cluster.enable(RATE_LIMIT)
    only_last = fake_plugin(
        "Slow", reasons=["No"], reserve=lambda pod: None if pod.name == "py-3" else Reject("No")
    )
    cluster.enable(only_last)
    cluster.pods("py-0", "py-1", "py-2", "py-3", runs=20)
    cluster.submit(*(f"run-{number}" for number in range(12)))
    assert len(cluster.placed) == 10


def test_pods_has_only_those_that_take_runs_and_a_change_of_them_wakes_a_run() -> None:
    cluster = Cluster()
    spare = fake_plugin(
        reasons=["Spare"],
        prefilter=lambda pods: sum(pod.free("runs") for pod in pods),
        admit=lambda state: Reject("Spare") if state <= 2 else None,
    )
    cluster.enable(spare)
    cluster.pods("py-0", "py-1", runs=3)
    cluster.pods("drained", runs=3, annotations={"kruntimes.io/unschedulable": "true"})
    cluster.set_ready("py-1", False)
    cluster.submit(*"abcdef")
    assert cluster.placed == ["a"]
    cluster.set_ready("py-1", True)
    assert cluster.placed == list("abcd")


@pytest.mark.parametrize(
    ("seats", "placed", "reason"), [("2\n", ["a", "b"], "SeatsUsed"), ("two", [], "SeatsUnknown")]
)
def test_a_licence_counts_runs_and_reports_what_is_no_number(
    seats: str, placed: list[str], reason: str
) -> None:
    cluster = Cluster()
    cluster.enable(LICENCE_SEATS)
    cluster.config_map("matlab", {"seats": seats}, namespace="ops")
    cluster.pods("py-0", runs=8)
    cluster.submit("a", "b", "c", labels={"licence": "matlab"}, request={"runs": 2})
    assert (cluster.placed, cluster.run("c").reason) == (placed, reason)
    if placed:
        cluster.end("a")
        assert cluster.run("c").pod == "py-0"
