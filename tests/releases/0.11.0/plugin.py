"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from kruntimes_core import Reject, Request, hookimpl
from kruntimes_least_loaded import LeastLoaded


class Frozen(LeastLoaded):
    host_api = ">=1.5,<2"
    on_by_default = False
    reasons = {"Cordoned": "a runtime pod that is not cordoned"}  # noqa: RUF012

    @hookimpl
    def prefilter(self):
        return Request({"runs": 1})

    @hookimpl
    def filter(self, pod):
        return Reject("Cordoned") if "example.com/cordoned" in pod.annotations else None
