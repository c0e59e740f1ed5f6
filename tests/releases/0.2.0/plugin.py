"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from kruntimes_core import Nomination, Reject, Watch, hookimpl, parse_amount


class Frozen:
    host_api = ">=1.1,<2"
    reasons = {"Quota": "its quota", "Cordoned": "a pod on an open node"}  # noqa: RUF012
    on_by_default = False
    group_label = "tenant"
    watches = {"nodes": Watch("nodes", keep=lambda node: node.get("spec", {}).get("unschedulable"))}  # noqa: RUF012

    @hookimpl
    def group_key(self, group, used, capacity):
        return used.get("runs", 0) / capacity.get("runs", 1) - len(group)

    @hookimpl
    def prefilter(self, labels, request):
        return labels.get("tenant", ""), request.get("cpu", 0)

    @hookimpl
    def admit(self, state, usage):
        tenant, cpu = state
        over = usage.of("tenant", tenant).get("cpu", 0) + cpu > parse_amount("12")
        return Reject("Quota", permanent=cpu > 12) if over else None

    @hookimpl
    def filter(self, pod, watched):
        return Reject("Cordoned") if watched["nodes"].get(pod.node) else None

    @hookimpl
    def score(self, pod):
        return min(len(pod.latest_ends), 100)

    @hookimpl
    def postfilter(self, run, hold, holds, candidates, now):
        best = hold or (None if holds else next(iter(candidates), None))
        return best and Nomination(best.pod.name, retry_at=now + (run.longest_stay or timedelta(hours=1)))
