"""Tracks which waiting Runs were overtaken, for `last_in_order` and `overtaken` of the hook `queue_key`.

A *flow* consists of the Runs of one group that have the same values of the plugin's `flow_labels`. A Run
*overtakes* the waiting Runs of its flow that got their keys before it. No keys are compared for this.

Tests: `tests/engine/scheduling_queue/test_flows.py`.
"""

from bisect import bisect_left, insort
from itertools import count

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.queue_sort import Flow, QueueKey, key_of

MOST_OVERTAKEN = 1_000
"""The greatest length of `overtaken`, so that the cost of a call does not grow with the queue."""


class Flows:
    """The keys of the waiting Runs of each flow, in the order in which they were given."""

    def __init__(self) -> None:
        self._numbers = count()
        self._waiting: dict[Flow, list[QueueKey]] = {}
        self._keys: dict[RunEntry, QueueKey] = {}

    def join(self, entry: RunEntry, key: QueueKey, flow: Flow) -> None:
        """Put a Run that has just got this key at the end of a flow."""
        key.flow = flow
        key.number = next(self._numbers)
        self.set_waiting(entry, True)

    def set_waiting(self, entry: RunEntry, waiting: bool) -> None:
        """Count a Run as waiting at its position in its flow, or stop counting it."""
        key = key_of(entry.order) if waiting else None
        former = self._keys.get(entry)
        if key is former:
            return
        if former is not None:
            keys = self._waiting[former.flow]
            del keys[self._count_earlier(former)]
            del self._keys[entry]
            if not keys:
                del self._waiting[former.flow]
        if key is not None and key.flow:
            self._keys[entry] = key
            insort(self._waiting.setdefault(key.flow, []), key, key=_number)

    def is_in_order(self, key: QueueKey) -> bool:
        """Return whether the Run with this key is in a flow, and no earlier Run of that flow waits."""
        return bool(key.flow) and not self._count_earlier(key)

    def overtaken_by(self, key: QueueKey) -> list[QueueKey]:
        """Return the first keys of the waiting Runs that the placed Run with this key has overtaken."""
        return self._waiting.get(key.flow, [])[: min(self._count_earlier(key), MOST_OVERTAKEN)]

    def _count_earlier(self, key: QueueKey) -> int:
        """Return how many waiting Runs of a key's flow got their keys before it."""
        return bisect_left(self._waiting.get(key.flow, ()), key.number, key=_number)


def _number(key: QueueKey) -> int:
    return key.number
