"""What the plugin worker needs of the scheduler's log."""

from __future__ import annotations

from typing import Protocol


class WorkerLog(Protocol):
    """Takes a message with its fields."""

    def warning(self, message: str, **fields: object) -> None:
        """Something does not work as it should."""

    def info(self, message: str, **fields: object) -> None:
        """Something that an operator wants to know."""
