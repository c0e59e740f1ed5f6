"""A plugin in the words of this release. It is frozen: do not bring it up to date."""

from datetime import timedelta

from kruntimes_core import Reject, hookimpl

LIMIT, PERIOD = 5, timedelta(seconds=1)


class Array:
    """Like a NumPy array, it is no `Sequence`."""

    ndim = 1

    def __init__(self, values):
        self.values = values

    def __iter__(self):
        return iter(self.values)

    def __array__(self, dtype=None, copy=None):
        import numpy as np

        return np.array(self.values, dtype)


class Frozen:
    host_api = ">=1.5,<2"
    on_by_default = False
    reasons = {"TooFast": 'the rate limit of runtime "{runtime}"'}  # noqa: RUF012

    def __init__(self):
        self.ends = {}

    @hookimpl
    def prefilter(self, runtime):
        return runtime

    @hookimpl
    def admit(self, state, now):
        ends = [end for end in self.ends.get(state, ()) if end > now]
        return Reject("TooFast", retry_at=ends[0]) if len(ends) >= LIMIT else None

    @hookimpl
    def score(self, pod):
        return 0 if pod.usage else 100

    @hookimpl
    def normalize(self, scores):
        return Array(scores)

    @hookimpl
    def reserve(self, state, now, dry_run):
        self.ends[state] = [*self.ends.get(state, ()), now + PERIOD][-LIMIT:]
