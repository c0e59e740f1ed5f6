"""Splits long computations into short steps, so that the scheduler can place Runs in between."""

from collections.abc import Generator

type Steps[T] = Generator[None, None, T]
"""Computes a value, and yields wherever its driver may interrupt it."""


def finished[T](steps: Steps[T]) -> T:
    """Run all steps at once, and return their result."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        value: T = end.value
        return value
