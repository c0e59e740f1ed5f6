"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from collections import defaultdict

from pydantic import BaseModel

from kruntimes_core import LabelSelector, Reject, hookimpl


class Policy(BaseModel):
    closable: defaultdict[str, bool] = defaultdict(lambda: True, spare=False)


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    class Arguments(BaseModel):
        annotation: str = "avoid"
        policy: Policy = Policy()

    def __init__(self, arguments):
        self.annotation = arguments.annotation
        self.closable = arguments.policy.closable

    @hookimpl
    def filter(self, run, pod):
        # A copy, because a `defaultdict` stores each key that it is asked for.
        if run.annotations.get(self.annotation) == pod.name and self.closable.copy()[pod.name]:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return 0 if pod.targets.count(LabelSelector.of({"app": "db"})) else 100
