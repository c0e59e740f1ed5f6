"""A small workload for each rule of shares."""

from statistics import mean

import pytest

from kruntimes_core import LabelSet
from kruntimes_core.simulation.workload import Arrival, RunTemplate
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, fair_share
from tests.engine.scheduling_queue.holds_and_shares.streams import played, runs, steady


def test_a_heavy_tenant_gets_its_weight_beside_more_tenants_than_slots():
    light = [steady(f"t{n}", 0.5, 10, 0, 400) for n in range(6)]
    result = played(400, [fair_share(weights={"a": 12})], steady("a", 4, 10, 0, 400), *light, runs=4)
    assert result.share("a", since=100) == pytest.approx(2 / 3, abs=0.05)


@pytest.mark.heavy
def test_weights_apply_even_with_only_two_slots():
    streams = steady("a", 1, 5, 0, 500), steady("b", 2, 5, 0, 500)
    result = played(500, [fair_share(weights={"b": 7})], *streams, runs=2)
    assert result.share("a", since=100) == pytest.approx(1 / 8, abs=0.04)


@pytest.mark.parametrize(
    "earlier", [[], runs("new", [0], 1, gpu=1)], ids=["newcomer", "has a Run that never fits"]
)
def test_a_tenant_earns_no_credit_while_it_uses_nothing(earlier):
    streams = steady("old", 4, 8, 0, 400), steady("new", 4, 8, 300, 400), earlier
    assert played(380, [fair_share()], *streams, runs=4).share("new", 300) == pytest.approx(0.5, abs=0.1)


def test_usage_is_not_charged_while_no_run_waits():
    calm = runs("a", range(0, 290, 10), 29) + runs("b", [0], 300)
    streams = calm, steady("a", 4, 8, 300, 400), steady("b", 4, 8, 300, 400)
    assert played(380, [fair_share()], *streams, runs=4).share("a", 300) == pytest.approx(0.5, abs=0.1)


def test_hours_of_use_leave_a_debt_of_minutes():
    streams = runs("a", [0] * 3, 20_000), steady("b", 4, 400, 1, 9_000), runs("a", [20_050], 5)
    result = played(24_000, [fair_share()], *streams, steady("b", 4, 400, 19_000, 24_000), runs=4)
    assert result.waits("a")[-1] < 900


def test_a_light_tenant_waits_briefly_beside_a_flood_and_very_long_runs():
    streams = (
        runs("stays", [0] * 2, 9_000),
        steady("flood", 3, 10, 1, 600),
        runs("light", range(400, 560, 20), 1),
    )
    assert mean(played(600, [fair_share()], *streams, runs=4).waits("light")) < 10


def test_weights_apply_to_the_slots_that_very_long_runs_leave():
    streams = [runs(tenant, range(1, 900, 6), 10) for tenant in "ab"]
    used = played(900, [fair_share(weights={"a": 3})], runs("c", [0] * 4, 9_000), *streams, runs=6).slots(200)
    assert used["a"] / used["b"] == pytest.approx(3, abs=0.6)


def test_tenants_that_come_only_once_do_not_starve_a_steady_one():
    passing = [runs(f"once{n}", [n * 1.8], 4) for n in range(160)]
    assert played(280, [fair_share()], steady("a", 1, 4, 0, 280), *passing, runs=2).slots(since=80)["a"] > 0


@pytest.mark.parametrize(("cpu", "start"), [(2, 10), (4, 30)])
def test_a_tenant_with_a_cost_goes_first_once_it_is_behind_by_half_a_minute_of_that_cost(cpu, start):
    """Whenever the GPU is free, `rival` uses nothing. `a` falls behind by 1 - cpu / 8 each second."""
    streams = runs("rival", [0] * 50, 1, gpu=1), runs("a", [0], 9_000, cpu=cpu), runs("a", [0.5], 1, gpu=1)
    result = played(40, [backfill(), fair_share()], *streams, cpu=8, gpu=1)
    assert result.waits("a")[-1] == pytest.approx(start, abs=1.5)


def test_a_tenant_that_keeps_starting_other_runs_gets_past_a_queue_for_the_only_gpu():
    others = runs("grey", [0] * 50, 1, gpu=1), runs("red", [0.3 + 5 * n for n in range(9)], 5, cpu=4)
    assert (
        max(played(45, [fair_share()], *others, runs("red", [0.5], 1, gpu=1), cpu=8, gpu=1).waits("red")) < 35
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("resources", "tenant", "starts"), [(None, "red", False), (["gpu"], "red", True), (None, "own", True)]
)
def test_the_manuals_remedies_help_a_run_that_starves_behind_long_gpu_runs(resources, tenant, starts):
    queues = [steady(name, 1, 1_800, 0, 18_000, gpu=1) for name in "abc"]
    builds = runs("red", range(1, 18_000, 125), 150, cpu=1), runs("flood", range(1, 18_000, 60), 300, cpu=1)
    train = runs(tenant, [2_700], 1_800, gpu=1)[0]._replace(name="train")
    seconds = 7_000 if starts else 18_000
    result = played(seconds, [fair_share(resources=resources)], *queues, *builds, [train], cpu=4, gpu=1)
    assert (result.wait_of("train") is not None) == starts


@pytest.mark.slow
def test_a_tenant_at_its_limit_does_not_let_a_newcomer_shut_the_others_out():
    streams = steady("limited", 1.2, 60, 0, 3_000), steady("old", 7, 60, 0, 3_000)
    shares = fair_share(limits={"limited": {"runs": 1}})
    used = played(2_600, [shares], *streams, steady("new", 7, 60, 2_000, 3_000), runs=8).slots(since=2_000)
    assert used["old"] > 2.5


def test_an_urgent_run_gets_the_next_slot_of_its_tenant():
    urgent = Arrival(40, 1, "urgent", RunTemplate(labels=LabelSet({"tenant": "a", "priority": "2"})))
    streams = steady("a", 2, 15, 0, 150), steady("b", 2, 2, 0, 100), [urgent]
    assert played(100, [fair_share(), active_plugin("FairQueue")], *streams, runs=2).wait_of("urgent") < 30


@pytest.mark.heavy
def test_tiny_runs_do_not_raise_the_share_that_a_tenant_gets_through_holds():
    large = runs("a", [1] * 30, 60, 90, cpu=4)
    small = [run._replace(timeout=30) for run in steady("b", 8, 20, 0, 600, cpu=1)]
    tiny = runs("a", range(2, 600, 15), 0.1, 1)
    used = played(600, [fair_share(), backfill()], small, large, tiny, pods=2, cpu=4).slots(since=60)
    assert 4 * used["a"] / (4 * used["a"] + used["b"]) == pytest.approx(0.5, abs=0.12)


@pytest.mark.heavy
def test_capacity_that_a_limited_tenant_cannot_use_is_shared_by_weight():
    shares = fair_share(weights={"a": 50, "b": 3}, limits={"a": {"runs": 2}})
    used = played(300, [shares], *(steady(t, 4, 12, 0, 300) for t in "abc"), runs=6).slots(since=60)
    assert used["a"] <= 2.001
    assert [used[tenant] for tenant in "abc"] == pytest.approx([2, 3, 1], abs=0.3)
