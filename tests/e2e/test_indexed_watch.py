"""The manual's rule about past Runs, which has an index, through a failover on a real API server."""

import json
from collections import Counter

from realcluster.access import ELECTING_RULES, RULES
from realcluster.scheduler import COMMAND, STEADY, running_scheduler
from realcluster.workload import placed
from tests.cli.plugin_folder import PluginFolder
from tests.docs.pages import ROOT
from tests.e2e.electing import SHORT, standby
from tests.e2e.schedulers import mentioning

RECYCLE = (ROOT / "docs/examples/watches/recycle.py").read_text()


def test_a_new_leader_knows_how_many_runs_each_pod_has_had(cluster, work, service_account, tmp_path):
    site = PluginFolder(tmp_path / "site")
    site.install("acme", {"Recycle": RECYCLE})
    token = service_account([*RULES, *ELECTING_RULES], cluster_wide=True).token

    def replica(name):
        (tmp_path / name).mkdir()
        where = (f"--namespaces={work.namespace}", f"--lease-namespace={work.namespace}")
        program = ("env", f"PYTHONPATH={site.root}", COMMAND)
        return running_scheduler(
            cluster, token, tmp_path / name, *where, *SHORT.flags, program=program, configuration=STEADY
        )

    def place_and_end(*names):
        for name in names:
            work.run(name)
            work.wait_for(name, placed)
        work.end(names)
        return Counter(work.get(name)["status"]["assignedPod"] for name in names)

    for name in ("py-0", "py-1"):
        work.pod(name, 4)
    with replica("first") as first:
        first.says("deciding")
        with replica("second") as second:
            standby(second)
            before = place_and_end("a", "b", "c", "d")
            first.kill()
            second.says("deciding")
            assert before + place_and_end("e", "f") == {"py-0": 3, "py-1": 3}
            work.run("g")
            work.wait_for("g", mentioning("fewer than three runs"))
            (watch,) = json.loads(second.get("debug", "/dump")[1])["watches"]
            assert watch["values"][f"{work.namespace}/a"]["run"] == work.get("a")["metadata"]["uid"]

            # Only the watch has the first leader's placements, so deleting one of them frees its Pod.
            freed = work.get("a")["status"]["assignedPod"]
            work.delete("a")
            work.wait_for("g", placed)
            assert work.get("g")["status"]["assignedPod"] == freed
            assert second.metric("sweep_rescues_total") == 0
