"""The expected start of a waiting Run, estimated from the recent pace of its queue.

For example, the last 32 Runs of a class were placed within 20 seconds, and 79 Runs of the class are ahead.
The Run then needs 80 placements, which take 50 seconds. The rule needs no model of the plugins, because their
effect is already in the pace. The exception is a plugin that keeps putting later Runs first: the pace is then
that of those Runs, so there is no estimate.
`tests/explanation/test_expected_start_accuracy.py` measures how accurate the rule is.
"""

from collections.abc import Iterable

from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.pending_runs import QueuePosition

FEWEST_PLACEMENTS = 5


def expected_start(position: QueuePosition | None) -> float | None:
    """Return in how many seconds a Run will probably start, or None if too little is known."""
    # In a plan no time passes, so its placements say nothing about a pace.
    if position is None or position.passed or position.placements < FEWEST_PLACEMENTS or not position.ticks:
        return None
    return round((position.ahead + 1) * position.ticks / position.placements / SECOND, 1)


def latest(starts: Iterable[float | None]) -> float | None:
    """Return the latest of some expected starts, or None if one is unknown or there are none."""
    given = list(starts)
    known = [start for start in given if start is not None]
    return None if None in given else max(known, default=None)
