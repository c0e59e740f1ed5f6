"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from kruntimes_core import LabelSelector, Operator, Reject, Requirement, Targets, hookimpl

ANY_RUNTIME = Requirement("runtime", Operator.EXISTS)


class Frozen:
    host_api = ">=1,<2"
    reasons = {"FirstPod": "kept free"}  # noqa: RUF012
    best_stays_best = True

    @hookimpl
    def filter(self, pod, snapshot):
        selector = LabelSelector([ANY_RUNTIME])
        if len(selector) != 1 or ANY_RUNTIME not in selector:
            raise ValueError("a selector is the set of its requirements")
        if pod.name.endswith("0") and all(one.matches(pod.labels) for one in selector):
            no = Reject("FirstPod", again_at=snapshot.now + timedelta(minutes=1), elsewhere=True)
            return no if no.elsewhere and no.again_at > snapshot.now else None
        return None

    @hookimpl
    def score(self, pod):
        return (len(Targets({pod.labels: 1}).differing(Targets())), pod.name)

    @hookimpl
    def normalize(self, scores):
        return [100 if one == max(scores) else 0 for one in scores]
