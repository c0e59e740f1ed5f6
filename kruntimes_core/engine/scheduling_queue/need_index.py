"""An ordered collection that finds the first item that fits some capacity without visiting each item.

The items are kept in blocks, and each block knows the least that any of its items needs. A search skips a
block if even that does not fit. So among 2,000 items, a search looks at some 50 blocks and 50 items.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Generic, NamedTuple, TypeVar

from kruntimes_core.model.run import Run

T = TypeVar("T", bound=Hashable)

_LARGEST_BLOCK = 64


class Need(NamedTuple):
    """What a waiting Run needs of a Pod, or the least that any of several Runs needs."""

    request: Mapping[str, int]
    longest_stay: timedelta = timedelta.max
    open_ended: bool = False
    """Whether it is a task without a timeout, for which a hold may have an expected duration."""

    def of(self, run: Run) -> Need:
        """The need of a Run with the same request."""
        stay = run.longest_stay
        return Need(self.request, stay or timedelta.max, stay is None and not run.function)


NOTHING = Need({})
Wanted = Callable[[Need], bool]
"""A condition of a search. If it is true for a need, it must be true for every smaller one."""


def least(needs: Sequence[Need]) -> Need:
    """A need that is no larger than any of these."""
    if len(needs) == 1:
        return needs[0]
    requests, stays, open_ended = zip(*needs, strict=True)
    if all([request is requests[0] for request in requests]):  # noqa: C419 - faster
        return Need(requests[0], min(stays), any(open_ended))
    amounts = {name: min([request.get(name, 0) for request in requests]) for name in requests[0]}
    return Need(amounts, min(stays), any(open_ended))


@dataclass(slots=True, eq=False)
class _Block(Generic[T]):
    keys: list[Any]
    items: list[T]
    needs: list[Need]
    known_least: Need | None = None

    @property
    def least(self) -> Need:
        if self.known_least is None:
            self.known_least = least(self.needs)
        return self.known_least


class NeedIndex(Generic[T]):
    """Items in the order of their keys, each with a need. A search must not go on after a change."""

    __slots__ = ("_block_of", "_blocks")

    def __init__(self) -> None:
        self._blocks: list[_Block[T]] = []
        self._block_of: dict[T, _Block[T]] = {}

    def __len__(self) -> int:
        return len(self._block_of)

    @property
    def least(self) -> Need:
        """The least that any item needs. There must be an item."""
        return least([block.least for block in self._blocks])

    def put(self, item: T, key: Any, need: Need) -> None:
        """Add an item, or give it another key and need."""
        self.discard(item)
        if not self._blocks:
            self._blocks.append(_Block([], [], []))
        number = bisect_right(self._blocks, key, lo=1, key=lambda block: block.keys[0]) - 1
        block = self._block_of[item] = self._blocks[number]
        place = bisect_right(block.keys, key)
        block.keys.insert(place, key)
        block.items.insert(place, item)
        block.needs.insert(place, need)
        block.known_least = None
        if len(block.items) > _LARGEST_BLOCK:
            self._split(number)

    def discard(self, item: T) -> None:
        """Take an item out, if it is there."""
        block = self._block_of.pop(item, None)
        if block is None:
            return
        # By identity and not by key, because a plugin's keys may compare inconsistently.
        place = block.items.index(item)
        del block.keys[place], block.items[place], block.needs[place]
        block.known_least = None
        if not block.items:
            self._blocks.remove(block)

    def matching(self, wanted: Wanted | None = None) -> Iterator[T]:
        """The items whose need is wanted, in order; without a condition, all items."""
        for block in self._blocks:
            if wanted is None:
                yield from block.items
            # The first item is often the one, and its block has often just changed.
            elif wanted(block.needs[0]) or wanted(block.least):
                yield from (item for item, need in zip(block.items, block.needs, strict=True) if wanted(need))

    def _split(self, number: int) -> None:
        block, half = self._blocks[number], _LARGEST_BLOCK // 2
        later = _Block(block.keys[half:], block.items[half:], block.needs[half:])
        del block.keys[half:], block.items[half:], block.needs[half:]
        self._blocks.insert(number + 1, later)
        self._block_of.update(dict.fromkeys(later.items, later))
