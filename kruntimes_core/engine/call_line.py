"""A line of API calls in which the namespaces alternate, so that none waits for the backlog of another."""

from collections import OrderedDict, deque
from collections.abc import Callable


class CallLine[Call]:
    """A queue of calls for each namespace. A namespace is forgotten when its queue is empty."""

    def __init__(self) -> None:
        self.size = 0
        """The number of calls."""
        self._calls: OrderedDict[str, deque[Call]] = OrderedDict()
        """The calls of each namespace, with the namespace that is next at the front."""
        self._skipped: set[str] = set()

    @property
    def all_skipped(self) -> bool:
        """Whether each namespace in the line has been skipped since it joined."""
        return len(self._skipped) == len(self._calls)

    def append(self, namespace: str, call: Call) -> None:
        """Add a call behind the others of its namespace."""
        self._calls.setdefault(namespace, deque()).append(call)
        self.size += 1

    def drop(self, namespace: str) -> None:
        """Remove all calls of a namespace."""
        self.size -= len(self._calls.pop(namespace, ()))
        self._skipped.discard(namespace)

    def keep(self, wanted: Callable[[Call], bool]) -> None:
        """Remove the calls for which `wanted` returns False."""
        kept = ((namespace, deque(filter(wanted, calls))) for namespace, calls in self._calls.items())
        self._calls = OrderedDict((namespace, calls) for namespace, calls in kept if calls)
        self._skipped &= self._calls.keys()
        self.size = sum(map(len, self._calls.values()))

    def take(self, skip: frozenset[str]) -> Call | None:
        """Remove and return the first call of the next namespace that is not in `skip`, or return None."""
        for namespace, calls in self._calls.items():
            if namespace in skip:
                self._skipped.add(namespace)
                continue
            if len(calls) > 1:
                self._calls.move_to_end(namespace)
            else:
                del self._calls[namespace]
                self._skipped.discard(namespace)
            self.size -= 1
            return calls.popleft()
        return None
