"""Measures what each plugin's hooks cost, by timing every call in a pass that times nothing else.

These are wall clocks, because reading the processor clock takes longer than most calls. Time lost to other
processes is known only for the whole pass, and is reported with it.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import wraps
from statistics import median
from typing import Any, NamedTuple

from kruntimes_core.bench.engine.driver import EngineSetup, ReadNanoseconds
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.workloads import Timed
from kruntimes_core.bench.figures import MICROSECONDS, NANOSECONDS
from kruntimes_core.framework.profile import ActivePlugin, Hook, wrap_hooks

_CALIBRATIONS = 1_000


class HookName(NamedTuple):
    """A hook of a plugin."""

    plugin: str
    hook: str


@dataclass(slots=True)
class _Total:
    calls: int = 0
    nanoseconds: int = 0


NO_HOOKS: Mapping[str, Any] = {"units": None, "placed": None, "waited": None, "hooks": ()}
"""The result for a workload whose hooks are not timed."""


class HookClocks:
    """Times the calls of hooks, and subtracts the cost of reading the clock."""

    def __init__(self, clock: ReadNanoseconds) -> None:
        self._clock = clock
        self._totals: dict[HookName, _Total] = {}
        self._overhead = self._measure_overhead()

    def around(self, plugin: ActivePlugin, name: str, hook: Hook) -> Callable[..., Any]:
        """Wrap the function of a hook so that its calls are timed. This is the wrapper for `wrap_hooks`."""
        total = self._totals.setdefault(HookName(plugin.name, name), _Total())
        return self._timed(hook.function, total)

    def reset(self) -> None:
        """Forget what was counted so far."""
        for total in self._totals.values():
            total.calls = total.nanoseconds = 0

    def costs(self, units: int) -> list[dict[str, Any]]:
        """Return the cost of each hook per unit of work, such as a placement or a heartbeat."""
        return [self._cost(name, total, units) for name, total in self._totals.items()]

    def _cost(self, name: HookName, total: _Total, units: int) -> dict[str, Any]:
        net = max(total.nanoseconds - total.calls * self._overhead, 0.0)
        return {
            **name._asdict(),
            "calls": total.calls / units,
            "microseconds": net / NANOSECONDS[MICROSECONDS] / units,
            "nanosecondsACall": round(net / total.calls, 1) if total.calls else 0.0,
        }

    def _timed(self, function: Callable[..., Any], total: _Total) -> Callable[..., Any]:
        clock = self._clock

        # `wraps` lets a search of the stack identify the plugin.
        @wraps(function)
        def timed(*arguments: Any) -> Any:
            begun = clock()
            try:
                return function(*arguments)
            finally:
                total.nanoseconds += clock() - begun
                total.calls += 1

        return timed

    def _measure_overhead(self) -> float:
        """Measure the nanoseconds that the clocks report for an empty function."""
        readings = []
        for _ in range(_CALIBRATIONS):
            total = _Total()
            self._timed(lambda *_: None, total)(None, None)
            readings.append(total.nanoseconds)
        return median(readings)


def hook_pass(workload: Timed, shape: Shape, setup: EngineSetup) -> Mapping[str, Any]:
    """Repeat a workload once more with its hooks timed, and return that part of the report.

    The key `waited` is the share of the time in which other processes had the processor. The hooks look that
    much slower.
    """
    clocks = HookClocks(setup.fine_clock)
    observed = replace(setup, profiles=wrap_hooks(setup.profiles, clocks.around))
    begun: list[tuple[int, int]] = []

    def begin() -> None:
        clocks.reset()
        begun.append((setup.clock(), setup.fine_clock()))

    (repeat,) = workload.repeats(shape, observed, 1, begin=begin)
    processor_start, wall_start = begun[0]
    processor = setup.clock() - processor_start
    wall = setup.fine_clock() - wall_start
    waited = max(1 - processor / wall, 0.0) if wall else 0.0
    hooks = clocks.costs(repeat.units)
    return {"units": repeat.units, "placed": repeat.placed, "waited": waited, "hooks": hooks}
