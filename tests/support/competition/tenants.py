"""Seeded workloads in which tenants always have a queue, so that only FairShare's order decides who waits.

The workloads of `workloads.py` stay below full load, and have one Runtime. They cannot show these faults.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from operator import attrgetter
from random import Random
from typing import ClassVar

from kruntimes_core import LabelSet, Request
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins

_ROUNDS = 40
"""A workload lasts as long as this many of its queued Runs, one after another."""
_SHARE_ERROR = 0.06
"""By how much of all GPU time a tenant may miss its share."""


def draw(seed: int) -> ScarceGpus | SharedLimit | None:
    """Return the workload of a seed. Of eight seeds, one has each kind, and six have none."""
    random = Random(f"{seed} tenants")
    if seed % 8 == 0:
        return ScarceGpus(
            seed=seed,
            pods=random.choice([2, 4]),
            weights={tenant: random.choice([1, 1, 3]) for tenant in "abc"[: random.choice([2, 3])]},
            seconds=random.choice([30, 60, 120, 300]),
            cpu_load=random.uniform(0.5, 0.8),
            plugins=random.choice([(), ("Backfill",)]),
        )
    if seed % 8 == 4:
        return SharedLimit(
            seed=seed,
            limit=random.choice([1, 2, 3]),
            seconds=random.choice([10, 60, 300]),
            rivals=random.choice([0, 1, 2]),
            plugins=random.choice([(), ("PrioritySort",), ("PrioritySort", "Backfill")]),
        )
    return None


@dataclass(frozen=True, kw_only=True)
class ScarceGpus:
    """The tenants in `weights` queue for one GPU on each Pod, while another one keeps the cpu busy."""

    ABOUT: ClassVar = "tenants want different resources"
    seed: int
    pods: int
    weights: Mapping[str, int]
    seconds: float
    """How long a GPU Run lasts."""
    cpu_load: float
    plugins: tuple[str, ...] = ()

    def faults(self) -> list[str]:
        """Play the workload, and describe each wrong share and each long wait of a modest tenant."""
        end = _ROUNDS * self.seconds
        pods = equal_pods(("default", "py"), self.pods, {"runs": 16, "cpu": 4, "gpu": 1})
        runs = _played(pods, self._arrivals(end), end, self.plugins, weights=self.weights)
        # A new tenant is level with the others, so each of them may have one more turn before it.
        longest = 1.3 * self.seconds * (1 + len(self.weights) / self.pods)
        faults = [
            f"{run.arrival.name} waits {wait:.0f} s for a GPU"
            for run in runs
            if _tenant(run) in ("light", "new")
            and (wait := (end if run.start is None else run.start) - run.arrived) > longest
        ]
        used: Counter[str] = Counter()
        for run in runs:
            if _tenant(run) in self.weights and run.start is not None:
                used[_tenant(run)] += min(run.end, end) - run.start
        for tenant, weight in self.weights.items():
            share, due = used[tenant] / used.total(), weight / sum(self.weights.values())
            if abs(share - due) > _SHARE_ERROR:
                faults.append(f"{tenant} gets {share:.0%} of the GPUs, and not {due:.0%}")
        return faults

    def _arrivals(self, end: float) -> Iterator[Arrival]:
        random, seconds = Random(self.seed), self.seconds
        for tenant in self.weights:
            yield from _runs(random, tenant, _every(random, seconds / self.pods, end), seconds, gpu=1)
        yield from _runs(random, "light", _every(random, 12 * seconds, end), seconds, gpu=1)
        yield from _runs(random, "new", [random.uniform(0.5, 0.8) * end], seconds, gpu=1)
        gap = seconds / (self.cpu_load * 4 * self.pods)
        yield from _runs(random, "builds", _every(random, gap, end), seconds, cpu=1)


@dataclass(frozen=True, kw_only=True)
class SharedLimit:
    """A tenant at its limit has a queue on `py`, and sends a few urgent Runs to the idle Runtime `bash`."""

    ABOUT: ClassVar = "a limit covers two Runtimes"
    seed: int
    limit: int
    seconds: float
    rivals: int
    """How many other tenants use `py`."""
    plugins: tuple[str, ...] = ()

    def faults(self) -> list[str]:
        """Play the workload, and describe each Run on `bash` that a Run behind it in the queue overtakes."""
        end = _ROUNDS * self.seconds
        pods = [pod for name in ("py", "bash") for pod in equal_pods(("default", name), 2, {"runs": 4})]
        runs = _played(pods, self._arrivals(end), end, self.plugins, limits={"a": {"runs": self.limit}})
        queued = [run for run in runs if run.arrival.name.startswith("a-py") and run.start is not None]
        faults = []
        for run in (run for run in runs if run.arrival.template.runtime == "bash"):
            behind = [one for one in queued if "PrioritySort" in self.plugins or one.arrived > run.arrived]
            start = end if run.start is None else run.start
            if passed := sum(run.arrived < one.start < start for one in behind):
                faults.append(f"{passed} Runs of its own tenant overtake {run.arrival.name}")
        return faults

    def _arrivals(self, end: float) -> Iterator[Arrival]:
        random, seconds = Random(self.seed), self.seconds
        yield from _runs(random, "a", _every(random, 0.8 * seconds / self.limit, end), seconds)
        yield from _runs(random, "a", _every(random, 6 * seconds, end), seconds, runtime="bash", priority=9)
        for tenant in "bc"[: self.rivals]:
            yield from _runs(random, tenant, _every(random, seconds / random.uniform(1, 4), end), seconds)


def _every(random: Random, gap: float, end: float) -> Iterator[float]:
    at = 0.0
    while (at := at + gap * random.uniform(0.5, 1.5)) < end:
        yield at


def _runs(
    random: Random,
    tenant: str,
    times: Iterable[float],
    seconds: float,
    runtime: str = "py",
    priority: int = 0,
    **request: int,
) -> Iterator[Arrival]:
    labels = LabelSet({"tenant": tenant, "priority": str(priority)})
    template = RunTemplate(runtime=runtime, labels=labels, request=Request({"runs": 1, **request}))
    for number, at in enumerate(times):
        yield Arrival(at, seconds * random.uniform(0.7, 1.3), f"{tenant}-{runtime}-{number}", template)


def _played(pods, arrivals: Iterable[Arrival], end: float, others: Iterable[str], **fair_share):
    """Return the Runs that have arrived by the end, with their times."""
    plugins = (*supplied_plugins(), active_plugin("FairShare", fair_share), *map(active_plugin, others))
    workload = Workload(pods=pods, arrivals=sorted(arrivals, key=attrgetter("at")))
    simulator = Simulator(workload, profiles_of(*plugins), Configuration())
    simulator._begin()
    simulator.advance(end)
    return simulator.runs


def _tenant(run) -> str:
    return run.arrival.template.labels["tenant"]
