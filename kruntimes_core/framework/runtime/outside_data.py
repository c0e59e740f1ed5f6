"""The warning that a plugin reads outside data, which a plan or the recheck may notice."""

from __future__ import annotations

import logging

_WARNING = (
    "it now gives another result for the same arguments, and the scheduler may notice that only after five"
    " minutes or more: read outside data through a watch, or declare the plugin `stateful`"
)


class OutsideDataLog:
    """Warns once about each plugin. The engine has one, which outlasts reloads and replaced workers."""

    def __init__(self) -> None:
        self._reported: set[str] = set()

    def warn(self, plugin: str) -> None:
        """Log that the plugin with this name reads outside data, unless that has been logged before."""
        if plugin not in self._reported:
            self._reported.add(plugin)
            logging.getLogger(plugin).warning(_WARNING)
