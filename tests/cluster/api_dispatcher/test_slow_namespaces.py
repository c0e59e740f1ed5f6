"""Requests that hang in some namespaces do not hold up the others, although all watches work."""

import asyncio

import pytest
from virtual.calls import cut, target

from tests.cluster.played import scheduler_scene

CROWD = 96
WARNING = "requests are slow in some namespaces"


def hang(site, verbs=("get", "patch")):
    """Let these requests about single Runs reach their time limit, in each namespace but `healthy`."""

    async def fault(call):
        what = target(call)
        if what.namespace != "healthy" and what.name is not None and what.verb in verbs:
            await asyncio.sleep(call.timeout_seconds)
            raise cut()

    site.api.faults.append(fault)


def crowd(site, namespaces=1, prefix="r", **fields):
    runs = [(f"{prefix}-{number}", f"slow-{number % namespaces}") for number in range(CROWD)]
    for name, namespace in runs:
        site.run(name, namespace=namespace, **fields)
    return runs


async def started(site, namespaces=1):
    for namespace in ("healthy", *(f"slow-{number}" for number in range(namespaces))):
        site.pod(uid=f"pod-in-{namespace}", namespace=namespace, runs=2 * CROWD)
    site.start()
    await site.passes(1)


def message(site, name):
    return site.status(name, "healthy").get("message", "")


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("verbs", "namespaces"),
    [(("get", "patch"), 1), (("patch",), 1), (("patch",), 12)],
    ids=["all requests", "a webhook", "a webhook of many namespaces"],
)
@scheduler_scene()
async def test_a_run_is_placed_at_once_while_binds_hang_elsewhere(site, verbs, namespaces):
    await started(site, namespaces)
    hang(site, verbs)
    stuck = crowd(site, namespaces)
    for number in range(6):
        await site.passes(5)
        site.run(f"new-{number}", namespace="healthy")
        await site.passes(0.1)
        assert site.pod_of(f"new-{number}", "healthy") == "py-0"
    assert site.log.count(WARNING) == 1
    site.api.faults.clear()
    await site.passes(30)
    assert all(site.pod_of(*run) for run in stuck)


@pytest.mark.heavy
@scheduler_scene()
async def test_backlogs_that_begin_to_hang_together_delay_a_run_only_once(site):
    await started(site, 4)
    hang(site, ["patch"])
    for number in range(4 * CROWD):
        site.run(f"r-{number:03}", namespace=f"slow-{number // CROWD}")
    for number, seconds in enumerate([4, *[0.1] * 5]):
        await site.passes(5 if number else 1)
        site.run(f"new-{number}", namespace="healthy")
        await site.passes(seconds)
        assert site.pod_of(f"new-{number}", "healthy") == "py-0"


@scheduler_scene()
async def test_a_message_is_written_and_corrected_while_messages_hang_elsewhere(site):
    await started(site)
    hang(site)
    crowd(site, runtime="absent")
    await site.passes(9.5)
    for name in ("first", "second"):
        site.run(name, namespace="healthy", runtime="absent", requests={"gpu": 1})
    await site.passes(1.5)
    assert "waiting" in (before := message(site, "second"))
    site.pod("other", namespace="healthy", runtime="absent")
    await site.passes(35)
    assert message(site, "second") == message(site, "first") != before


@scheduler_scene(in_flight=1)
async def test_with_one_request_at_a_time_a_write_waits_only_for_the_one_in_flight(site):
    await started(site)
    hang(site)
    crowd(site)
    await site.passes(5)
    site.run("fits", namespace="healthy")
    await site.passes(4)
    assert site.pod_of("fits", "healthy") == "py-0"
    site.run("waits", namespace="healthy", runtime="absent")
    await site.passes(5)
    assert "waiting" in message(site, "waits")


@pytest.mark.heavy
@scheduler_scene()
async def test_a_namespace_may_use_all_requests_again_once_it_has_recovered(site):
    await started(site)
    hang(site)
    crowd(site)
    await site.passes(5)
    assert site.scheduler.dispatcher.in_flight == 24
    site.api.faults.clear()
    await site.passes(20)
    hang(site)
    crowd(site, prefix="later")
    await site.passes(1)
    assert site.scheduler.dispatcher.in_flight == 32
    # No other namespace had a response, so it may have been the whole API server.
    assert WARNING not in site.log
