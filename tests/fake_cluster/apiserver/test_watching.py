"""Watches without a network: where they start, which events they send, and when they expire."""

import pytest

from embedded.api import ResourceClient, new_api, refusal, told
from embedded.bodies import namespace_body, pod_body, run_body
from kruntimes_core.fake_cluster.apiserver.requests import ListOptions


@pytest.fixture
def runs() -> ResourceClient:
    return ResourceClient(new_api(), "runs")


def version(runs: ResourceClient) -> str:
    return str(runs.api.store.version)


def test_a_watch_from_a_version_sends_only_later_events(runs: ResourceClient) -> None:
    runs.create(run_body("old"))
    watch = runs.watch(resource_version=version(runs))
    assert told(watch) == []
    runs.create(run_body("new"))
    runs.merge("new", {"status": {"phase": "Running"}}, "status")
    runs.delete("old")
    assert told(watch) == [("ADDED", "new"), ("MODIFIED", "new"), ("DELETED", "old")]
    assert told(watch) == []


def test_a_watch_sends_no_events_of_other_kinds_or_namespaces(runs: ResourceClient) -> None:
    ResourceClient(runs.api, "namespaces").create(namespace_body("other"))
    watch = runs.watch(resource_version=version(runs))
    everywhere = runs.api.watch(
        runs.resource, None, ListOptions(resource_version=version(runs)), lambda: None
    )
    ResourceClient(runs.api, "pods").create(pod_body())
    runs.api.create(runs.resource, "other", run_body("x"))
    assert told(watch) == []
    assert told(everywhere) == [("ADDED", "x")]


def test_a_watch_from_a_compacted_version_gives_410(runs: ResourceClient) -> None:
    start = version(runs)
    runs.create(run_body())
    runs.api.store.forget()
    error = refusal(lambda: runs.watch(resource_version=start))
    assert (error.code, error.reason) == (410, "Expired")
    assert error.message == f"too old resource version: {start} ({version(runs)})"


def test_an_up_to_date_watch_survives_compaction(
    runs: ResourceClient,
) -> None:
    watch = runs.watch(resource_version=version(runs))
    ResourceClient(runs.api, "pods").create(pod_body())
    runs.api.store.forget()
    assert told(watch) == []
    runs.create(run_body())
    assert told(watch) == [("ADDED", "r1")]


def test_the_version_of_a_watch_advances_with_writes_to_other_kinds(runs: ResourceClient) -> None:
    watch = runs.watch(resource_version=version(runs))
    ResourceClient(runs.api, "pods").create(pod_body())
    assert (watch.pending(), watch.version) == ([], runs.api.store.version)


def test_a_watch_that_falls_behind_the_history_gives_410() -> None:
    runs = ResourceClient(new_api(history_limit=3), "runs")
    watch = runs.watch(resource_version=version(runs))
    for number in range(4):
        runs.create(run_body(f"r{number}"))
    assert refusal(watch.pending).code == 410


def test_a_watch_from_a_future_version_sends_only_events_after_it(runs: ResourceClient) -> None:
    watch = runs.watch(resource_version=str(runs.api.store.version + 1))
    runs.create(run_body("a"))
    assert told(watch) == []
    runs.create(run_body("b"))
    assert told(watch) == [("ADDED", "b")]


def test_the_listener_is_called_for_its_kind_until_the_watch_is_closed(runs: ResourceClient) -> None:
    called: list[int] = []
    options = ListOptions(resource_version=version(runs))
    watch = runs.api.watch(runs.resource, "team-a", options, lambda: called.append(1))
    runs.create(run_body("a"))
    ResourceClient(runs.api, "pods").create(pod_body())
    assert called == [1]
    watch.close()
    runs.create(run_body("b"))
    assert called == [1]


def test_a_recreated_object_gives_a_deleted_event_and_then_an_added_event(runs: ResourceClient) -> None:
    first = runs.create(run_body())
    watch = runs.watch(resource_version=version(runs))
    runs.delete("r1")
    second = runs.create(run_body())
    events = watch.pending()
    uids = [event.stored.object["metadata"]["uid"] for event in events]
    assert [event.type for event in events] == ["DELETED", "ADDED"]
    assert uids == [first["metadata"]["uid"], second["metadata"]["uid"]]
