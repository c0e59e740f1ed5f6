"""Builds crowds: long queues of Runs that wait for a few full Pods, and differ in one respect."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any

from kruntimes_core.bench.engine.cluster import START, BenchRun, MeasuredCluster, on_pod
from kruntimes_core.bench.engine.driver import EngineDriver, EngineSetup, leading
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.objects import COHORT_LABEL, run_object
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.times import format_time

BACKFILL = {"name": "Backfill", "arguments": {"afterSeconds": 0}}
FAIR_SHARE = {"name": "FairShare", "arguments": {"tenantLabel": COHORT_LABEL}}
_PODS = 4
_RUNS_PER_POD = 8
_GIB = 2**30
_DAY_SECONDS = 86_400


class Distinction(Enum):
    """The respect in which the kinds of Runs differ."""

    TENANT = auto()
    REQUEST = auto()
    TIMEOUT = auto()


@dataclass(frozen=True, slots=True)
class Crowd:
    """One case of a measurement."""

    name: str
    difference: Distinction
    plugins: tuple[Mapping[str, Any], ...] = ()
    """The entries of the plugins that are enabled beside the default ones."""
    scarce_memory: bool = False
    """The Pods have free slots, but no memory for another Run."""

    def prepared(self, runs: int, kinds: int, setup: EngineSetup) -> tuple[EngineDriver, CrowdedCluster]:
        """Return a leading engine and its cluster, in which `runs` Runs of `kinds` kinds wait.

        Raise `InputError` if a plugin fails.
        """
        configuration = Configuration.model_validate({"plugins": {"enabled": list(self.plugins)}})
        profiles = build_profiles(configuration, PluginRegistry())
        cluster = CrowdedCluster(self, runs, kinds, profiles)
        crowd_setup = replace(setup, profiles=profiles, settings=Settings.of(configuration))
        return leading(cluster, crowd_setup), cluster


def many_kinds(shape: Shape) -> int:
    """Return the number of kinds in a varied queue, which is 2,000 for the default shape."""
    return max(2 * shape.waiting, 1)


class CrowdedCluster(MeasuredCluster):
    """Four Pods with eight active Runs each. The end of any of them lets exactly one waiting Run start.

    If timeouts differ, the first waiting Run needs a whole Pod. It has a hold on the first Pod, where one Run
    stays for a day, because the other Pods are full of functions. So each slot is freed on the held Pod, and
    only the third of the waiting Runs whose timeout is less than a day may use it.
    """

    def __init__(self, crowd: Crowd, runs: int, kinds: int, profiles: Profiles) -> None:
        super().__init__(Shape(pods=_PODS, waiting=runs), profiles, full=True)
        self._distinction = crowd.difference
        self._kinds = kinds
        self._kind_by_name: dict[str, int] = {}
        slots = 2 if crowd.scarce_memory else 1
        gibs = 1 if crowd.scarce_memory else 2
        memory = gibs * _RUNS_PER_POD * (_GIB + kinds)
        self._capacity = {"runs": slots * _RUNS_PER_POD, "cpu": _RUNS_PER_POD, "memory": memory}
        self._has_hold = crowd.difference is Distinction.TIMEOUT

    def running(self) -> Iterator[BenchRun]:
        """Yield the active Runs that a workload may end."""
        if self._has_hold:
            yield from (self._new_run_of_kind(0, self._running_status(0)) for _ in range(_RUNS_PER_POD - 1))
            return
        for index in range(_PODS * _RUNS_PER_POD):
            yield self._new_run_of_kind(index % self._kinds, self._running_status(index % _PODS))

    def others(self, running: int) -> Iterator[BenchRun]:
        """Yield the active Runs that never end. They exist only if there is a hold."""
        if self._has_hold:
            yield self._run({"cpu": 1}, self._running_status(0), timeout=f"{_DAY_SECONDS}s")
            for pod in list(range(1, _PODS)) * _RUNS_PER_POD:
                yield self._run({"cpu": 1}, self._running_status(pod), mode={"function": {}})

    def waiting(self) -> Iterator[BenchRun]:
        """Yield the waiting Runs, taking the kinds in turn."""
        if self._has_hold:
            yield self._run({"cpu": _RUNS_PER_POD}, {"phase": "Pending"})
        for index in range(self.shape.waiting):
            yield self._new_run_of_kind(index % self._kinds, {"phase": "Pending"})

    def successor(self, placed: BenchRun) -> BenchRun:
        """Create a Pending Run of the same kind as one that has left the queue."""
        return self._new_run_of_kind(self._kind_by_name.pop(placed.name), {"phase": "Pending"})

    def _new_run_of_kind(self, kind: int, status: Mapping[str, Any]) -> BenchRun:
        if self._distinction is Distinction.TENANT:
            run = self._run({}, status, tenant=kind)
        elif self._distinction is Distinction.REQUEST:
            run = self._run({"memory": _GIB + kind}, status)
        else:
            seconds = _DAY_SECONDS // 2 + kind + (_DAY_SECONDS if kind % 3 else 0)
            run = self._run({"cpu": 1}, status, timeout=f"{seconds}s")
        self._kind_by_name[run.name] = kind
        return run

    def _run(
        self, request: dict[str, int], status: Mapping[str, Any], tenant: int = 0, **spec: object
    ) -> BenchRun:
        (pool,) = self.pools
        name = f"run-{next(self._names):07}"
        obj = run_object(name, pool.runtime, {COHORT_LABEL: f"c{tenant}"}, {"runs": 1, **request})
        obj["spec"] |= spec
        return BenchRun(pool, self._stored(pool, obj, status), self._decoder, self.next_version)

    def _running_status(self, pod: int) -> Mapping[str, Any]:
        return {**on_pod(self._pod(pod)[1], "Running"), "startTime": format_time(START)}
