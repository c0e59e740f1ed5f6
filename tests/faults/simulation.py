"""`run(seed)`: one history of the whole scheduler under faults. `shrink` finds the faults that matter."""

import asyncio
import traceback
from collections.abc import Sequence
from dataclasses import replace

from tests.faults.cluster import FaultCluster
from tests.faults.deployment import Deployment
from tests.faults.injector import Injector
from tests.faults.loop import SharedLoop, SpinError, now
from tests.faults.record import Record, Result, Violation
from tests.faults.recovery import Recovery
from tests.faults.scenario import Scenario, draw


def run(seed: int, only: Sequence[int] | None = None) -> Result:
    """Simulate a seed. only: the places, in the seed's list, of the faults to keep."""
    scenario = draw(seed)
    if only is not None:
        scenario = replace(scenario, faults=tuple(scenario.faults[place] for place in only))
    return run_scenario(scenario)


def run_scenario(scenario: Scenario) -> Result:
    """Simulate a scenario, which need not come from a seed."""
    record = Record(scenario)
    with asyncio.Runner(loop_factory=SharedLoop) as runner:
        try:
            runner.run(_simulate(record))
        except SpinError as error:
            record.result.violations.append(Violation("spin", str(error)))
        result = replace(record.result)
        record.result = Result(scenario)  # what happens while all is torn down does not count
    return result


async def _simulate(record: Record) -> None:
    def failed(loop: object, context: dict) -> None:
        # Only for callbacks: when a forgotten task is reported depends on the garbage collector.
        if "handle" in context:
            record.broken("crash", "".join(traceback.format_exception(context["exception"])))

    asyncio.get_running_loop().set_exception_handler(failed)
    cluster = FaultCluster(record)
    deployment = Deployment(record, cluster)
    injector = Injector(record, cluster, deployment)
    cluster.begin()
    try:
        async with asyncio.TaskGroup() as group:
            endless = [group.create_task(cluster.operate()), group.create_task(deployment.keep())]
            await cluster.submit_runs()
            while now() <= (over_at := max(injector.over_at, record.hung_until)):
                await asyncio.sleep(over_at - now() + 1)
            record.note("the faults have stopped")
            await Recovery(record, cluster, deployment).check()
            for task in endless:
                task.cancel()
    finally:
        for replica in deployment.all.values():
            replica.network.dead = True
            replica.running.cancel()
            replica.process.resume()
            for thread in replica.worker.threads:
                thread.unwind()


def shrink(seed: int, rules: set[str]) -> list[int]:
    """The places of faults that still break one of these rules, and of which none can be left out."""
    kept = list(range(len(draw(seed).faults)))
    while True:
        before = kept
        for place in reversed(before):
            fewer = [one for one in kept if one != place]
            if run(seed, fewer).rules & rules:
                kept = fewer
        if kept == before:
            return kept


def report(result: Result) -> str:
    """For a seed that failed: what was broken, the faults that it takes, and how to see it again."""
    seed = result.scenario.seed
    kept = shrink(seed, result.rules)
    shrunk = run(seed, kept)
    return "\n".join(
        [
            f"seed {seed} fails with {len(kept)} of its {len(result.scenario.faults)} faults:",
            *(f"  {fault}" for fault in shrunk.scenario.faults),
            *(f"  {violation}" for violation in shrunk.violations[:3]),
            f"replay: python -m tests.faults --replay {seed} --only {','.join(map(str, kept)) or 'none'}",
        ]
    )
