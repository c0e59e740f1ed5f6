"""What the plugin worker needs of the scheduler's log."""

from typing import Protocol


class WorkerLog(Protocol):
    """A log whose entries have a message and fields."""

    def warning(self, message: str, **fields: object) -> None:
        """Log that something does not work as it should."""

    def info(self, message: str, **fields: object) -> None:
        """Log something that an operator wants to know."""
