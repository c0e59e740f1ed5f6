"""Limits the guard's requests in each namespace, so that those which hang in one leave connections free."""

import asyncio
from weakref import WeakValueDictionary

PERMITS = 8


class NamespacePermits:
    """Lets up to `PERMITS` tasks work in each namespace at a time. Nothing is kept of an idle namespace."""

    def __init__(self) -> None:
        self._permits: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    def of(self, namespace: str) -> asyncio.Semaphore:
        """Return the semaphore of a namespace. Use it in `async with` to take a permit."""
        return self._permits.setdefault(namespace, asyncio.Semaphore(PERMITS))
