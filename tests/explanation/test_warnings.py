"""`why` warns of long waits, and not of short ones."""

import pytest

from competition.forecasts import figures, forecasts
from kruntimes_core.explanation.obstacle_words import LONG_WAIT
from tests.explanation.test_obstacles import create, said, with_plugins

FLOOR = 0.6
"""Just below the lower figure in docs/performance.md, so that the test notices if `why` gets worse."""


@pytest.mark.parametrize(("cpu", "warned"), [(8, True), (1, False)])
def test_the_scarcest_resource_decides_how_long_a_queue_takes(cpu, warned):
    """The Pod has nine slots. Runs of 8 cpu start one by one, and Runs of 1 cpu eight at a time."""
    scheduler = with_plugins()
    for number in range(8 // cpu):
        create(scheduler, f"running-{number}", cpu)
    scheduler.advance(100)
    for name in [*(f"ahead-{number}" for number in range(7)), "r"]:
        create(scheduler, name, cpu)
    assert (LONG_WAIT in said(scheduler)) is warned


@pytest.mark.slow
def test_most_long_waits_get_a_warning_and_most_warnings_are_right():
    found = [one for seed in range(1000, 1016) for one in forecasts(seed)]
    assert figures(found).reach(FLOOR), figures(found)
    # The workloads have enough waits of both kinds that it does not pay to warn always or never.
    for warning in ("always", None):
        assert not figures([one._replace(warning=warning) for one in found]).reach(FLOOR)
