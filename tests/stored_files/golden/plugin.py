"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from pydantic import BaseModel

from kruntimes_core import LabelSelector, Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    default_weight = 101
    reasons = {"Closed": "a runtime pod that is open for it", "Later": "a later time"}  # noqa: RUF012

    class Arguments(BaseModel):
        annotation: str = "avoid"
        later: str = "evaluate"

    def __init__(self, arguments):
        self.annotation = arguments.annotation
        self.later = arguments.later

    @hookimpl
    def filter(self, run, pod):
        return Reject("Closed") if run.annotations.get(self.annotation) == pod.name else None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 1

    @hookimpl
    def reserve(self, run, now, dry_run):
        return Reject("Later", retry_at=now + timedelta(minutes=1)) if run.name == self.later else None
