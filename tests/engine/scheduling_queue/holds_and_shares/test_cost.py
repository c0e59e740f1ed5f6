"""The work for a freed slot does not grow with the number or the variety of the waiting Runs."""

import pytest

from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, fair_share
from tests.engine.scheduling_queue.holds_and_shares.streams import Competition, runs


def plans_for_a_slot(plugins, arrivals, seconds, **pods):
    competition = Competition(plugins, arrivals, **pods)
    competition.advance(0)
    before = competition.plans
    competition.advance(seconds)
    ended = sum(run.end is not None and run.end <= seconds for run in competition.runs)
    assert ended >= 10
    return (competition.plans - before) / ended


def one(number, tenant="a", timeout=None, **request):
    """A Run that waits from the beginning. Few Runs end at the same time."""
    return runs(tenant, [0], 1 + number * 37 % 100 / 100, timeout, **request)[0]


VARIETIES = {
    "tenants": lambda n, kind: one(n, f"t{kind}", cpu=1),
    "requests": lambda n, kind: one(n, cpu=1, memory=1 + kind),
    "requests that fill the memory": lambda n, kind: one(n, memory=10_000 + kind),
    "timeouts": lambda n, kind: one(n, timeout=20 + kind, cpu=8 if n == 20 else 1),
}


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("variety", "plugins"),
    [
        ("tenants", (fair_share,)),
        ("tenants", (fair_share, backfill)),
        ("requests", ()),
        ("requests that fill the memory", ()),
        ("requests", (fair_share, backfill)),
        ("timeouts", (backfill,)),
    ],
)
def test_the_plans_for_a_freed_slot_do_not_grow_with_the_variety_of_what_waits(variety, plugins):
    def plans(kinds):
        arrivals = [VARIETIES[variety](n, n % kinds) for n in range(max(kinds, 200))]
        return plans_for_a_slot([make() for make in plugins], arrivals, 4, pods=2, cpu=8, memory=89_000)

    few, many = plans(50), plans(1_000)
    assert many <= 1.25 * few
    assert many < 10


def test_the_plans_for_a_freed_slot_do_not_grow_with_the_kinds_of_runs_that_queue_for_a_gpu():
    def plans(kinds):
        arrivals = [runs("a", [0], 100, gpu=1, memory=1 + n)[0] for n in range(kinds)]
        arrivals += [one(n, cpu=1) for n in range(60)]
        return plans_for_a_slot([backfill()], arrivals, 3, pods=2, cpu=8, gpu=1, memory=89_000)

    assert plans(100) <= plans(5)


@pytest.mark.heavy
def test_the_plans_for_a_freed_slot_do_not_grow_with_the_holds():
    def plans(holds):
        """Each Pod has a Run that outlasts the test, and a stream of short Runs fills the gaps."""
        arrivals = runs("long", [0] * 32, 100, 100, cpu=5) + runs("large", [0] * holds, 5, cpu=8)
        arrivals += [one(n, timeout=3, cpu=3) for n in range(200)]
        return plans_for_a_slot([backfill(maxHolds=holds)], arrivals, 3, pods=32, cpu=8)

    # With many holds, nearly each freed slot is on a held Pod, and its holder is tried too.
    assert plans(32) <= plans(2) + 2


@pytest.mark.heavy
@pytest.mark.parametrize("limit", [None, 1], ids=["shares", "limits"])
def test_the_plans_for_a_freed_slot_do_not_grow_with_the_waiting_runs(limit):
    tenants = [f"t{n}" for n in range(50)]

    def plans(waiting):
        # No two Runs have the same timeout, and a large one of each tenant makes holds matter.
        arrivals = [
            run._replace(duration=1 + n % 97 / 10, timeout=20 + n)
            for n in range(waiting)
            for run in runs(tenants[n % 50], [0], 1, cpu=4 if n // 50 == 1 else 1)
        ]
        limits = {name: {"runs": limit} for name in tenants if limit}
        return plans_for_a_slot([backfill(), fair_share(limits=limits)], arrivals, 2, pods=8, cpu=8)

    few, many = plans(500), plans(10_000)
    assert many <= 1.1 * few
    assert many < 5 * len(tenants)
