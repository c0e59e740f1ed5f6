"""A dry run in virtual time, beside another scheduler that the test scripts. The dry run must never write."""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import Any

from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.cluster.client.transport import ReadOnlyTransport
from kruntimes_core.cluster.dry_run.comparer import DryRunComparer, DryRunSettings
from kruntimes_core.cluster.dry_run.report import Difference, DryRunReport
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.objects import time_text

PATIENCE_SECONDS = 30.0
TWO_PODS: Mapping[str, int] = MappingProxyType({"py-0": 4, "py-1": 4})
"""Two Pods with capacity for four Runs each."""
NO_PODS: Mapping[str, int] = MappingProxyType({})
NOTHING_PLACED: Mapping[str, str] = MappingProxyType({})


class Beside:
    """Acts as the other scheduler, and gives access to the dry run's comparison."""

    def __init__(self, site: SchedulerCluster) -> None:
        self.site = site

    async def starts_with(
        self,
        *runs: str,
        pods: Mapping[str, int] = NO_PODS,
        placed: Mapping[str, str] = NOTHING_PLACED,
        seconds: float = 1.0,
        **fields: Any,
    ) -> None:
        """Create Pods and Runs, start the dry run, and give it time to decide.

        `runs` are the Pending Runs in order, with `fields` as for `run_object`. `pods` gives the slots of
        each Pod, and `placed` the Pod of each active Run.
        """
        for name, room in pods.items():
            self.site.pod(name, runs=room)
        for name, pod in placed.items():
            self.site.run(name, pod=pod)
        for name in runs:
            self.site.run(name, **fields)
        self.site.start()
        await self.site.passes(seconds)

    @property
    def comparer(self) -> DryRunComparer:
        """The dry run's comparer."""
        found = self.site.scheduler.comparer
        assert found is not None
        return found

    @property
    def report(self) -> DryRunReport:
        """The dry run's report so far."""
        return self.comparer.report

    @property
    def differences(self) -> list[Difference]:
        """The reported differences, oldest first."""
        return list(self.report.latest)

    @property
    def skipped(self) -> Mapping[str, int]:
        """How many decisions were not compared, by cause."""
        return {why.value: number for why, number in self.report.not_compared.items() if number}

    def counts(self) -> tuple[int, int, Mapping[str, int]]:
        """How many agreed, how many differ, and what was not compared."""
        return self.report.agreed, self.report.differed, self.skipped

    def binds(self, name: str, pod: str, namespace: str = NAMESPACE) -> None:
        """The other scheduler binds a Run."""
        uid = self.site.server.get(PODS, namespace, pod)["metadata"]["uid"]
        placed = {"phase": "Scheduled", "assignedPod": pod, "assignedPodUID": uid, "message": ""}
        self.site.change(name, namespace, status=placed)

    def lets_wait(self, name: str, text: str = "waiting for room") -> None:
        """The other scheduler writes a waiting message."""
        self.site.change(name, status={"phase": "Pending", "message": text})

    def ends(self, name: str, phase: str, message: str = "it cannot be placed") -> None:
        """The other scheduler fails or cancels a Run."""
        completed = {"completionTime": time_text(self.site.clock.now().wall), "message": message}
        self.site.change(name, status={"phase": phase, **completed})

    async def sees(self, only: str = "") -> Difference:
        """Wait a second, and return the single difference. only: consider only the Run with this name."""
        await self.site.passes(1)
        (found,) = (one for one in self.differences if only in ("", one.run.name))
        return found


Scene = Callable[[SchedulerCluster, Beside], Awaitable[None]]


def play_dry_run(profiles: Profiles, scene: Scene, **options: Any) -> None:
    """Play a scene, and check that the server got only reads. options: arguments of `Scheduler`."""
    asked: list[tuple[str, bytes | None]] = []
    schedulers: list[Scheduler] = []

    async def whole(site: SchedulerCluster) -> None:
        try:
            await scene(site, Beside(site))
        finally:
            await site.end_scheduler()
            asked.extend((call.method, call.body) for _, _, call in site.api.calls)
            schedulers.append(site.scheduler)

    play(profiles, whole, **{"dry_run": DryRunSettings(patience_seconds=PATIENCE_SECONDS)} | options)
    assert {method for method, _ in asked} <= {"GET"}
    assert {body for _, body in asked} <= {None}
    if schedulers[0].comparer is not None:
        assert _gate(schedulers[0]).refused == 0


def _gate(scheduler: Scheduler) -> ReadOnlyTransport:
    """The scheduler's read-only transport, which counts the writes that it refused."""
    heard: Any = scheduler.transport
    gate = heard._transport
    assert isinstance(gate, ReadOnlyTransport)
    return gate
