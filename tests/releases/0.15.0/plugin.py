"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from kruntimes_core import LabelSelector, Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    default_weight = 3
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    @hookimpl
    def filter(self, run, pod):
        if run.annotations.get("avoid") == pod.name:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 100
