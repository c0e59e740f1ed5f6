"""What an answer of the guard costs, in lines of code. `tox -e benchmarks` also compares times."""

import json
import sys
import time

import pytest
from counting.effort import counted_lines

from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.testing import run_object
from tests.cluster.guard.scene import Replica
from tests.cluster.scaling.scene import on_four_pods, place
from tests.fake_cluster.runtimes.scene import NAMESPACE, passes
from timed import TIMED


def cost_of_a_refusal(stored):
    """Return its lines, and its best time in seconds. Three in ten of the other Runs are active."""
    cost = []

    async def scene(site):
        async def with_more_runs(call):
            if not call.path.endswith("/runs") or "watch" in dict(call.query):
                return None
            page = json.loads(guard.transport.serve(call).body)
            for number in range(stored):
                run = run_object(f"run-{number}", namespace=NAMESPACE)
                run["status"] = {
                    "phase": "Running" if number % 10 < 3 else "Succeeded",
                    "assignedPod": "other",
                }
                page["items"].append(run)
            return Response(200, json.dumps(page).encode())

        async def seconds():
            began = time.process_time()
            assert "the Run long" in (await guard.delete("py-0")).message
            return time.process_time() - began

        place(site, "long", "py-0")
        guard = Replica(site)
        guard.transport.faults.append(with_more_runs)
        await passes(1)
        await seconds()  # the first request also retires the Pod
        with counted_lines() as lines:
            await seconds()
        cost.extend([lines(), min([await seconds() for _ in range(200 if TIMED else 1)])])

    on_four_pods(scene)
    return cost


@pytest.mark.slow
@pytest.mark.benchmark
def test_an_answer_costs_no_more_beside_many_stored_runs():
    few, many = (1_000, 100_000) if TIMED else (10, 1_000)
    (lines, seconds), (more_lines, more_seconds) = cost_of_a_refusal(few), cost_of_a_refusal(many)
    sys.stdout.write(f"\n{many} against {few} Runs: {more_seconds / seconds:.2f} times the time")
    assert more_lines == lines
    assert not TIMED or more_seconds < 1.5 * seconds
