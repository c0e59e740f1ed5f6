"""How the guard responds to an admission request, and what it writes."""

import asyncio

import pytest
from virtual.calls import always, status

from kruntimes_core.cluster.client.lasting_refusal import LASTING_SECONDS
from kruntimes_core.cluster.guard import cache
from kruntimes_core.cluster.guard.admission import HOLD_SECONDS
from kruntimes_core.cluster.scaling import state
from kruntimes_core.model.metadata import RETIRED, UNSCHEDULABLE
from kruntimes_core.model.pod import RUNTIMED_READY
from tests.cluster.guard.scene import REPLICA_SET, Replica, is_alive, make_busy, retired, with_guard
from tests.cluster.scaling.scene import annotations, place, stranger
from tests.fake_cluster.runtimes.scene import passes


@pytest.mark.parametrize("verb", ["delete", "evict"])
@with_guard
async def test_a_busy_pod_is_retired_in_one_write_even_if_the_request_is_repeated(site, guard, verb):
    await make_busy(site)
    other = Replica(site)
    await passes(1)
    refusals = await asyncio.gather(*(getattr(one, verb)("py-0") for one in (guard, other)))
    assert set(refusals) == {
        (
            "py-0 is retired, and the kruntimes guard will delete it when the Run long has ended."
            " Until then it gets only Runs that are tied to it, such as by affinity, and waits for those too."
            " To delete the Pod now, which ends its Runs:"
            " kubectl delete pod py-0 --namespace default --force",
            429,
        )
    }
    assert guard.answered_after == 0
    pod, runtime = site.get("pods", "py-0")["metadata"], site.get("runtimes", "py")["metadata"]
    assert [(one["uid"], one["controller"]) for one in pod["ownerReferences"]] == [(runtime["uid"], True)]
    assert (retired(site), annotations(site, "py-0")) == (["py-0"], {UNSCHEDULABLE: "true"})
    writes = guard.writes
    assert await getattr(guard, verb)("py-0") in refusals
    assert (guard.writes, guard.metric("requests_total", result="refused")) == (writes, 2)


@with_guard
async def test_a_request_for_an_idle_pod_is_allowed_before_the_guard_deletes_it(site, guard):
    assert await guard.delete("py-0") is None
    assert 3 <= guard.answered_after < 5
    await passes(1)
    assert is_alive(site, "py-0")
    # The API server asks again, because the guard has changed the Pod.
    assert (await guard.delete("py-0"), guard.answered_after) == (None, 0)


@with_guard
async def test_a_request_is_refused_if_a_bind_arrives_while_the_guard_waits(site, guard):
    asking = asyncio.create_task(guard.delete("py-0"))
    await passes(2.5)
    place(site, "late", "py-0")
    assert "the Run late" in (await asking).message


@pytest.mark.parametrize("user", [REPLICA_SET, "system:kube-controller-manager"])
@with_guard
async def test_a_replica_set_is_refused_at_once_even_for_an_idle_pod(site, guard, user):
    assert ((await guard.delete("py-0", user)).code, guard.answered_after) == (429, 0)
    assert retired(site) == ["py-0"]
    await passes(7)
    assert guard.metric("deleted_pods_total", reason="empty") == 1


@with_guard
async def test_a_slow_list_does_not_delay_the_response_beyond_the_webhook_timeout(site, guard):
    async def slow(call):
        await passes(30 * call.path.endswith("/runs"))

    guard.transport.faults.append(slow)
    assert "as soon as it is certain" in (await guard.delete("py-0")).message
    assert guard.answered_after == pytest.approx(HOLD_SECONDS, abs=0.2)


@with_guard
async def test_dry_runs_and_requests_for_unguarded_pods_are_allowed_without_a_write(site, guard):
    for number in range(4):
        await make_busy(site, f"py-{number}", f"run-{number}")
    stranger(site)
    site.delete("pods", "py-1")
    assert [await guard.evict("py-1"), await guard.evict("web"), await guard.evict("gone")] == [None] * 3
    assert [await guard.delete("py-0", dryRun=True), await guard.evict("py-0", dryRun=["All"])] == [None] * 2
    site.change(
        "pods", "py-2", "status", status={"conditions": [{"type": "DisruptionTarget", "status": "True"}]}
    )
    assert await guard.delete("py-2") is None
    site.delete("runtimes", "py")
    assert (await guard.delete("py-3"), guard.writes) == (None, [])


@with_guard
async def test_a_request_cannot_pass_off_another_pod_as_a_runtime_pod(site, guard):
    stranger(site)
    forged = {"metadata": {**site.get("pods", "py-0")["metadata"], "name": "web", "resourceVersion": ""}}
    for name in ("", "web", "web/../py-0"):
        assert (
            await guard.guard.admission.review({"namespace": "default", "name": name, "oldObject": forged})
            is None
        )
    assert guard.writes == []


@with_guard
async def test_a_pod_in_an_unwatched_namespace_is_not_retired(site, guard):
    elsewhere = Replica(site, namespaces=["other"])
    assert "does not watch default" in (await elsewhere.delete("py-0")).message
    assert elsewhere.writes == []


@pytest.mark.parametrize("kind", [("get", "runtimes"), ("patch", "pods")])
@with_guard
async def test_a_forbidden_api_call_makes_the_guard_refuse_with_429(site, guard, kind):
    guard.transport.faults.append(
        always(kind, status(403, "Forbidden", 'User "guard" cannot do resource "it"'))
    )
    refusal = await guard.delete("py-0")
    assert (refusal.code, retired(site)) == (429, [])
    assert refusal.message.startswith(f"the kruntimes guard cannot {' '.join(kind)}")


@pytest.mark.parametrize(
    ("kind", "counted"), [(("get", "runtimes"), 0), (("patch", "pods"), 1), (("post", "pods"), 1)]
)
@with_guard
async def test_a_403_of_rbac_gets_advice_and_is_counted_only_if_it_lasts(site, guard, kind, counted):
    async def evict(pod):
        refusal = await guard.evict(pod)
        return "grant the verb" in refusal.message, guard.metric("refused_writes_total")

    forbidden = always(kind, status(403, "Forbidden", 'User "guard" cannot do resource "it"'))
    guard.transport.faults.insert(0, forbidden)
    assert await evict("py-0") == (False, 0)
    await asyncio.sleep(LASTING_SECONDS + 1)
    assert await evict("py-0") == (True, counted)
    guard.transport.faults.remove(forbidden)
    await guard.evict("py-0")
    guard.transport.faults.insert(0, forbidden)
    assert await evict("py-1") == (False, counted)


@pytest.mark.parametrize("code", [400, 403, 422])
@pytest.mark.parametrize("verb", ["delete", "evict"])
@with_guard
async def test_a_policy_that_refuses_the_write_is_explained_and_counted(site, guard, verb, code):
    guard.transport.faults.insert(0, always(("patch", "pods"), status(code, "", "the image is too old")))
    refusal = await getattr(guard, verb)("py-0")
    assert refusal == (
        "the kruntimes guard cannot patch the Pod default/py-0: an admission policy or webhook refuses that"
        " (the image is too old). Exempt the guard's ServiceAccount from it."
        " To delete the Pod now, which ends its Runs: kubectl delete pod py-0 --namespace default --force",
        429,
    )
    assert (guard.metric("refused_writes_total"), guard.charges) == (1, [])


@pytest.mark.parametrize(
    ("name", "labels", "condition", "guarded"),
    [
        ("runtime-py-1", {"runtime": "py"}, RUNTIMED_READY, True),
        ("runtime-py-1", {"runtime": "py", "app": "examined"}, RUNTIMED_READY, True),
        ("runtime-py-1", {"runtime": "py"}, "Ready", False),
        ("runtime-py-1", {}, RUNTIMED_READY, False),
        ("shop-1", {"runtime": "py"}, RUNTIMED_READY, False),
    ],
)
def test_a_pod_without_app_is_known_by_its_label_name_and_heartbeat(name, labels, condition, guarded):
    pod = {
        "metadata": {"name": name, "labels": {**labels, RETIRED: "true"}},
        "status": {"conditions": [{"type": condition, "status": "False"}]},
    }
    assert (cache.decode_pod(pod) is not None) is guarded
    # Otherwise a waiting `drain` would think that somebody has reopened the Pod.
    for_drain = state.decode_pod(pod, with_namespace=False)
    assert bool(for_drain and for_drain.retired) is guarded
