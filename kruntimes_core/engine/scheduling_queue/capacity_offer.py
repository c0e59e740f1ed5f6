"""The offer of capacity: after a Pod changed, only the first Runs that could use it are tried.

A class whose Runs lack capacity sleeps until a Pod that has changed has enough for them. So when a slot
becomes free, the first class that fits there is woken. If its Run takes the slot, the offer ends, and no
other class is looked at. If the Run does not take it, the next two classes are woken, then the next four, and
so on.

On a held Pod, the timeout of a Run matters too. If the hold keeps the first Run of a class off the Pod and
allows a later one, that Run is tried by itself, at its own place in the queue.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from itertools import islice

from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.need_index import Need, Wanted
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.engine.scheduling_queue.waiting_classes import WaitingClasses
from kruntimes_core.framework.runtime import Held
from kruntimes_core.model.hold import Hold, cannot_delay
from kruntimes_core.model.pod import RuntimePod, fits
from kruntimes_core.model.snapshot import Pods

Candidate = EquivalenceClass | RunEntry
"""A class whose first Run is to be tried, or a later Run of a class."""

_MOST_PODS = 16
"""With more Pods than this on offer, it is cheaper to try every class than to compare it with each Pod."""


class CapacityOffer:
    """The Pods of one Runtime that have changed and may have capacity for a sleeping class."""

    def __init__(self, classes: WaitingClasses) -> None:
        self._classes = classes
        self.cause = WakeupSource.CAPACITY_RELEASED
        """What began the offer."""
        self._pods: dict[str, None] = {}
        self._barred: set[RunEntry] = set()
        """The Runs that were planned since the last change, and that a hold kept waiting."""
        self._last: list[Candidate] = []
        """The offer goes on when one of these has been tried."""
        self._step = 1
        """How many candidates are woken next."""
        self._order_version = 0

    def __bool__(self) -> bool:
        return bool(self._pods)

    def add(self, pods: Iterable[str], cause: WakeupSource) -> None:
        """Offer Pods, beginning again with the first class."""
        if not self._pods:
            self.cause = cause
        self._pods.update(dict.fromkeys(pods))
        self._last, self._step = [], 1

    def changed(self, pod: str, cause: WakeupSource) -> None:
        """Offer a Pod that has changed, also to the Runs that were tried before."""
        self._barred.clear()
        self.add([pod], cause)

    def barred(self, entry: RunEntry) -> None:
        """Note that a hold keeps a Run waiting. That says nothing about the other Runs of its class."""
        if self._pods:
            self._barred.add(entry)

    def goes_on_behind(self, waiting: EquivalenceClass) -> bool:
        """Whether sleeping classes may come next if this one does not take the capacity."""
        return waiting in self._last

    @property
    def awaits_a_run(self) -> bool:
        """Whether it waits for a Run that is tried by itself. No class reports when that Run is gone."""
        return any(isinstance(candidate, RunEntry) for candidate in self._last)

    def next_candidates(
        self, pods: Pods, holds: Mapping[str, Held], groups: Mapping[str, Group], changes: int, now: datetime
    ) -> list[Candidate]:
        """What is to be woken now. changes: see `EquivalenceClass.tried_at`."""
        offered = [pod for name in self._pods if (pod := pods.get(name)) and pod.free("runs") >= 1]
        if not offered:
            return self._end()
        self._classes.refresh()
        if self._order_version != self._classes.version:
            self._order_version, self._last, self._step = self._classes.version, [], 1
        if self._last and all(map(_is_pending, self._last)):
            return []
        self._pods = {pod.name: None for pod in offered}
        if sum([pod.name not in holds for pod in offered]) > _MOST_PODS:
            self._pods = {pod.name: None for pod in offered if pod.name in holds}
            return [one for one in self._classes.matching(lambda need: True) if one.is_untried(changes)]
        searches = [self._classes.candidates(_may_use_any(offered, holds, now), changes, self._barred)]
        for pod in offered:
            if (held := holds.get(pod.name)) is not None:
                # A hold does not bind the Runs that are before the holder in its own group.
                group = groups.get(held.group) if held.group is not None else None
                unbound = self._classes.before(group, held.order, _may_use(pod, None, now))
                searches.append(
                    one for one in unbound if one.is_untried(changes) and one.first() not in self._barred
                )
        found = [list(islice(search, self._step)) for search in searches]
        self._last, self._step = [each[-1] for each in found if each], 2 * self._step
        return [candidate for each in found for candidate in each] or self._end()

    def _end(self) -> list[Candidate]:
        self._pods, self._last = {}, []
        self._barred.clear()
        return []


def _is_pending(candidate: Candidate) -> bool:
    """Whether a candidate that was woken has yet to be tried."""
    if isinstance(candidate, RunEntry):
        return candidate.stage in (Stage.QUEUED, Stage.SCHEDULING)
    return candidate.in_cycle or (candidate.awake and candidate.size > 0)


def _may_use_any(pods: list[RuntimePod], holds: Mapping[str, Held], now: datetime) -> Wanted:
    each = [_may_use(pod, holds[pod.name].hold if pod.name in holds else None, now) for pod in pods]
    return each[0] if len(each) == 1 else lambda need: any(may_use(need) for may_use in each)


def _may_use(pod: RuntimePod, hold: Hold | None, now: datetime) -> Wanted:
    """Whether a Run fits on a Pod, and cannot delay this hold on it. The plugins are not asked."""
    capacity, usage = dict(pod.capacity.items()), dict(pod.usage.items())
    if hold is None:
        return lambda need: fits(capacity, usage, need.request)

    def beside_hold(need: Need) -> bool:
        lasts = min(need.longest_stay, (need.open_ended and hold.expected_duration) or timedelta.max)
        return fits(capacity, usage, need.request) and cannot_delay(hold, need.request, lasts, now)

    return beside_hold
