"""After a switch from the Go scheduler, a Run that was stranded long ago is failed, and not executed."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from kruntimes_core.testing.objects import condition_object
from realcluster.access import RULES, make_namespace, make_service_account
from realcluster.scheduler import running_scheduler
from realcluster.workload import condition, workload_in


def test_after_a_switch_a_run_fails_only_if_it_was_stranded_long_ago(cluster, tmp_path: Path) -> None:
    client = cluster.client()
    with workload_in(client, make_namespace(client)) as work:
        uids = {pod: work.pod(pod) for pod in ("gone", "stuck")}
        for name, pod, days in [("old", "gone", 90), ("recent", "gone", 0.5), ("weekend", "stuck", 3)]:
            bind = condition_object("Scheduled", True, since=datetime.now(UTC) - timedelta(days=days))
            work.run(name)
            work.write(name, phase="Scheduled", assignedPod=pod, assignedPodUID=uids[pod], conditions=[bind])
        work.delete_pod("gone")
        token = make_service_account(cluster, work.namespace, RULES).token
        with running_scheduler(cluster, token, tmp_path, f"--namespaces={work.namespace}"):
            failed = work.wait_for("old", lambda now: now["phase"] == "Failed")
            assert "over a day old" in failed["message"]
            assert condition(failed, "Completed")["reason"] == "PodGone"
            # Otherwise its bind could cross the deletion of that Pod.
            work.wait_for("recent", lambda now: now.get("assignedPod") == "stuck")
            work.delete_pod("stuck")
            work.pod("new")
            for name in ("recent", "weekend"):
                work.wait_for(name, lambda now: now.get("assignedPod") == "new")
