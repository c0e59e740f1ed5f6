"""The moment at which a dump was taken, inferred from its objects, and the states of its Runtime Pods then.

No object says when `kubectl get` ran. The newest heartbeat comes close, as long as any Runtime Pod still
sends them. If all heartbeats have stopped, another object is newer.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from kruntimes_core.engine.cache.heartbeats import next_heartbeat
from kruntimes_core.engine.clock import SECOND, Now, ticks
from kruntimes_core.model.fields import members
from kruntimes_core.model.pod import PodObservation, Unavailability
from kruntimes_core.model.times import parse_time


@dataclass(frozen=True, slots=True)
class NewestObject:
    """The object that was created, or that changed a condition, last."""

    title: str
    """Kind, namespace and name."""
    at: datetime


class ObjectTimes:
    """Collects the times in objects: creationTimestamp, and lastTransitionTime of conditions."""

    def __init__(self) -> None:
        # Keyed by the unparsed time: many objects share one, and parsing costs more than a lookup.
        self._titles: dict[str, str] = {}

    def note(self, content: Mapping[str, object]) -> None:
        """Note the times of one object, of whatever kind. Values that are not strings are left out."""
        for text in _times(content):
            if text not in self._titles:
                self._titles[text] = _title(content)

    @property
    def newest(self) -> NewestObject | None:
        """The object with the latest time that can be read; None if no object has one."""
        dated = ((parse_time(text), title) for text, title in self._titles.items())
        found = [NewestObject(title, at) for at, title in dated if at is not None]
        return max(found, key=lambda newest: newest.at, default=None)


def _times(content: Mapping[str, object]) -> Iterable[str]:
    conditions = members(content.get("status")).get("conditions")
    found = [members(content.get("metadata")).get("creationTimestamp")]
    if isinstance(conditions, list):
        found += [members(entry).get("lastTransitionTime") for entry in conditions]
    return [value for value in found if isinstance(value, str)]


def _title(content: Mapping[str, object]) -> str:
    metadata = members(content.get("metadata"))
    name = "/".join(str(metadata[key]) for key in ("namespace", "name") if metadata.get(key))
    return f"{content.get('kind')} {name}"


@dataclass(frozen=True, slots=True)
class DumpTime:
    """What the objects of a dump tell about the moment at which it was taken."""

    heartbeat: datetime | None = None
    """The newest lastProbeTime of a Runtime Pod."""
    newest: NewestObject | None = None
    taken: datetime | None = None
    """The moment itself, where it is known."""

    def outlived_by(self, limit: int) -> NewestObject | None:
        """Return the newest object if all heartbeats were more than `limit` ticks old by its time.

        Return None otherwise, and also if the time of the dump is known.
        """
        newest = self.newest
        heartbeat = self.heartbeat
        if newest is None or heartbeat is None or self.taken is not None:
            return None
        return newest if ticks((newest.at - heartbeat).total_seconds()) > limit else None

    def at(self, limit: int) -> datetime | None:
        """Return the time at which to judge heartbeats and delays, or None if the input has no time.

        limit: the age at which a heartbeat becomes stale, in ticks.
        """
        if self.taken is not None:
            return self.taken
        if self.heartbeat is not None and self.outlived_by(limit) is None:
            return self.heartbeat
        return self.newest.at if self.newest is not None else None


@dataclass(frozen=True, slots=True, kw_only=True)
class PodStates:
    """The Runtime Pods of a plan, counted by why they are unavailable; None stands for available."""

    counts: Counter[Unavailability | None]
    drained: int
    """How many Pods are drained, whether or not they are available."""
    drained_and_unavailable: int
    ended: frozenset[tuple[str, str]]
    """The Runtimes of which all Pods have Failed or Succeeded, by namespace and name."""
    at: datetime
    limit_seconds: float
    """The age up to which a heartbeat is fresh."""

    @property
    def stale(self) -> int:
        """How many Pods only lack a fresh heartbeat."""
        return self.counts[Unavailability.HEARTBEAT_STALE]

    @property
    def ready(self) -> int:
        """How many are ready by what their objects say, the stale ones included."""
        return self.counts[None] + self.stale

    @property
    def outage(self) -> bool:
        """Whether Pods are ready, and none of them has a fresh heartbeat."""
        return self.stale > 0 and self.stale == self.ready


def pod_states(pods: Sequence[PodObservation], now: Now, limit: int) -> PodStates:
    """Count the Pods by state, judged as in the engine. A heartbeat is fresh for `limit` ticks."""
    states = [(_state(observation, now, limit), observation.pod.drained) for observation in pods]
    counts = Counter(state for state, _ in states)
    drained = sum(observation.pod.drained for observation in pods)
    runtimes = {
        ((observation.pod.namespace, observation.pod.runtime), observation.ended) for observation in pods
    }
    ended = frozenset(runtime for runtime, _ in runtimes if (runtime, False) not in runtimes)
    return PodStates(
        counts=counts,
        drained=drained,
        drained_and_unavailable=drained - states.count((None, True)),
        ended=ended,
        at=now.wall,
        limit_seconds=limit / SECOND,
    )


def _state(observation: PodObservation, now: Now, limit: int) -> Unavailability | None:
    if observation.pod.available and next_heartbeat(None, observation.probed_at, now, limit).stale(now):
        return Unavailability.HEARTBEAT_STALE
    return observation.pod.unavailable
