"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

import re

from pydantic import BaseModel

from kruntimes_core import LabelSelector, Reject, hookimpl


class Frozen:
    host_api = ">=1.6,<2"
    on_by_default = False
    reasons = {"Closed": "a runtime pod that is open for it"}  # noqa: RUF012

    class Arguments(BaseModel):
        annotation: str = "avoid"
        closable: re.Pattern = re.compile("[A-Z]", re.IGNORECASE)
        scores: dict = {0: 100}

    def __init__(self, arguments):
        self.annotation = arguments.annotation
        self.closable = arguments.closable
        self.scores = arguments.scores

    @hookimpl
    def filter(self, run, pod):
        if self.closable.match(pod.name) and run.annotations.get(self.annotation) == pod.name:
            return Reject("Closed")
        return None

    @hookimpl
    def score(self, pod):
        return self.scores.get(pod.targets.count(LabelSelector.of({"app": "db"})), 0)
