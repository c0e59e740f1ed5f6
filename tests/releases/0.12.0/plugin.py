"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from kruntimes_core import Reject, hookimpl


class Frozen:
    host_api = ">=1.5,<2"
    on_by_default = False
    reasons = {"OtherPool": "a runtime pod of its pool"}  # noqa: RUF012

    @hookimpl
    def filter(self, run, pod):
        if run.labels.get("pool") != pod.labels.get("pool"):
            return Reject("OtherPool")
        return None

    @hookimpl
    def score(self, pod):
        return 100 if pod.usage == {} else 0
