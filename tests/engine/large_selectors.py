"""What Runs with large selectors leave in the memory of an engine, and what many live ones take.

`python tests/engine/large_selectors.py` prints the figures of the page on installation sizes: resident
memory after each of ten rounds of creating and deleting, and with 5,000 Runs of 96 terms each.
"""

import builtins
import gc
import resource
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from functools import partial
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from kruntimes_core.engine.api_calls import Applied, Write, WriteKind
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.engine import Engine, Settings
from kruntimes_core.engine.events import PodsListed, RunGone, RunObserved, RunsListed, WorkspacesListed
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import build_profiles, configuration_from
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import affinity_object, pod_object, run_object, term_object

NAMESPACE = "tests"
_PLENTY = "1000000000"
_MEGABYTE = 1_000_000

Affinity = Callable[[], ObjectDict]
"""Makes `spec.affinity` anew each time."""


class BareEngine:
    """An engine with the default profile and no API server, whose objects would count as its memory.

    Every write is applied.
    """

    def __init__(self, pods: int = 20, slots: int = 1_000) -> None:
        configuration = configuration_from(None)
        self._now = Now(NOW, 0)
        self._version = 1_000
        self._decoder = Decoder()
        self._runners = Runners()
        self._affinities: dict[str, Affinity] = {}
        self._labels: dict[str, dict[str, str]] = {}
        self._changes: dict[str, Callable[[ObjectDict], None]] = {}
        self.engine = Engine(
            build_profiles(configuration, PluginRegistry()), Settings.of(configuration), self._now
        )
        self._list_pods(pods, slots)
        self.engine.handle(RunsListed(observations=(), version="1"), self._now)
        self.engine.handle(WorkspacesListed(observations=()), self._now)
        self.engine.lead(self._now)
        self.placed: dict[str, str] = {}
        """The Pods that Runs were bound to, by the name of the Run."""

    def _list_pods(self, pods: int, slots: int) -> None:
        fresh = self._now.wall + timedelta(days=1)
        capacity = {"runs": str(slots), "cpu": _PLENTY}
        objects = [
            pod_object(f"py-{number}", namespace=NAMESPACE, capacity=capacity, probed_at=fresh)
            for number in range(pods)
        ]
        observed = [self._decoder.pod(obj) for obj in objects]
        listed = tuple(observation for observation in observed if observation is not None)
        self.engine.handle(PodsListed(observations=listed, version="1"), self._now)

    def create(
        self,
        name: str,
        affinity: Affinity,
        labels: dict[str, str] | None = None,
        change: Callable[[ObjectDict], None] = lambda _: None,
    ) -> None:
        """Create and observe a Run. change: edits the object of each of its versions."""
        self._affinities[name] = affinity
        self._labels[name] = labels or {"cohort": name}
        self._changes[name] = change
        self._observe(name, {"phase": "Pending"})

    def _observe(self, name: str, status: dict[str, Any]) -> None:
        """Decode each version from a new object that is then dropped, as a watch does."""
        obj = run_object(
            name,
            namespace=NAMESPACE,
            version=self._next(),
            labels=self._labels[name],
            requests={"runs": 1, "cpu": 1},
            affinity=self._affinities[name](),
            status=status,
        )
        self._changes[name](obj)
        self.engine.handle(RunObserved(self._decoder.run(obj)), self._now)

    def delete(self, name: str) -> None:
        """A Run is deleted."""
        gone = RunGone(namespace=NAMESPACE, name=name, uid=f"uid-{name}", version=self._next())
        del self._affinities[name], self._labels[name], self._changes[name]
        self.placed.pop(name, None)
        self.engine.handle(gone, self._now)

    def settle(self) -> None:
        """Decide and write until nothing is left to do."""
        while True:
            while (work := self.engine.take(self._now)) is not None:
                self.engine.finish(work, work.execute(self._runners), self._now)
            request = self.engine.next_api_call(self._now)
            if request is None:
                return
            if isinstance(request, Write):
                self._apply(request)

    def _apply(self, write: Write) -> None:
        self.engine.written(write, Applied(self._next()), self._now)
        status = write.body["status"]
        if write.kind is WriteKind.BIND:
            self.placed[write.name] = status["assignedPod"]
        self._observe(write.name, status)

    def pass_time(self, seconds: int = 2) -> None:
        """Let time pass: waiting messages, backoffs and the sweep are due."""
        self._now = Now(self._now.wall + timedelta(seconds=seconds), self._now.ticks + seconds * SECOND)
        self.engine.tick(self._now)
        self.settle()

    def _next(self) -> str:
        self._version += 1
        return str(self._version)


# Affinities


def one_large(number: int, values: int, seed: int = 0) -> ObjectDict:
    """One term of many values: required (it waits), anti-affinity, preferred, or required by `NotIn`."""
    named = [f"value-{seed}-{number}-{each}" for each in range(values)]
    match number % 4:
        case 0:
            return affinity_object(required=[_term("cohort", "In", named)])
        case 1:
            return affinity_object(required_anti=[_term("cohort", "In", named)])
        case 2:
            return affinity_object(preferred=[(50, _term("cohort", "In", named))])
        case _:
            return affinity_object(required=[_term("cohort", "NotIn", named)])


def many_terms(name: str, met: bool = False) -> ObjectDict:
    """32 required, 32 anti-affinity and 32 preferred terms, as the API allows, each with its own selector.

    met: the Run itself meets what it requires, so each of its terms is looked at. Else it waits for the
    first one.
    """
    operator = "NotIn" if met else "In"
    near = [_term("cohort", operator, [f"near-{name}-{term}"]) for term in range(32)]
    apart = [_term("cohort", "In", [f"apart-{name}-{term}"]) for term in range(32)]
    rather = [(1 + term, _term("cohort", "In", [f"rather-{name}-{term}"])) for term in range(32)]
    return affinity_object(required=near, required_anti=apart, preferred=rather)


def _term(key: str, operator: str, values: list[str]) -> ObjectDict:
    return term_object(expressions=[{"key": key, "operator": operator, "values": values}])


# What is measured


def rounds(scheduler: BareEngine, number: int, runs: int, values: int) -> Iterator[None]:
    """Create Runs with large selectors, let them be placed or wait, and delete them, `number` times."""
    for turn in range(number):
        names = [f"large-{turn}-{run}" for run in range(runs)]
        for run, name in enumerate(names):
            scheduler.create(name, partial(one_large, run, values, turn))
        scheduler.settle()
        scheduler.pass_time()
        for name in names:
            scheduler.delete(name)
        scheduler.settle()
        yield


def fill(scheduler: BareEngine, runs: int, met: bool, prefix: str = "terms") -> None:
    """Create Runs with 96 terms each. Those that meet their own terms wait for a slot."""
    for run in range(runs):
        name = f"{prefix}-{run}"
        scheduler.create(name, partial(many_terms, name, met))
    scheduler.settle()
    scheduler.pass_time()


_PACKAGES = ("kruntimes_core.model", "kruntimes_core.framework", "kruntimes_core.engine")


def megabytes(scheduler: object) -> float:
    """The size of all that a scheduler and the globals of its modules refer to.

    Not what the process has allocated: that includes other tests' threads and the interpreter's own tables.
    """
    gc.collect()
    modules = [vars(module) for name, module in sys.modules.copy().items() if name.startswith(_PACKAGES)]
    return sum(map(sys.getsizeof, reachable(scheduler, *modules))) / 1_000_000


def reachable(*roots: object) -> list[object]:
    """All that the roots refer to, except through modules and classes."""
    todo = list(roots)
    found = {id(vars(builtins)): None}
    while todo:
        value = todo.pop()
        if id(value) in found or issubclass(type(value), ModuleType | type | ModuleSpec):
            continue
        found[id(value)] = value
        todo += (value.__closure__ or ()) if isinstance(value, FunctionType) else gc.get_referents(value)
        if isinstance(value, dict):
            todo += value  # the collector does not visit keys that are strings
    return list(found.values())


def resident() -> float:
    """Megabytes of this process."""
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * resource.getpagesize() / _MEGABYTE


def _say(line: str) -> None:
    print(line, flush=True)  # noqa: T201 - its result


def _print_rounds() -> None:
    gc.disable()  # a scheduler rarely collects old objects
    scheduler = BareEngine()
    _say(f"before: {resident():.0f} MB")
    for turn, _ in enumerate(rounds(scheduler, 10, 100, 30_000), 1):
        _say(f"after round {turn}: {resident():.0f} MB")


def _print_terms(met: bool) -> None:
    scheduler = BareEngine(slots=1)
    before = resident()
    fill(scheduler, 5_000, met)
    kind = "which the Run itself meets" if met else "which no Run meets"
    _say(f"5,000 Runs with 96 terms each, {kind}: {before:.0f} MB before, {resident():.0f} MB with them")


_PARTS: dict[str, Callable[[], None]] = {
    "rounds": _print_rounds,
    "unmet": partial(_print_terms, met=False),
    "met": partial(_print_terms, met=True),
}

if __name__ == "__main__":
    if sys.argv[1:]:
        _PARTS[sys.argv[1]]()
    else:
        for part in _PARTS:  # a process for each: what one leaves does not count for the next
            subprocess.run([sys.executable, __file__, part], check=True)
