"""Heartbeats: how long a Runtime Pod is trusted after its last probe (docs/concepts.md)."""

from collections import OrderedDict
from dataclasses import dataclass
from datetime import datetime

from kruntimes_core.engine.clock import Now, ticks


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """One probe time of one Pod, and the last moment at which it counts as fresh."""

    probed_at: datetime | None
    fresh_until: int
    """The last moment at which it is fresh, in ticks. A heartbeat whose age equals the limit is fresh."""

    def stale(self, now: Now) -> bool:
        """Return whether the heartbeat is too old at `now`."""
        return now.ticks > self.fresh_until


def next_heartbeat(before: Heartbeat | None, probed_at: datetime | None, now: Now, limit: int) -> Heartbeat:
    """Return the heartbeat for a Pod's observed probe time. If that time is unchanged, return `before`.

    The age of a probe time is measured with the wall clock only once, when it is first seen for a Pod UID.
    From then on, it ages by the monotonic clock. If each relist or edit measured it again, a dead Pod with a
    fast clock would look fresh every time (docs/operate/replace-the-go-scheduler.md).

    limit: the age in ticks up to which a heartbeat is fresh.
    """
    if before is not None and before.probed_at == probed_at:
        return before
    if probed_at is None:
        # The deadline does not matter: a Pod without a probe time is already unavailable.
        return Heartbeat(None, now.ticks + limit)
    age = max(0.0, (now.wall - probed_at).total_seconds())
    return Heartbeat(probed_at, now.ticks + limit - ticks(age))


class LastHeartbeats:
    """The last heartbeats of Pods that have left the cache, by (namespace, Pod UID).

    A Pod that only lost its label for a while, or changed its Runtime, is the same Pod when it comes back,
    and its old probe time must not count as fresh again. Deleted Pods never come back, so only the most
    recent entries are kept.
    """

    def __init__(self, kept: int = 1024) -> None:
        self._kept = kept
        self._heartbeats: OrderedDict[tuple[str, str], Heartbeat] = OrderedDict()

    def keep(self, pod: tuple[str, str], heartbeat: Heartbeat) -> None:
        """Remember the heartbeat of a Pod that leaves the cache. If full, drop the oldest entry."""
        self._heartbeats[pod] = heartbeat
        if len(self._heartbeats) > self._kept:
            self._heartbeats.popitem(last=False)

    def take(self, pod: tuple[str, str]) -> Heartbeat | None:
        """Remove and return the remembered heartbeat of a Pod, or return None if there is none."""
        return self._heartbeats.pop(pod, None)
