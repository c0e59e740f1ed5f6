"""A standby with a large cache takes over while its watch of Runs lags, on a real API server."""

import sys

import pytest
from engine_scenes import BASE_MESSAGE, TOO_LARGE_MESSAGE

from faultproxy.proxy import FaultProxy
from realcluster.client import PODS
from realcluster.ended_runs import store_ended_runs
from realcluster.scheduler import COMMAND
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed, saying
from tests.e2e.electing import LONG, Join

TOO_MANY_TO_LIST = 1_001
PATIENT = (
    sys.executable,
    "-c",
    "from kruntimes_core.cli.main import main; from kruntimes_core.cluster.informers import reflector;"
    " reflector._CATCH_UP_SECONDS = 30; raise SystemExit(main())",
)
"""`kruntimes` with more time for the proof, so that a busy machine cannot make it list."""


@pytest.mark.parametrize("lag_ends", [True, False], ids=["the lag ends", "the lag lasts"])
def test_a_standby_whose_watch_lags_oversells_no_pod_and_lists_only_if_it_must(
    cluster: Cluster, work: Workload, proxy: FaultProxy, join: Join, lag_ends: bool
) -> None:
    work.pod("py-0", runs=1)
    work.run("waiting", resources={"requests": {"gpu": 1}})
    leader = join(LONG)
    work.wait_for("waiting", saying(TOO_LARGE_MESSAGE))
    store_ended_runs(cluster, work.namespace, TOO_MANY_TO_LIST)
    successor = join(LONG, by=proxy, program=PATIENT if lag_ends else (COMMAND,))
    runs = proxy.streams("runs")

    # To the standby, the only slot still looks free.
    runs.hold()
    work.run("unseen")
    work.wait_for("unseen", placed)

    pages = proxy.count("list", "runs")
    watches = {one: one.opened for one in map(proxy.streams, ("runs", "pods", "persistentworkspaces"))}
    assert leader.stop() == 0
    # The Pod fits the waiting Run only now. Otherwise the former leader would have rewritten that Run's
    # message, and a wrong bind would fail on its old version.
    gpu = {"metadata": {"annotations": {"kruntimes.io/capacity.gpu": "1"}}}
    assert work.client.patch(PODS, "py-0", gpu, work.namespace).status == 200
    for streams, opened in watches.items():
        streams.wait_opened(opened + 1)
    if lag_ends:
        # An old etcd gives no current bookmark, so only a newer Run can complete the proof.
        work.run("newer")
        assert (successor.metric("leading"), successor.metric("deciding")) == (1, 0)
        runs.release()
    work.wait_for("waiting", lambda status: placed(status) or saying(BASE_MESSAGE)(status), 60)
    runs.release()
    work.ledger.check()
    assert (proxy.count("list", "runs") == pages) == lag_ends
    work.end(["unseen"])
    work.wait_for("waiting", placed)
    assert successor.metric("oversold_pods_total") == 0
