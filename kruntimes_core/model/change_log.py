"""Logs the keys that change between the versions of an immutable mapping, so that nobody compares them all.

The versions share one list, to which each change appends its key. Each version has a mark, which says how
long the list was when that version was made. The keys between two marks are those that changed.
"""

from typing import NamedTuple


class ChangeMark(NamedTuple):
    """The position of one version in the log."""

    log: list[str]
    length: int

    def after(self, key: str, size: int) -> ChangeMark:
        """Log a change of `key` in a mapping of `size` keys, and return the position of the new version."""
        log, length = self
        if length != len(log) or length > 4 * size + 64:
            # The log has changes of another copy, or has grown too long, so a new one begins.
            log = []
            length = 0
        log.append(key)
        return ChangeMark(log, length + 1)

    def since(self, former: ChangeMark) -> list[str] | None:
        """Return the keys that changed after `former`, or None if the log does not go back to it."""
        if former.log is not self.log or former.length > self.length:
            return None
        return self.log[former.length : self.length]
