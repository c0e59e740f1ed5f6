"""A hold: room on one Pod that is kept for one waiting Run, and who may use that Pod meanwhile."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.times import END_OF_TIME
from kruntimes_core.model.usage import added


@dataclass(frozen=True, slots=True, kw_only=True)
class Hold:
    """Room on `pod` that is kept, or could be kept, for the waiting `run`."""

    run: Run
    pod: RuntimePod
    since: datetime
    """When the hold was made on this Pod."""
    moves: int = 0
    """How often it has moved from one Pod to another."""
    start: datetime | None = field(init=False)
    """When the Run fits at the latest, by the timeouts of the Pod's Runs; None if they give no such time."""
    _usage: Mapping[str, int] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        start, usage = forecast(self.pod, self.run.request)
        object.__setattr__(self, "start", start)
        object.__setattr__(self, "_usage", added(usage, self.run.request))

    def allows(self, run: Run, now: datetime) -> bool:
        """Whether another Run cannot delay the holder: it ends by the start, or fits beside the holder."""
        stay = run.longest_stay
        if stay is not None and self.start is not None and stay <= self.start - now:
            return True
        return _fits(self.pod, self._usage, run.request)


def forecast(pod: RuntimePod, request: Request) -> tuple[datetime | None, Mapping[str, int]]:
    """When a request fits at the latest, and the Pod's usage then. Without such a time: its usage now."""
    if not pod.latest_ends or _fits(pod, pod.usage, request):
        return None, pod.usage
    start, usage = None, dict(pod.usage.items())
    for end, freed in pod.latest_ends:
        if end == END_OF_TIME or (start is not None and end > start):
            break
        usage = added(usage, freed, -1)
        if start is None and _fits(pod, usage, request):
            start = end
    return (start, usage) if start is not None else (None, pod.usage)


def _fits(pod: RuntimePod, usage: Mapping[str, int], request: Request) -> bool:
    for resource, amount in request.items():
        if usage.get(resource, 0) + amount > pod.capacity.get(resource, 0):
            return False
    return True
