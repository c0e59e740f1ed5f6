"""How much longer a fresh Run waits because of the recheck, in virtual time."""

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.cluster.scheduler.timed_hooks import ROUND_SECONDS, TimedCluster, now, takes
from timed import TIMED

CLASSES = 1_000 if TIMED else 4
PODS = 500 if TIMED else 5
FRESH_RUNS_A_ROUND = 400 if TIMED else 6
NO = Reject("Closed")


def arrivals():
    """Yield the moments at which fresh Runs arrive, during the first three intervals of the recheck.

    They are densest at the beginning of an interval, when the release and the sweep need the thread too.
    """
    for began in (ROUND_SECONDS, 2 * ROUND_SECONDS, 3 * ROUND_SECONDS):
        for number in range(FRESH_RUNS_A_ROUND):
            yield began + 0.001 + 0.097 * number + 0.0016 * number**2


def measure(filter_seconds, round_seconds):
    """Return the wait of each fresh Run, and the number of the calls that the recheck made."""

    def filter_(pod, state):
        # A plan that called a filter of 20 ms for all Pods would time out, so the filter becomes slow later.
        takes(filter_seconds if now() >= ROUND_SECONDS else 0)
        return None if state is None else NO

    async def scene(site):
        for number in range(PODS):
            site.pod(f"py-{number}")
        for number in range(CLASSES):
            site.run(f"waiting-{number}", labels={"team": str(number)})
        # The fresh Runs have their own Runtime in the same profile, so that placing them wakes no class.
        site.pod("other-0", runtime="other", runs=10_000)
        await site.until(ROUND_SECONDS - 10)
        await site.wait_of("first", runtime="other")
        assert len(site.calls()) == CLASSES * PODS + 1
        waits = []
        for number, moment in enumerate(arrivals()):
            await site.until(moment)
            waits.append(await site.wait_of(f"fresh-{number}", runtime="other"))
        await site.until(4 * ROUND_SECONDS - 1)
        assert site.errors == []
        return waits, len(site.repeated_calls())

    plugin = fake_plugin(reasons=["Closed"], prefilter=lambda labels: labels.get("team"), filter=filter_)
    return play(profiles_of(*supplied_plugins(), plugin), scene, on=TimedCluster, round_seconds=round_seconds)


@pytest.mark.heavy
@pytest.mark.benchmark
@pytest.mark.parametrize("filter_seconds", [0, 0.001, 0.02])
def test_a_fresh_run_waits_at_most_30_ms_longer_than_without_the_recheck(filter_seconds):
    usual_waits, no_calls = measure(filter_seconds, round_seconds=100_000)
    waits, calls = measure(filter_seconds, ROUND_SECONDS)

    longer = max(wait - usual for wait, usual in zip(waits, usual_waits, strict=True))
    print(f"{len(waits)} Runs: up to {longer * 1000:.0f} ms longer, beside {calls} calls")  # noqa: T201
    assert longer <= 0.03
    assert no_calls == 0
    # Either three rounds have ended, or the recheck has used nearly all of its tenth of three intervals.
    assert calls == 3 * CLASSES * PODS or calls * filter_seconds > 0.09 * 3 * ROUND_SECONDS
