"""An ordered collection that finds the first item that fits some capacity without visiting each item.

Each item has a *need*, which says what it requires of a Pod. The items are kept in blocks, and each block
knows the least that any of its items needs. A search skips a block if even that does not fit. So among 2,000
items, a search looks at about 50 blocks and 50 items.

Tests: `tests/engine/scheduling_queue/test_need_index.py`.
"""

from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from kruntimes_core.model.need import Need

_LARGEST_BLOCK = 64

NOTHING = Need({})
NeedPredicate = Callable[[Need], bool]
"""The condition of a search. If it is true for a need, it must be true for every smaller need."""


def least(needs: Sequence[Need]) -> Need:
    """Return a need that is no larger than any of these: the minimum of each amount and of the stay.

    It is open-ended, or may be tied, if any of them is. `needs` must not be empty.
    """
    if len(needs) == 1:
        return needs[0]
    requests, stays, open_ended, may_be_tied = zip(*needs, strict=True)
    if all([request is requests[0] for request in requests]):  # noqa: C419 - faster
        return Need(requests[0], min(stays), any(open_ended), any(may_be_tied))
    amounts = {name: min([request.get(name, 0) for request in requests]) for name in requests[0]}
    return Need(amounts, min(stays), any(open_ended), any(may_be_tied))


@dataclass(slots=True, eq=False)
class _Block[T: Hashable]:
    keys: list[Any]
    items: list[T]
    needs: list[Need]
    known_least: Need | None = None

    @property
    def least(self) -> Need:
        if self.known_least is None:
            self.known_least = least(self.needs)
        return self.known_least


class NeedIndex[T: Hashable]:
    """Items in the order of their keys, each with a need. Do not change the index during a search."""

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
        """Add an item, or replace its key and need if it is already there."""
        self.discard(item)
        if not self._blocks:
            self._blocks.append(_Block([], [], []))
        number = bisect_right(self._blocks, key, lo=1, key=lambda block: block.keys[0]) - 1
        block = self._blocks[number]
        self._block_of[item] = block
        index = bisect_right(block.keys, key)
        block.keys.insert(index, key)
        block.items.insert(index, item)
        block.needs.insert(index, need)
        block.known_least = None
        if len(block.items) > _LARGEST_BLOCK:
            self._split(number)

    def discard(self, item: T) -> None:
        """Remove an item if it is present."""
        block = self._block_of.pop(item, None)
        if block is None:
            return
        # Search for the item and not for its key, because a plugin's keys may compare inconsistently.
        index = block.items.index(item)
        del block.keys[index], block.items[index], block.needs[index]
        block.known_least = None
        if not block.items:
            self._blocks.remove(block)

    def matching(self, accepts: NeedPredicate | None = None) -> Iterator[T]:
        """Yield the items whose need passes `accepts`, in key order. Without `accepts`, yield all items."""
        for block in self._blocks:
            if accepts is None:
                yield from block.items
            # Test the first item first: it often matches, and `least` is costly after the block has changed.
            elif accepts(block.needs[0]) or accepts(block.least):
                yield from (
                    item for item, need in zip(block.items, block.needs, strict=True) if accepts(need)
                )

    def _split(self, number: int) -> None:
        """Move the second half of the block with this number into a new block after it."""
        block = self._blocks[number]
        half = _LARGEST_BLOCK // 2
        later = _Block(block.keys[half:], block.items[half:], block.needs[half:])
        del block.keys[half:], block.items[half:], block.needs[half:]
        self._blocks.insert(number + 1, later)
        self._block_of.update(dict.fromkeys(later.items, later))
