"""A Run that waits or is in work, and what a user sees of it."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness import SteppedScheduler

BASE_MESSAGE = 'waiting for available runtime pods for runtime "py"'
"""Of a Run that waits for capacity on any Pod."""
NO_PODS_MESSAGE = f"{BASE_MESSAGE}: there are none"
NOT_READY_MESSAGE = f"{BASE_MESSAGE}: none is ready"
TOO_LARGE_MESSAGE = f"{BASE_MESSAGE}: larger than any of them"
STALE_MESSAGE = f"{BASE_MESSAGE}: no fresh heartbeat"


def condition(scheduler: SteppedScheduler, kind: str, name: str = "r") -> dict[str, Any]:
    """The condition of this type."""
    (found,) = [one for one in scheduler.status(name)["conditions"] if one["type"] == kind]
    return dict(found)


def full(scheduler: SteppedScheduler, name: str = "py-0") -> None:
    """A Pod without capacity, and a Run `r` that waits for it."""
    scheduler.pod(name, runs=1)
    scheduler.run("x", pod=name)
    scheduler.run("r")
    scheduler.settle()
    scheduler.engine.counters.wakeups.clear()
    assert scheduler.pod_of("r") is None


@contextmanager
def in_work(scheduler: SteppedScheduler) -> Iterator[None]:
    """Work was taken before what happens inside, and is finished once that was observed."""
    scheduler.observe()
    work = scheduler.take()
    yield
    scheduler.observe()
    scheduler.finish(work)
