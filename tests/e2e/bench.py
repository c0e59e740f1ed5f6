"""A fixture for tests that measure: the bench on the real API server, of our scheduler or of another one."""

import asyncio
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from kruntimes_core.bench.live.bench import measure
from kruntimes_core.bench.live.load import BenchLoad, BenchSettings, Patience
from kruntimes_core.bench.live.results import Results
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Level, Log
from realcluster.servers import Cluster

__all__ = ["Bench", "bench"]

# No controller ends the deletion of namespaces here.
WAITS = Patience(other_scheduler=0.5, quiet=0.5, namespaces=0.0)


@dataclass(frozen=True)
class Bench:
    """What the fixture `bench` gives."""

    kubeconfig: Path
    folder: Path

    def __call__(
        self,
        load: BenchLoad,
        *,
        command: str | None = None,
        repeat: int = 1,
        patches: int = 100,
    ) -> Results:
        """Measure. command: of another scheduler than ours. patches: that measure the ceiling."""
        settings = BenchSettings(
            load=load,
            command=command,
            repeat=repeat,
            kubeconfig=str(self.kubeconfig),
            ceiling_patches=patches,
            waits=WAITS,
        )
        log = Log(sys.stderr, SystemClock(), Level.WARNING)
        return asyncio.run(measure(settings, self.folder, _tell, log))


@pytest.fixture
def bench(cluster: Cluster, tmp_path: Path) -> Bench:
    """Measure schedulers on the real API server."""
    return Bench(cluster.kubeconfig, tmp_path)


def _tell(line: str) -> None:
    sys.stderr.write(f"{line}\n")
