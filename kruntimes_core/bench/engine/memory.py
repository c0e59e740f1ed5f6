"""The memory that a known Run and a known Pod take, measured in a separate process."""

import gc
import json
import resource
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from kruntimes_core.bench.engine.cluster import MeasuredCluster
from kruntimes_core.bench.engine.driver import EngineDriver, EngineSetup
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.figures import BYTES, MEGABYTES, Quantity, Sample
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import build_profiles, configuration_or_values_from
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.messages import InputError
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls

_MODULE = "kruntimes_core.bench.engine.memory"
_MEGABYTE = 1_000_000
_STATM = Path("/proc/self/statm")


@dataclass(frozen=True, slots=True)
class Memory:
    """Resident memory before and after the lists; the plugins are those of the configuration file."""

    name: str = "memory"
    each: str = "process"

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure `repeat` times, each in a new process. Raise `InputError` if a process fails."""
        for _ in range(repeat):
            readings = _measure_in_subprocess(shape, setup.config)
            pods = readings["pods"] - readings["start"]
            runs = readings["runs"] - readings["pods"]
            yield {
                Quantity("a Pod", BYTES): _bytes_per_object(pods, readings["podsKnown"]),
                Quantity("a Run", BYTES): _bytes_per_object(runs, readings["runsKnown"]),
                Quantity("before the lists", MEGABYTES): readings["start"] / _MEGABYTE,
                Quantity("in all", MEGABYTES): readings["runs"] / _MEGABYTE,
            }


def _bytes_per_object(total: int, number: int) -> float:
    """Return the bytes per object. Memory that was freed meanwhile can hide the cost of a few objects."""
    return max(total / number, 0.0) if number else 0.0


def _measure_in_subprocess(shape: Shape, config: str | None) -> dict[str, int]:
    arguments = json.dumps({"shape": asdict(shape), "config": config})
    # -P: a file in the working directory, such as a plugin's `queue.py`, must not replace a module.
    command = [sys.executable, "-P", "-m", _MODULE, arguments]
    process = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603 - ourselves
    if process.returncode:
        last_line = (process.stderr.strip().splitlines() or [f"exit code {process.returncode}"])[-1]
        raise InputError(f"the process that measures memory failed: {last_line}")
    readings: dict[str, int] = json.loads(process.stdout)
    return readings


# The child process


def _measure(shape: Shape, setup: EngineSetup) -> Iterator[dict[str, int]]:
    """Yield one result: the resident bytes at the start and after each list, and the numbers of objects."""
    driver = EngineDriver(MeasuredCluster(shape, setup.profiles), setup)
    start = _resident_bytes()
    driver.list_pods()
    pods = _resident_bytes()
    driver.list_runs(follow=False)
    driver.lead()
    driver.settle()
    driver.unreserve_all()  # the Runs are not followed, so no reservation would end
    yield {
        "start": start,
        "pods": pods,
        "runs": _resident_bytes(),
        "podsKnown": driver.cluster.pods_in_all,
        "runsKnown": driver.engine.sizes["runs"],
    }


def _resident_bytes() -> int:
    gc.collect()
    if _STATM.exists():
        return int(_STATM.read_text().split()[1]) * resource.getpagesize()
    # Without /proc the peak will do, because no memory is given back before the end.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss


def _main(shape: dict[str, int], config: str | None) -> None:
    """Measure, and print the result. Raise `InputError` for a bad configuration or a plugin that hangs."""
    configuration = configuration_or_values_from(config, None)
    registry = PluginRegistry()
    calls = AttendedCalls(registry.current)
    profiles = calls.call(lambda: build_profiles(configuration, registry))
    setup = EngineSetup(profiles, Settings.of(configuration), under_way=registry.current)
    (measured,) = calls.values(_measure(Shape(**shape), setup))
    print(json.dumps(measured))  # noqa: T201 - the parent process reads this


if __name__ == "__main__":
    _main(**json.loads(sys.argv[1]))
