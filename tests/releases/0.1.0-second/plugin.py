"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from pydantic import BaseModel

from kruntimes_core import LabelSelector, Ratio, Reject, hookimpl


class Frozen:
    host_api = ">=1,<2"
    reasons = {"FirstPod": "kept free"}  # noqa: RUF012
    normalize_keeps_best = True

    class Arguments(BaseModel):
        suffix: str = "0"

    def __init__(self, arguments):
        self.suffix = arguments.suffix

    @hookimpl
    def queue_key(self, run, last_of_runtime):
        return -len(run.name)

    @hookimpl
    def prefilter(self, targets):
        return targets.matching(LabelSelector()).total()

    @hookimpl
    def filter(self, pod, snapshot):
        wanted = LabelSelector.parse("runtime").requirements
        if pod.name.endswith(self.suffix) and all(one.matches(pod.labels) for one in wanted):
            return Reject("FirstPod", retry_at=snapshot.now + timedelta(minutes=1), pinned_elsewhere=True)
        return None

    @hookimpl
    def score(self, pod, state):
        return (state, Ratio.of(1, 2), pod.name)

    @hookimpl
    def normalize(self, scores):
        return [100 if one == max(scores) else 0 for one in scores]

    @hookimpl
    def reserve(self, pod, run):
        return None

    @hookimpl
    def unreserve(self, pod, run, bound):
        pass
