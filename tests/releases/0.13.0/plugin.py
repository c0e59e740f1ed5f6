"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from kruntimes_core import Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    default_weight = 3
    reasons = {"OtherPool": "a runtime pod of its pool"}  # noqa: RUF012

    @hookimpl
    def filter(self, run, pod):
        if (run.labels or {}).get("pool") != pod.labels.get("pool"):
            return Reject("OtherPool")
        return None

    @hookimpl
    def score(self, pod):
        if pod.usage == pod.capacity:
            return 0
        return 50 if pod.created is None else 100
