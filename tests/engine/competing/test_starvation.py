"""A large Run starts although the small Runs of its tenant keep that tenant's share high."""

from tests.engine.competing.hosts import backfill, fair_share, holds, host_with, placed, submit


def test_a_run_that_its_tenant_passes_holds_a_pod_of_large_runs():
    host = host_with(backfill(), fair_share())
    host.pod("py-small", runs=100, capacity={"cpu": "2"})
    for name, tenant in (("rival-0", "rival"), ("large", "mixed"), ("rival-1", "rival")):
        submit(host, name, 8, tenant=tenant)
        assert holds(host) == {}
    submit(host, "small", 2, tenant="mixed")
    assert holds(host) == {"large": "py-0"}
    host.end("rival-0")
    assert placed(host) == ["rival-0", "small", "large"]
