"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from pydantic import BaseModel

from kruntimes_core import LabelSelector, Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    class Arguments(BaseModel):
        annotation: str = "avoid"
        runs_per_app: int = 50

    def __init__(self, arguments):
        self.annotation = arguments.annotation
        self.runs_per_app = arguments.runs_per_app

    @hookimpl
    def prefilter(self, labels):
        return LabelSelector.of({"app": labels.get("app", "")})

    @hookimpl
    def filter(self, run, pod, state):
        if run.annotations.get(self.annotation) == pod.name or pod.targets.count(state) >= self.runs_per_app:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 100
