"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from prometheus_client import Counter

from kruntimes_core import Nomination, Reject, hookimpl, needed_holds

STARTS = Counter("frozen_starts", "Runs for which capacity was reserved.")
LIMIT, PERIOD = 3, timedelta(hours=1)


class Frozen:
    host_api = ">=1.4,<2"
    reasons = {"RateLimited": "the rate limit of its tenant", "Crowded": "a pod with fewer runs"}  # noqa: RUF012
    on_by_default = False
    flow_labels = {"tenant": ""}  # noqa: RUF012

    def __init__(self):
        self.ends = {}

    @hookimpl
    def queue_key(self, run, last_of_group, last_in_order, overtaken):
        reached = min(overtaken, default=last_in_order or last_of_group or 0)
        return reached + run.request.get("cpu", 0)

    @hookimpl
    def prefilter(self, labels):
        return labels.get("tenant", "")

    @hookimpl
    def admit(self, state, now):
        ends = [end for end in self.ends.get(state, []) if end > now]
        return Reject("RateLimited", retry_at=min(ends)) if len(ends) >= LIMIT else None

    @hookimpl
    def filter(self, pod):
        return Reject("Crowded") if len(pod.runs) >= LIMIT else None

    @hookimpl
    def postfilter(self, hold, holds, candidates, now):
        choices = [hold] if hold else () if holds else needed_holds(candidates)
        best = min(choices, key=lambda one: one.expected_start(PERIOD, now), default=None)
        return Nomination(best and best.pod.name)

    @hookimpl
    def reserve(self, state, now, dry_run):
        self.ends[state] = [*self.ends.get(state, []), now + PERIOD][-LIMIT:]
        if not dry_run:
            STARTS.inc()
