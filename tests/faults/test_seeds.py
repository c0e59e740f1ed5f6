"""A fixed set of seeds. `python -m tests.faults` tries new ones."""

from __future__ import annotations

import pytest

from tests.faults.simulation import report, run


@pytest.mark.parametrize("seed", range(20))
def test_no_rule_is_broken(seed: int) -> None:
    result = run(seed)
    assert not result.violations, report(result)
