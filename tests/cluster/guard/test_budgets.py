"""How the guard charges a disruption budget. `tests/e2e` checks the same on real API servers."""

import pytest
from virtual.calls import status

from tests.cluster.guard.scene import conflict, is_dry_run, retired, with_guard
from tests.cluster.scaling.scene import annotate


def before_the_first_real_patch(guard, act):
    async def fault(call):
        if call.method == "PATCH" and not is_dry_run(call):
            guard.transport.faults.remove(fault)
            act()

    guard.transport.faults.append(fault)


def set_ready(site, ready):
    site.change("pods", "py-0", "status", status={"conditions": [{"type": "Ready", "status": str(ready)}]})


@with_guard
async def test_the_budget_is_charged_by_an_eviction_whose_precondition_cannot_match(site, guard):
    metadata = site.get("pods", "py-0")["metadata"]
    assert await guard.evict("py-0") is None
    (options,) = [charge["deleteOptions"] for charge in guard.charges]
    assert list(options) == ["preconditions"]
    assert options["preconditions"]["uid"] != metadata["uid"]
    assert options["preconditions"]["resourceVersion"] == metadata["resourceVersion"]
    # The API server asks the guard about that eviction too.
    calls = len(guard.transport.calls)
    assert (await guard.evict("py-1", **options), len(guard.transport.calls)) == (None, calls)


@with_guard
async def test_a_deletion_is_not_charged_to_the_budget(site, guard):
    assert (await guard.delete("py-0"), guard.charges) == (None, [])


@pytest.mark.parametrize(
    ("response", "code"),
    [
        (status(429, "TooManyRequests", "it would violate the budget"), 429),
        (conflict("poddisruptionbudgets"), 429),
        (status(403, "Forbidden", "no new content because it is being terminated"), 403),
    ],
)
@with_guard
async def test_a_pod_is_not_retired_if_the_budget_cannot_be_charged(site, guard, response, code):
    guard.eviction = response
    refusal = await guard.evict("py-0")
    assert (refusal.code, "grant" in refusal.message, guard.writes) == (code, False, [])
    assert guard.metric("refused_writes_total") == 0


@with_guard
async def test_a_policy_that_refuses_the_guards_eviction_is_explained_and_counted(site, guard):
    guard.eviction = status(403, "Forbidden", "only operators evict")
    refusal = await guard.evict("py-0")
    assert refusal.message.startswith("the kruntimes guard cannot evict the Pod default/py-0")
    assert "(only operators evict). Exempt the guard's ServiceAccount" in refusal.message
    assert (refusal.code, guard.metric("refused_writes_total"), guard.writes) == (429, 1, [])


@with_guard
async def test_a_write_that_is_repeated_is_charged_once(site, guard):
    before_the_first_real_patch(guard, lambda: annotate(site, "py-0", {"a": "heartbeat"}))
    await guard.evict("py-0")
    assert (guard.writes, len(guard.charges), retired(site)) == (["PATCH", "PATCH"], 1, ["py-0"])


@with_guard
async def test_a_pod_that_becomes_ready_meanwhile_is_charged_again(site, guard):
    set_ready(site, False)
    before_the_first_real_patch(guard, lambda: set_ready(site, True))
    await guard.evict("py-0")
    assert len(guard.charges) == 2


@pytest.mark.parametrize("field", ["uid", "resourceVersion"])
@with_guard
async def test_the_preconditions_of_an_eviction_are_enforced(site, guard, field):
    refusal = await guard.evict("py-0", preconditions={field: "1"})
    assert (refusal.code, guard.charges, retired(site)) == (409, [], [])
    await guard.evict("py-0", preconditions={field: site.get("pods", "py-0")["metadata"][field]})
    assert retired(site) == ["py-0"]
