"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from decimal import Decimal

from kruntimes_core import Reject, hookimpl


class Frozen:
    host_api = ">=1.4,<2"
    reasons = {"Retired": "a pod that is not retired"}  # noqa: RUF012
    on_by_default = False

    @hookimpl
    def queue_key(self, run):
        return Decimal(-run.request.get("cpu", 0))

    @hookimpl
    def filter(self, pod):
        return Reject("Retired") if pod.drained and "kruntimes.io/retired" in pod.labels else None

    @hookimpl
    def score(self, pod):
        return 100 if "pod-template-hash" in pod.labels else 0
