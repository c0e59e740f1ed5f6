"""A fixed set of seeds, and each seed that has ever failed. `python -m tests.faults` tries new ones."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.faults.scenario import FAMILIES
from tests.faults.simulation import report, run

FIXED = range(150)
FAILED_ONCE = {
    70: "a change during the sweep's plan counted as a rescue",
    576662696: "an applied bind was repeated once more, and the 409 freed its capacity",
}
"""A change to what is drawn gives a seed another history, so each also has a scripted test."""
COINCIDENCES = (
    "unknown outcome across a change of leader",
    "reload during a batch",
    "reload during a reserve",
    "take-back",
)


def test_the_fixed_seeds_break_no_rule_and_reach_every_fault_and_coincidence() -> None:
    reached: Counter[str] = Counter()
    for seed in FIXED:
        result = run(seed)
        assert not result.violations, report(result)
        reached += result.counters
    kinds = [kind for family in FAMILIES.values() for kind in family]
    assert [what for what in (*kinds, *COINCIDENCES) if not reached[what]] == []


@pytest.mark.parametrize("seed", FAILED_ONCE)
def test_a_seed_that_failed_once_passes(seed: int) -> None:
    result = run(seed)
    assert not result.violations, report(result)


def test_a_seed_has_the_same_history_in_another_process() -> None:
    seed = 5  # three replicas, and faults of most families
    replayed = subprocess.run(
        [sys.executable, "-m", "tests.faults", "--replay", str(seed)],
        cwd=Path(__file__).parents[2],
        env=os.environ | {"PYTHONHASHSEED": "1", "PYTHONSAFEPATH": ""},
        capture_output=True,
        text=True,
        check=True,
    )
    assert replayed.stdout.splitlines()[1:] == run(seed).history
