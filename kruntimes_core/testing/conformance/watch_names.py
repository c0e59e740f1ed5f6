"""Finds `watched.get(KEY)` and `KEY in watched`, which lack the name of a watch and so find nothing."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

UnknownWatches = dict[tuple[str, int], object]
"""The first key that each file and line looked up in `watched` although no watch has that name."""


class NotingWatched(dict[str, Any]):
    """The argument `watched`, which also records each lookup of a watch that does not exist."""

    def __init__(self, watched: Mapping[str, Any], unknown: UnknownWatches) -> None:
        super().__init__(watched)
        self._watched = watched
        self._unknown = unknown

    def __missing__(self, name: str) -> Any:
        return self._watched[name]  # raises the error that the scheduler raises

    def __contains__(self, name: object) -> bool:
        return self._has(name)

    def get(self, name: str, default: Any = None) -> Any:
        """Return the values of a watch. If there is no such watch, record that and return `default`."""
        return self._watched[name] if self._has(name) else default

    def _has(self, name: object) -> bool:
        """Return whether the watch exists. If it does not, record the hook's line that asked for it."""
        if name not in self._watched:
            caller = sys._getframe(2)
            self._unknown.setdefault((caller.f_code.co_filename, caller.f_lineno), name)
        return name in self._watched
