"""All that a seed fixes before a simulation begins: configuration, workload, and the list of faults."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

FAULTS_END = 18.0
"""Seconds. Runs come and faults begin until then."""
RUNTIMES = ("python", "sql")
APPS = ("a", "b", "c")
ZONES = ("east", "west")
PLUGINS = ("LateTargets", "Ledger", "Sticky", "Budget", "Order")
"""Those of `plugins.py` that a profile may have or not."""
MOMENTS = ("plan", "batch", "reserve", "bind")

FAMILIES = {
    "watches": ("watch dropped", "watch late", "watch torn", "watch silent", "watch expired", "watch behind"),
    "writes": (
        *("write 409", "write 429", "write 5xx", "write lost", "answer lost"),
        *("write slow", "write held", "write denied", "write undone"),
    ),
    "objects": (
        *("run replaced", "run relabelled", "run cancelled", "pod replaced", "pod relabelled", "pod failed"),
        *("pod disowned", "capacity shrunk", "heartbeats stale", "workspace moved"),
    ),
    "server": ("server restarted", "server restored", "server rewound"),
    "process": ("killed", "stopped", "paused", "reloaded", "reloaded", "clock jump", "permission withdrawn"),
    "plugins": ("plugin raises", "plugin slow", "plugin junk"),
}
"""`restored` is with `--bump-revision --mark-compacted`, `rewound` without. A `held` write is kept by the
network past its time limit. A `disowned` Pod loses the label of its Runtime."""


@dataclass(frozen=True)
class Fault:
    at: float
    kind: str
    seconds: float
    """How long it lasts."""
    pick: int
    """Seeds its own choices, such as the victim."""
    moment: str = ""
    """One of `MOMENTS`: it waits until such work is under way."""

    def __str__(self) -> str:
        during = f", during the next {self.moment}" if self.moment else ""
        return f"at {self.at:5.2f} s: {self.kind} for {self.seconds:g} s{during}"


@dataclass(frozen=True)
class PodSpec:
    name: str
    runtime: str
    slots: int
    cpu: int
    zone: str


@dataclass(frozen=True)
class RunSpec:
    name: str
    at: float
    runtime: str
    cpu: int
    labels: dict[str, str]
    near: str | None
    """The app of its required affinity."""
    away: str | None
    workspace: bool
    stays: bool
    """It never ends."""


@dataclass(frozen=True)
class Rules:
    """The configuration of the plugins, which a reload replaces."""

    plugins: frozenset[str]
    closed_zone: str | None
    """Where the `reserve` of Ledger turns Runs down."""
    two_profiles: bool


@dataclass(frozen=True)
class Scenario:
    seed: int
    replicas: int
    rules: Rules
    events: bool
    namespaced: bool
    in_flight: int
    page_size: int | None
    text_delay: float
    sweep_seconds: float
    network_seconds: float
    plugin_seconds: float
    """These two are the means of the delays."""
    runs_lag_seconds: float
    """How far the watch of Runs is always behind."""
    pods: tuple[PodSpec, ...]
    runs: tuple[RunSpec, ...]
    faults: tuple[Fault, ...]


def draw(seed: int) -> Scenario:
    random = Random(seed)
    return Scenario(
        seed=seed,
        replicas=random.choice((1, 1, 2, 2, 3)),
        rules=draw_rules(random),
        events=random.random() < 0.25,
        namespaced=random.random() < 0.3,
        in_flight=random.choice((1, 2, 32)),
        page_size=random.choice((None, None, 5)),
        text_delay=random.choice((0.0, 1.0, 1.0)),
        sweep_seconds=random.choice((3.0, 6.0)),
        network_seconds=random.choice((0.002, 0.02, 0.05)),
        plugin_seconds=random.choice((0.001, 0.02, 0.08)),
        runs_lag_seconds=random.choice((0.0, 0.0, 0.7, 2.0)),
        pods=tuple(_pod(random, number) for number in range(random.randint(2, 4))),
        runs=tuple(_run(random, number) for number in range(random.randint(8, 16))),
        faults=_faults(Random(f"{seed} faults")),
    )


def draw_rules(random: Random) -> Rules:
    plugins = frozenset(name for name in PLUGINS if random.random() < (0.25 if name == "Budget" else 0.5))
    return Rules(plugins, random.choice(ZONES) if random.random() < 0.3 else None, random.random() < 0.4)


def draw_labels(random: Random) -> dict[str, str]:
    labels = {"app": random.choice(APPS)}
    if random.random() < 0.2:
        labels["zone"] = random.choice(ZONES)
    if random.random() < 0.25:
        labels["after"] = random.choice(APPS)
    return labels


def _pod(random: Random, number: int) -> PodSpec:
    runtime = RUNTIMES[number == 2]
    return PodSpec(f"pod-{number}", runtime, random.randint(1, 3), random.randint(2, 4), random.choice(ZONES))


def _run(random: Random, number: int) -> RunSpec:
    runtime = RUNTIMES[random.random() < 0.2]
    # Bursts, so that Runs compete.
    at = random.choice((0.0, 5.0, 9.0, 13.0)) + random.random() * random.choice((0.1, 4.0))
    return RunSpec(
        name=f"run-{number}",
        at=at,
        runtime=runtime,
        cpu=random.choice((0, 0, 1, 1, 2, 3)),
        labels=draw_labels(random),
        near=random.choice(APPS) if random.random() < 0.2 else None,
        away=random.choice(APPS) if random.random() < 0.15 else None,
        workspace=runtime == RUNTIMES[0] and random.random() < 0.1,
        stays=random.random() < 0.12,
    )


def _faults(random: Random) -> tuple[Fault, ...]:
    faults = []
    for family, kinds in FAMILIES.items():
        if random.random() < 0.5:
            continue
        for _ in range(random.randint(1, 2 if family == "server" else 5)):
            at = round(random.uniform(2, FAULTS_END - 1), 2)
            moment = random.choice(MOMENTS) if random.random() < 0.5 else ""
            seconds = random.choice((0.5, 2.0, 4.0, 8.0))
            faults.append(Fault(at, random.choice(kinds), seconds, random.randrange(10**6), moment))
    return tuple(sorted(faults, key=lambda fault: fault.at))
