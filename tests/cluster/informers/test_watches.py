"""Watches that go silent, expire, send malformed data or end are resumed without a flood of requests."""

import re

import pytest
from virtual.calls import always, cut, line, one_by_one, status
from virtual.scheduler_cluster import SchedulerCluster

from scraping import scraped
from tests.cluster.informers.scene import started
from tests.cluster.played import scheduler_scene

NAMESPACE = "team-a"


@pytest.mark.parametrize("plural", ["runs", "pods"])
@scheduler_scene()
async def test_a_half_open_watch_is_found_within_a_minute(site: SchedulerCluster, plural: str) -> None:
    await started(site, runs=2)
    silent = next(stream for stream in site.api.streams if stream.plural == plural)
    silent.silence()
    if plural == "pods":
        site.pod("js-0", runtime="js")
    site.run("r1", runtime="js" if plural == "pods" else "py")
    await site.passes(20)
    assert site.pod_of("r1") is None
    await site.passes(40)
    assert site.pod_of("r1") is not None


@scheduler_scene()
async def test_the_age_of_the_last_watch_event_is_visible(site: SchedulerCluster) -> None:
    await started(site)
    for stream in site.api.streams:
        stream.silence()
    await site.passes(30)
    shown = scraped(site.scheduler.metrics).decode()
    ages = re.findall(r'watch_event_age_seconds{resource="(\w+)"} ([0-9.]+)', shown)
    assert {resource for resource, _ in ages} == {"runs", "pods", "persistentworkspaces"}
    assert all(float(age) > 25 for _, age in ages)


GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"}


@pytest.mark.parametrize("form", ["event", "answer"])
@scheduler_scene()
async def test_an_expired_version_causes_a_new_list_but_no_flood_of_lists(
    site: SchedulerCluster, form: str
) -> None:
    await started(site)
    lists = site.api.count("list", "runs")
    if form == "event":
        stream = site.api.stream_of("runs")
        stream.inject(line("ERROR", GONE))
    else:
        site.api.oldest = 10**9
        for one in site.api.streams:
            one.cut()
    await site.passes(30)
    again = site.api.count("list", "runs") - lists
    assert again == 1 if form == "event" else 1 < again < 20
    site.api.oldest = 0
    site.run("r1")
    await site.passes(5)
    assert site.pod_of("r1") == "py-0"


@scheduler_scene()
async def test_an_error_event_is_logged_and_the_watch_resumes_without_a_list(site: SchedulerCluster) -> None:
    await started(site)
    lists, watches = site.api.count("list", "runs"), site.api.count("watch", "runs")
    stream = site.api.stream_of("runs")
    stream.inject(line("ERROR", {"kind": "Status", "code": 500, "message": "etcd hiccup"}))
    site.run("r1")
    await site.passes(2)
    assert site.pod_of("r1") == "py-0"
    assert site.api.count("list", "runs") == lists
    assert site.api.count("watch", "runs") == watches + 1
    assert "etcd hiccup" in site.log


@scheduler_scene()
async def test_a_bookmark_advances_the_version_and_adds_no_run(site: SchedulerCluster) -> None:
    await started(site)
    stream = site.api.stream_of("runs")
    site.server.api.store.version = 5000
    stream.inject(line("BOOKMARK", {"kind": "Run", "metadata": {"resourceVersion": "5000"}}))
    await site.passes(1)
    stream.cut()
    await site.passes(1)
    call = [call for _, what, call in site.api.calls if what.kind == ("watch", "runs")][-1]
    assert dict(call.query)["resourceVersion"] == "5000"
    assert site.scheduler.engine.sizes["runs"] == 0


@scheduler_scene()
async def test_unknown_event_types_are_ignored_and_logged_once(site: SchedulerCluster) -> None:
    await started(site)
    stream = site.api.stream_of("runs")
    strange = {"metadata": {"name": "x", "namespace": NAMESPACE, "uid": "u", "resourceVersion": "9000"}}
    stream.inject(line("SHUFFLED", strange) + line("DREAMT", strange) + b"\n" + b"\r\n")
    site.run("r1")
    await site.passes(1)
    assert site.pod_of("r1") == "py-0"
    assert site.log.count("unknown type") == 1


@pytest.mark.parametrize(
    "nonsense", [b"no json\n", b'{"type": "ADDED"}\n', b"[]\n", b'{"type": 1, "object": {}}\n', b"\xff\n"]
)
@scheduler_scene()
async def test_a_malformed_watch_event_is_logged_and_the_watch_recovers(
    site: SchedulerCluster, nonsense: bytes
) -> None:
    await started(site)
    stream = site.api.stream_of("runs")
    stream.inject(nonsense)
    site.run("r1")
    await site.passes(2)
    assert site.pod_of("r1") == "py-0"
    assert "an event cannot be read" in site.log


@scheduler_scene()
async def test_objects_with_malformed_metadata_do_not_stop_scheduling(site: SchedulerCluster) -> None:
    await started(site)
    for stream in site.api.streams:
        for strange in (
            line("ADDED", {"metadata": []}),
            line("DELETED", {"metadata": None}),
            line("MODIFIED", {"metadata": {"name": 5, "resourceVersion": 7}}),
        ):
            stream.inject(strange)
    site.run("r1")
    await site.passes(2)
    assert site.pod_of("r1") == "py-0"


@scheduler_scene()
async def test_watches_that_keep_ending_at_once_are_restarted_with_backoff(site: SchedulerCluster) -> None:
    site.pod("py-0", runs=1)
    site.api.ended_at_once.add("runs")
    site.start()
    await site.passes(60)
    watches = [dict(call.query) for _, what, call in site.api.calls if what.kind == ("watch", "runs")]
    assert {query["timeoutSeconds"] for query in watches} == {"40"}
    assert 10 < len(watches) < 40
    assert site.api.count("list", "runs") <= 1 + len(watches) // 3
    site.run("r1")
    await site.passes(6)
    assert site.pod_of("r1") == "py-0"


@pytest.mark.parametrize(
    "end", [b"no json\n", line("ERROR", {"kind": "Status", "code": 500}), None], ids=["junk", "error", "end"]
)
@scheduler_scene()
async def test_the_informer_lists_again_if_every_watch_from_one_version_ends_at_once(site, end):
    await started(site)
    served = site.api.stream

    async def stream(call):
        yield b""
        if end is not None:
            yield end

    stuck = next(call for _, what, call in site.api.calls if what.kind == ("watch", "runs"))
    site.api.stream = lambda call: stream(call) if call == stuck else served(call)
    site.api.stream_of("runs").cut()
    await site.passes(0.01)
    site.run("r1")
    await site.passes(5)
    assert site.pod_of("r1") == "py-0"
    assert site.api.count("list", "runs") == 2


@pytest.mark.parametrize("fate", [cut(), status(429, retry_after="1")])
@scheduler_scene()
async def test_a_watch_resumes_without_a_list_after_the_server_was_down_or_busy(site, fate):
    await started(site)
    site.api.faults.append(one_by_one(("watch", "runs"), *[fate] * 6))
    site.api.stream_of("runs").cut()
    site.run("r1")
    await site.passes(30)
    assert site.pod_of("r1") == "py-0"
    assert site.api.count("list", "runs") == 1


@scheduler_scene()
async def test_a_watch_continues_if_the_resource_version_check_fails(site):
    await started(site)
    site.api.faults.append(always(("version", "runs"), status(503)))
    await site.passes(50)
    site.run("r1")
    await site.passes(1)
    assert site.api.count("version", "runs") == 1
    assert site.pod_of("r1") == "py-0"
    assert site.why_not_ready() == []


@scheduler_scene()
async def test_broken_watches_cause_no_list_if_those_between_them_have_events(site):
    await started(site)
    for number in range(8):
        if number % 2:
            site.run(f"r{number}")
        await site.passes(1)
        site.api.stream_of("runs").cut()
        await site.passes(5)
    assert site.api.count("list", "runs") == 1


@scheduler_scene()
async def test_watches_that_end_early_cause_no_list_if_they_have_events(site):
    await started(site)
    for number in range(5):
        site.run(f"r{number}")
        await site.passes(0.1)
        site.api.stream_of("runs").end()
        while site.api.count("watch", "runs") < number + 2:
            await site.passes(0.1)
    assert site.api.count("list", "runs") == 1


@scheduler_scene()
async def test_the_version_is_checked_after_a_watch_that_had_events_but_ended_early(site):
    await started(site)
    site.run("r1")
    await site.passes(10)
    site.api.stream_of("runs").end()
    await site.passes(5)
    assert site.api.count("version", "runs") == 1
