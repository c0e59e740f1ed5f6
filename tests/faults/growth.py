"""Checks that a disturbance during a long queue makes nothing grow faster than the cluster, or each time."""

from itertools import pairwise, product

from tests.faults import disturbances
from tests.faults.long_queue import WORKLOADS, Disturbance, measure

WAITING, FACTOR = 120, 3
_SPARE = 1.5
"""With it, the limit lies between a sum, which grows by `FACTOR`, and a product, by its square."""
_SHORT_STEP_LINES = 15_000
"""A few time slices. Which of them share a turn of the loop depends on the order of events."""
_BOUNDED = "Journal."
"""These tables keep the decisions about deleted Runs too, up to a fixed number."""
_CLEANED_LATER = ("CallLine._calls", "EquivalenceClass._members")
"""These keep a stale entry or two for each Run that is placed, until they have a thousand."""

Scene = tuple[Disturbance, str]
SCENES: list[Scene] = [
    *product(disturbances.ALL, ["a selector for each job", "all rules"]),
    *product(
        [disturbances.runs_end_unseen, disturbances.lease_lost],
        [name for name in WORKLOADS if name not in ("a selector for each job", "all rules")],
    ),
]


def problems_of(scene: Scene) -> list[str]:
    """Play a scene three times, and once in a larger cluster. Return what grew too much."""
    costs = measure(*scene, WAITING, times=3)
    first, third, (larger,) = costs[0], costs[-1], measure(*scene, FACTOR * WAITING, times=1)
    found = []
    for table in third.tables:
        sizes = [cost.tables[table] for cost in costs]
        most = WAITING / 4 if table in _CLEANED_LATER else WAITING / 10
        if not table.startswith(_BOUNDED) and all(b - a > most for a, b in pairwise(sizes)):
            found.append(f"the table {table} grows with each repetition: {sizes}")
    if third.lines > _SPARE * first.lines:
        found.append(f"the third time takes {third.lines} lines, and the first {first.lines}")
    if larger.longest_step > max(FACTOR * _SPARE * first.longest_step, _SHORT_STEP_LINES):
        found.append(f"the longest step grows from {first.longest_step} to {larger.longest_step} lines")
    if larger.lines > FACTOR * _SPARE * first.lines:
        found.append(f"the whole work grows from {first.lines} to {larger.lines} lines")
    return [f"{scene[0].__name__} with {scene[1]}: {problem}" for problem in found]
