"""Limits the guard's requests in each namespace, so that those which hang in one leave connections free."""

from __future__ import annotations

import asyncio
from weakref import WeakValueDictionary

TURNS = 8


class NamespaceTurns:
    """Lets up to `TURNS` tasks work in each namespace at a time. Nothing is kept of an idle namespace."""

    def __init__(self) -> None:
        self._turns: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    def of(self, namespace: str) -> asyncio.Semaphore:
        """Return the semaphore of a namespace. Use it in `async with` to take a turn."""
        return self._turns.setdefault(namespace, asyncio.Semaphore(TURNS))
