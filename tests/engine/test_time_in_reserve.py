"""`reserve` gets the time, and its `retry_at` can end the backoff that follows a rejection."""

from datetime import datetime, timedelta

import pytest

from kruntimes_core import Reject, RuntimePod
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.reserving_plugin import scheduler_of


@pytest.mark.parametrize(
    ("delays", "expected"),
    [
        ({"py-0": 0.7, "py-1": 0.4}, 0.4),
        ({"py-0": None, "py-1": 0.4}, 0.4),
        ({"py-0": 0.001}, 0.1),
        ({"py-0": 0}, 1),
        ({"py-0": 3600}, 1),
    ],
    ids=["the earliest", "only one has a time", "too soon", "not in the future", "after the backoff"],
)
def test_the_earliest_future_retry_at_from_reserve_shortens_the_backoff(
    delays: dict[str, float | None], expected: float
) -> None:
    times = []

    def reserve(pod: RuntimePod, now: datetime) -> Reject:
        times.append(now)
        delay = delays[pod.name]
        return Reject("Resting", retry_at=None if delay is None else now + timedelta(seconds=delay))

    scheduler = scheduler_of(fake_plugin(reserve=reserve, reasons=["Resting"]))
    for name in delays:
        scheduler.pod(name)
    scheduler.run("r")
    began = scheduler.now.wall
    scheduler.advance(1)
    assert sorted(set(times))[:2] == [began, began + timedelta(seconds=expected)]
