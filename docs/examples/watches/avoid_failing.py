from datetime import timedelta
from typing import Any

from kruntimes_core import RuntimePod, Snapshot, Watch, hookimpl


def outcome(run: Any) -> Any:
    """Return where, when and how a Run ended, or None unless it succeeded or failed on a Pod."""
    status = run.get("status", {})
    pod_uid = status.get("assignedPodUID")
    phase = status.get("phase")
    if not pod_uid or phase not in ("Succeeded", "Failed"):
        return None
    return {"pod": pod_uid, "ended": status.get("completionTime", ""), "failed": phase == "Failed"}


class AvoidFailing:
    """Prefers the Pods whose latest Runs did not fail."""

    host_api = ">=1.6,<2"
    default_weight = 2  # so that two failures outweigh LeastLoaded
    watches = {"runs": Watch("runs.kruntimes.io", keep=outcome, index="pod")}

    @hookimpl
    def prefilter(self, snapshot: Snapshot) -> str:
        """Return the time from which the outcomes of Runs count."""
        # Older failures do not count, or a Pod that has recovered would never get the Run that shows it.
        # The time has no seconds, so that the Runs of one minute share their scores.
        return f"{snapshot.now - timedelta(minutes=5):%Y-%m-%dT%H:%M}"

    @hookimpl
    def score(self, pod: RuntimePod, state: str, watched: Any) -> int:
        """Take 33 points off for each failure among the Pod's last three recent Runs."""
        recent = [run for run in watched["runs"].get(pod.uid, ()) if run["ended"] >= state]
        latest = sorted(recent, key=lambda run: run["ended"])[-3:]
        return 100 - 33 * len([run for run in latest if run["failed"]])
