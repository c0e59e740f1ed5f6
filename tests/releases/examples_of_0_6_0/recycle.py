from typing import Any

from kruntimes_core import Reject, Run, RuntimePod, Watch, hookimpl


def placement(run: Any) -> Any:
    pod_uid = run.get("status", {}).get("assignedPodUID")
    return [pod_uid, run["metadata"]["uid"]] if pod_uid else None


class Recycle:
    host_api = ">=1.2,<2"
    stateful = True
    reasons = {"PodUsedUp": "a runtime pod that has had fewer than three runs"}
    watches = {"runs": Watch("runs.kruntimes.io", keep=placement)}

    def __init__(self) -> None:
        self.placed: dict[str, set[str]] = {}

    @hookimpl
    def filter(self, pod: RuntimePod, watched: Any) -> Reject | None:
        seen = {run_uid for pod_uid, run_uid in watched["runs"].values() if pod_uid == pod.uid}
        return Reject("PodUsedUp") if len(seen.union(self.placed.get(pod.uid, ()))) >= 3 else None

    @hookimpl
    def reserve(self, pod: RuntimePod, run: Run, dry_run: bool) -> None:
        self.placed.setdefault(pod.uid, set()).add(run.uid)

    @hookimpl
    def unreserve(self, pod: RuntimePod, run: Run, bound: bool, dry_run: bool) -> None:
        if not bound:
            self.placed.get(pod.uid, set()).discard(run.uid)
