"""A filter that breaks the rule that a hook depends only on its arguments."""

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin


class ClosedPods:
    """A filter that reads outside data: the names in `closed`."""

    def __init__(self):
        self.closed = set()
        self.calls = []
        self.plugin = fake_plugin("Closing", reasons=["Closed"], filter=self.filter)

    def filter(self, pod):
        self.calls.append(pod.name)
        return Reject("Closed") if pod.name in self.closed else None
