"""With `--namespaces`, a namespace whose lists and watches hang stops only itself."""

from pathlib import Path

from faultproxy.faults import Fault, Match
from faultproxy.proxy import FaultProxy
from realcluster.access import ELECTING_RULES, RULES, make_namespace
from realcluster.fixtures import ServiceAccounts
from realcluster.scheduler import running_scheduler
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed, workload_in
from tests.e2e.electing import LONG
from tests.e2e.impatient import IMPATIENT


def test_the_leader_goes_on_placing_in_the_other_namespace(
    cluster: Cluster, work: Workload, proxy: FaultProxy, service_account: ServiceAccounts, tmp_path: Path
) -> None:
    token = service_account([*RULES, *ELECTING_RULES], cluster_wide=True).token
    name = make_namespace(cluster.client())
    flags = (f"--namespaces={work.namespace},{name}", f"--lease-namespace={work.namespace}", *LONG.flags)
    with (
        workload_in(cluster.client(), name) as hanging,
        running_scheduler(proxy.cluster, token, tmp_path, *flags, program=IMPATIENT) as scheduler,
    ):
        work.pod("py-0")
        hanging.pod("py-0")
        scheduler.says("deciding")
        hangs = [
            proxy.disturb(Match(verb, "runs", namespace=name), Fault(holds_request=True), times=None)
            for verb in ("list", "version", "watch")
        ]
        scheduler.says_like(f"cannot watch runs.* in {name}")
        hanging.run("r")
        work.run("r")
        work.wait_for("r", placed)
        assert scheduler.get("probes", "/readyz")[0] == 200
        assert not placed(hanging.get("r").get("status", {}))

        for hang in hangs:
            hang.release()
        hanging.wait_for("r", placed)
        assert scheduler.metric("lease_terms_total") == 1
        assert not scheduler.said("not deciding")
        assert not [line for line in scheduler.lines if "forbidden" in line["message"]]
