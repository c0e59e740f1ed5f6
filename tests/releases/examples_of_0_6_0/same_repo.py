from typing import Any

from kruntimes_core import LabelSet, RuntimePod, Watch, hookimpl


def last_use(run: Any) -> Any:
    metadata, status = run["metadata"], run.get("status", {})
    where = [metadata["namespace"], run["spec"]["runtime"], metadata["labels"]["repo"]]
    time = status.get("startTime") or metadata.get("creationTimestamp", "")
    return [where, time, status["assignedPod"]] if status.get("assignedPod") else None


class SameRepo:
    """Enable it with `weight: 2`, because LeastLoaded may give another Pod 100 points too."""

    watches = {"runs": Watch("runs.kruntimes.io", selector="repo", keep=last_use)}

    @hookimpl
    def prefilter(self, namespace: str, runtime: str, labels: LabelSet, watched: Any) -> str | None:
        wanted = [namespace, runtime, labels.get("repo")]
        uses = [(time, key, pod) for key, (where, time, pod) in watched["runs"].items() if where == wanted]
        return max(uses)[-1] if uses else None

    @hookimpl
    def score(self, pod: RuntimePod, state: str | None) -> int:
        return 100 if pod.name == state else 0
