"""Generates the Pods and Runs of the measured cluster, as an API server would send them."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count
from random import Random
from typing import Any

from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.objects import COHORT_LABEL, alive, pod_object, run_object
from kruntimes_core.engine.api_calls import Write
from kruntimes_core.engine.events import RunGone, RunObserved
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.times import format_time

START = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
_BUSY_SLOTS = 4
"""How many background Runs each Pod carries besides the measured ones."""
_PLENTY = 1_000_000_000
"""More than all Runs request. Only `runs` is ever used up, so every workload knows which Pods fit."""


@dataclass(frozen=True, slots=True)
class Pool:
    """A Runtime in a namespace."""

    namespace: str
    runtime: str


class BenchRun:
    """A Run as the API server has it. Each event is a newer version, decoded anew as in the scheduler."""

    def __init__(
        self, pool: Pool, obj: ObjectDict, decoder: Decoder, next_version: Callable[[], str]
    ) -> None:
        self.pool = pool
        self.name: str = obj["metadata"]["name"]
        self.pod: str | None = obj["status"].get("assignedPod")
        """The Pod that it was bound to."""
        self._object = obj
        self._decoder = decoder
        self._next_version = next_version

    def observation(self) -> RunObservation:
        """Decode the current version of the Run."""
        return self._decoder.run(self._object)

    def seen(self) -> RunObserved:
        """Return the watch event for the current version of the Run."""
        return RunObserved(self.observation())

    def patched(self, write: Write, version: str) -> None:
        """Apply a status patch of the scheduler, and give the Run the new version."""
        self._set_status({**self._object["status"], **write.body["status"]}, version)
        self.pod = self._object["status"].get("assignedPod")

    def ended(self) -> RunObserved:
        """Mark a bound Run as Succeeded, and return the watch event for that."""
        self._set_status(on_pod(self.pod or "", "Succeeded"), self._next_version())
        return self.seen()

    def gone(self) -> RunGone:
        """Return the watch event for the deletion of the Run."""
        return RunGone(
            namespace=self.pool.namespace,
            name=self.name,
            uid=_uid(self.name),
            version=self._next_version(),
        )

    def _set_status(self, status: Mapping[str, Any], version: str) -> None:
        metadata = {**self._object["metadata"], "resourceVersion": version}
        self._object = {**self._object, "metadata": metadata, "status": dict(status)}


class MeasuredCluster:
    """The objects of one measured cluster, and the Runs that come to it.

    full: every slot of every Pod is taken, and Runs wait for one. Otherwise there is capacity for all
    Runs of a repeat, and Runs wait for a resource that no Pod has.
    """

    def __init__(self, shape: Shape, profiles: Profiles, full: bool = False) -> None:
        self.shape = shape
        self.pools = tuple(_pools(shape, profiles))
        self.full = full
        self.pods_in_all = max(shape.pods // len(self.pools), 1) * len(self.pools)
        """The total number of Pods. All pools have the same number, at least one."""
        self._decoder = Decoder(keeps_specs=profiles.take_specs)
        self._versions = count(1)
        self._names = count()
        # Provide twice the capacity that one repeat and the first Run of each cohort need, so that no
        # workload runs out: without placements no plugin is called, and growth cannot be measured.
        placed = shape.runs + shape.cohorts * len(self.pools)
        slots = _BUSY_SLOTS if full else 2 * _BUSY_SLOTS + -(-2 * placed // self.pods_in_all)
        self._capacity = {"runs": slots, "cpu": _PLENTY, "memory": _PLENTY}

    def next_version(self) -> str:
        """Return a resourceVersion that is newer than all earlier ones."""
        return str(next(self._versions))

    def pods(self, probed_at: datetime = START) -> Iterator[PodObservation]:
        """Yield a new version of every Pod, with a heartbeat at `probed_at`."""
        capacity = self._capacity
        status = alive(probed_at)["status"]
        for index in range(self.pods_in_all):
            pool, name = self._pod(index)
            observed = self._decoder.pod(self._stored(pool, pod_object(name, pool.runtime, capacity), status))
            if observed is not None:
                yield observed

    def running(self) -> Iterator[BenchRun]:
        """Yield the active Runs, spread evenly over the Pods. The seed decides where each cohort is."""
        slots = _BUSY_SLOTS * self.pods_in_all
        number = slots if self.full else min(slots, self.shape.known)
        cohorts = [index % self.shape.cohorts for index in range(number)]
        Random(self.shape.seed).shuffle(cohorts)  # noqa: S311 - an arrangement, not a secret
        for index, cohort in enumerate(cohorts):
            pool, pod = self._pod(index % self.pods_in_all)
            yield self.new_run(pool, cohort, {"cpu": 1}, status=on_pod(pod, "Running"))

    def others(self, running: int) -> Iterator[BenchRun]:
        """Yield as many ended Runs as are needed to reach `shape.known`. No workload touches them."""
        for index in range(max(self.shape.known - running, 0)):
            pool, pod = self._pod(index % self.pods_in_all)
            yield self.new_run(pool, index, {"cpu": 1}, status=on_pod(pod, "Succeeded"))

    def waiting(self) -> Iterator[BenchRun]:
        """Yield the waiting Runs. They wait for a slot in a full cluster, and otherwise for a GPU."""
        resource = "cpu" if self.full else "gpu"
        for index in range(self.shape.waiting):
            yield self.arrival(index, {resource: 1 + self._kind(index) % self.shape.requests})

    def arrival(
        self, index: int, request: dict[str, int] | None = None, affinity: ObjectDict | None = None
    ) -> BenchRun:
        """Create the Run with a given index in the order of arrival. Arrivals go to each pool in turn."""
        requested = request or {"cpu": 1 + self._kind(index) % self.shape.requests}
        return self.new_run(
            self.pools[index % len(self.pools)], self._kind(index), requested, affinity=affinity
        )

    def cohort(self, index: int) -> str:
        """Return the cohort of the Run with a given index in the order of arrival."""
        return f"c{self._kind(index) % self.shape.cohorts}"

    def new_run(
        self,
        pool: Pool,
        cohort: int,
        request: dict[str, int],
        *,
        affinity: ObjectDict | None = None,
        status: Mapping[str, Any] | None = None,
    ) -> BenchRun:
        """Create a Run with a new name. It is Pending unless `status` says otherwise."""
        name = f"run-{next(self._names):07}"
        labels = {COHORT_LABEL: f"c{cohort % self.shape.cohorts}"}
        obj = run_object(name, pool.runtime, labels, {"runs": 1, **request}, affinity)
        stored = self._stored(pool, obj, status or {"phase": "Pending"})
        return BenchRun(pool, stored, self._decoder, self.next_version)

    def fresh_amount(self) -> int:
        """Return an amount that no Run has requested yet."""
        return next(self._names)

    def _stored(self, pool: Pool, obj: ObjectDict, status: Mapping[str, Any]) -> ObjectDict:
        """Return a copy of an object with a status and the metadata that an API server adds."""
        metadata = {
            **obj["metadata"],
            "namespace": pool.namespace,
            "uid": _uid(obj["metadata"]["name"]),
            "resourceVersion": self.next_version(),
            "creationTimestamp": format_time(START),
        }
        return {**obj, "metadata": metadata, "status": dict(status)}

    def _pod(self, index: int) -> tuple[Pool, str]:
        """Return the pool and the name of the Pod with this index."""
        number = index % len(self.pools)
        return self.pools[number], f"pod-{number}-{index // len(self.pools):05}"

    def _kind(self, index: int) -> int:
        """Return the kind of the Run with this index, so that each pool gets every kind in turn."""
        return index // len(self.pools)


def on_pod(pod: str, phase: str) -> ObjectDict:
    """Build the status of a Run that is or was on a Pod."""
    return {"phase": phase, "assignedPod": pod, "assignedPodUID": _uid(pod)}


def _uid(name: str) -> str:
    """Derive a UID from a name. Objects with equal names are told apart by their namespaces."""
    return f"uid-{name}"


def _pools(shape: Shape, profiles: Profiles) -> Iterator[Pool]:
    """Yield the pairs of a namespace and a Runtime that have Pods.

    The first Runtime is one that no profile lists, so that the default profile is measured. The Runtimes of
    the configuration come next, and generated ones last.
    """
    named = sorted(runtime for profile in profiles.all for runtime in profile.runtimes or ())
    runtimes = ["bench", *named, *(f"bench-{number}" for number in range(1, shape.runtimes))]
    for number in range(shape.pools):
        yield Pool(f"bench-{number % shape.namespaces}", runtimes[number % shape.runtimes])
