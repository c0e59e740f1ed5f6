"""The core of the embedded API server imports no network code, and a patch costs little."""

import subprocess
import sys
import tracemalloc
from time import process_time

import pytest

from embedded.api import ResourceClient, new_api
from embedded.bodies import run_body
from kruntimes_core.testing import condition_object
from timed import TIMED


def test_the_server_core_imports_neither_aiohttp_asyncio_nor_kubernetes() -> None:
    script = (
        "import sys\n"
        "import kruntimes_core.fake_cluster.apiserver.server\n"
        "import kruntimes_core.fake_cluster.apiserver.encoding\n"
        "print(sorted({'aiohttp', 'asyncio', 'kubernetes'} & set(sys.modules)))\n"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout == "[]\n"


@pytest.mark.benchmark
def test_a_status_patch_does_not_copy_the_spec_and_costs_well_under_a_millisecond() -> None:
    runs = ResourceClient(new_api(), "runs")
    runs.create(run_body(spec={"source": {"inline": "x" * 200_000}}))

    def patch(number: int) -> None:
        status = {"message": str(number), "conditions": [condition_object("Scheduled")]}
        runs.merge("r1", {"status": status}, "status")

    begun = process_time()
    for number in range(200):
        patch(number)
    if TIMED:
        assert (process_time() - begun) / 200 < 0.001
    tracemalloc.start()
    try:
        patch(200)
        assert tracemalloc.get_traced_memory()[1] < 200_000
    finally:
        tracemalloc.stop()
