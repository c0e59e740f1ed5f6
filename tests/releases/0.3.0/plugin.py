"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from kruntimes_core import ActiveRun, LabelSelector, Nomination, Reject, Watch, hookimpl


def cpu_of(run: ActiveRun):
    return run.request.get("cpu", 0)


class Frozen:
    host_api = ">=1.2,<2"
    reasons = {"Quota": "its quota", "Closed": "an open pod", "Unbound": "its workspace"}  # noqa: RUF012
    on_by_default = False
    group_label = "tenant"
    watches = {"nodes": Watch("nodes", keep=lambda node: node.get("spec", {}).get("unschedulable"))}  # noqa: RUF012
    applies_to = {"quota": {"runs": LabelSelector.parse("tenant"), "request": "cpu"}}  # noqa: RUF012

    def __init__(self):
        self.reserved = set()

    @hookimpl
    def queue_key(self, run, group, last_of_group, durations, watched):
        # Within a group, small Runs go first.
        size = 0 if watched["nodes"].get(group) else run.request.get("cpu", 0)
        return (last_of_group or 0) + size * max(durations, default=1)

    @hookimpl
    def group_key(self, group, watched):
        return 1 if group and not watched["nodes"].get(group) else 0

    @hookimpl
    def group_cost(self, group, used, capacity, watched):
        return used.get("cpu", 0) / max(capacity.get("cpu", 1), 1) / (2 if group == "ci" else 1)

    @hookimpl
    def prefilter(self, labels, request, workspace, snapshot, namespace, runtime):
        unbound = workspace is not None and not workspace.binding_implemented
        slow = max(snapshot.durations, default=0) > 60
        return labels.get("tenant", ""), request.get("cpu", 0), unbound, slow, f"{namespace}/{runtime}"

    @hookimpl
    def admit(self, state, usage, namespace, runtime):
        tenant, cpu, unbound, _, place = state
        assert place == f"{namespace}/{runtime}"
        if unbound:
            return Reject("Unbound")
        limit = 8 if runtime == "node" else 12
        return Reject("Quota") if usage.of("tenant", tenant).get("cpu", 0) + cpu > limit else None

    @hookimpl
    def filter(self, pod):
        return Reject("Closed") if pod.drained else None

    @hookimpl
    def postfilter(self, hold, holds, candidates, now, durations, watched):
        expected = timedelta(seconds=1 + max(durations, default=60))
        if hold is not None:
            assert hold.renewed is None or hold.renewed <= now
            expected = max(expected, hold.expected_duration or expected)
        choices = [hold] if hold else () if holds else candidates
        for one in choices:
            if one.can_start(expected, now) and not watched["nodes"].get(one.pod.node):
                return Nomination(one.pod.name, expected_duration=expected)
        return Nomination(expected_duration=expected)

    @hookimpl
    def score(self, pod):
        return min(sum(map(cpu_of, pod.runs)), 100)

    @hookimpl
    def reserve(self, run, dry_run):
        if not dry_run:
            self.reserved.add(run.uid)

    @hookimpl
    def unreserve(self, run, dry_run):
        if not dry_run:
            self.reserved.discard(run.uid)
