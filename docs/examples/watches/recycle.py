from typing import Any

from kruntimes_core import Reject, Run, RuntimePod, Watch, hookimpl


def placement(run: Any) -> Any:
    pod_uid = run.get("status", {}).get("assignedPodUID")
    return {"pod": pod_uid, "run": run["metadata"]["uid"]} if pod_uid else None


class Recycle:
    host_api = ">=1.5,<2"
    stateful = True
    reasons = {"PodUsedUp": "a runtime pod that has had fewer than three runs"}
    watches = {"runs": Watch("runs.kruntimes.io", keep=placement, index="pod")}
    most_pods = 10_000

    def __init__(self) -> None:
        self.placed: dict[str, set[str]] = {}

    @hookimpl
    def filter(self, pod: RuntimePod, watched: Any) -> Reject | None:
        seen = {record["run"] for record in watched["runs"].get(pod.uid, ())}
        return Reject("PodUsedUp") if len(seen.union(self.placed.get(pod.uid, ()))) >= 3 else None

    @hookimpl
    def reserve(self, pod: RuntimePod, run: Run, dry_run: bool) -> None:
        self.placed.setdefault(pod.uid, set()).add(run.uid)
        if len(self.placed) > self.most_pods:
            del self.placed[next(iter(self.placed))]

    @hookimpl
    def unreserve(self, pod: RuntimePod, run: Run, bound: bool, dry_run: bool) -> None:
        if not bound:
            self.placed.get(pod.uid, set()).discard(run.uid)
