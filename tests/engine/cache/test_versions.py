"""Nothing older than what was seen changes state; versions are ordered as integers."""

from collections.abc import Callable

import pytest

from harness import SteppedScheduler
from kruntimes_core.engine import events
from kruntimes_core.engine.api_calls import Found
from kruntimes_core.testing import pod_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS, WORKSPACES, ObjectTracker


def pod_event(scheduler: SteppedScheduler, **fields: object) -> events.PodObserved:
    observation = scheduler.server.decoder.pod(pod_object(**fields))  # type: ignore[arg-type]
    assert observation is not None
    return events.PodObserved(observation)


@pytest.mark.parametrize(
    ("first", "then", "counts"), [("100", "99", False), ("100", "101", True), ("9", "10", True)]
)
def test_a_pod_event_is_ignored_if_its_version_is_numerically_smaller(
    scheduler: SteppedScheduler, first: str, then: str, counts: bool
) -> None:
    scheduler.tell(pod_event(scheduler, version=first, ready=False))
    scheduler.tell(pod_event(scheduler, version=then, ready=True))
    assert scheduler.pods()["py-0"].available is counts


@pytest.mark.parametrize(
    ("uid", "version", "known", "is_gone"),
    [
        pytest.param("former", "8", "9", False, id="a former Pod"),
        pytest.param("former", "", "v9", False, id="a former Pod, no version"),
        pytest.param("former", "v8", "v9", False, id="a former Pod, no order"),
        pytest.param("this", "", "v9", True, id="this Pod, no version"),
        pytest.param("this", "v8", "v9", True, id="this Pod, no order"),
        pytest.param("", "10", "9", True, id="no UID: the Pod that bears the name"),
    ],
)
def test_a_deletion_removes_a_pod_only_if_the_uid_matches_or_is_empty(
    scheduler: SteppedScheduler, uid: str, version: str, known: str, is_gone: bool
) -> None:
    scheduler.tell(pod_event(scheduler, uid="former", version=known.replace("9", "5")))
    scheduler.tell(pod_event(scheduler, uid="this", version=known))
    scheduler.tell(events.PodGone(namespace=NAMESPACE, name="py-0", uid=uid, version=version))
    assert ("py-0" not in scheduler.pods()) is is_gone
    assert is_gone or scheduler.pods()["py-0"].uid == "this"


def test_a_pod_that_a_list_does_not_have_is_gone_unless_it_is_newer_than_the_list(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.tell(pod_event(scheduler, name="old", version="5"))
    scheduler.tell(pod_event(scheduler, name="new", version="50"))
    scheduler.tell(events.PodsListed(observations=(), version="20"))
    assert "old" not in scheduler.pods()
    assert scheduler.pods()["new"].name == "new"


def test_a_list_of_one_namespace_removes_no_pod_of_another(scheduler: SteppedScheduler) -> None:
    scheduler.tell(pod_event(scheduler, namespace="team-b", version="5"))
    scheduler.tell(events.PodsListed(observations=(), version="20", namespace=NAMESPACE))
    assert "py-0" in scheduler.pods("team-b")


def test_an_older_observation_of_a_run_changes_nothing(scheduler: SteppedScheduler) -> None:
    """A Run that was seen running is not queued again when a list or a read shows an older state."""
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    before = scheduler.server.list(RUNS)
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", None)
    cycles = scheduler.cycles
    scheduler.relist(RUNS, listing=before)
    scheduler.settle()
    scheduler.advance(25)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", None)
    assert scheduler.cycles == cycles


def test_a_list_from_before_the_response_to_an_own_bind_does_not_undo_it(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.observe()
    before = scheduler.server.list(RUNS)
    scheduler.watches.pause(RUNS)
    scheduler.settle()
    scheduler.relist(RUNS, listing=before)
    scheduler.run("r2")
    scheduler.watches.resume(RUNS)
    scheduler.settle()
    assert scheduler.server.invariants.binds == {("uid-r1", 1): 1}
    assert scheduler.pod_of("r2") is None


def test_non_numeric_versions_still_give_correct_placements(
    make_scheduler: Callable[..., SteppedScheduler],
) -> None:
    scheduler = make_scheduler(server=ObjectTracker(spell=lambda number: f"v{number:x}q"))
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.advance(5)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", None)
    scheduler.change("r2", metadata={"labels": {"app": "a"}})
    scheduler.end("r1")
    scheduler.advance(5)
    assert scheduler.pod_of("r2") == "py-0"


def test_with_non_numeric_versions_a_reservation_lasts_while_the_watch_lags(
    make_scheduler: Callable[..., SteppedScheduler],
) -> None:
    """The cache has the version from before the bind. That it differs does not make it newer."""
    scheduler = make_scheduler(server=ObjectTracker(spell=lambda number: f"v{number:x}q"))
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.observe()
    scheduler.watches.pause(RUNS)
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", None)


def test_an_event_with_a_non_numeric_version_is_confirmed_by_a_read(
    make_scheduler: Callable[..., SteppedScheduler],
) -> None:
    """An event may be late as well as early; only what a read shows is known to be newer."""
    scheduler = make_scheduler(server=ObjectTracker(spell=lambda number: f"v{number:x}q"))
    scheduler.run("r", labels={"n": "1"})
    scheduler.settle()
    reads, before = scheduler.reads("r"), scheduler.server.read(NAMESPACE, "r")
    assert isinstance(before, Found)

    def label() -> str | None:
        entry = scheduler.engine.find(NAMESPACE, "r")
        return entry.run.labels.get("n") if entry is not None else None

    scheduler.change("r", metadata={"labels": {"n": "2"}})
    scheduler.observe()
    assert label() == "1"
    scheduler.settle()
    assert (label(), scheduler.reads("r")) == ("2", reads + 1)
    scheduler.tell(events.RunObserved(before.observation))
    assert label() == "2"
    scheduler.settle()
    assert (label(), scheduler.reads("r")) == ("2", reads + 2)


def test_an_older_observation_of_a_workspace_changes_nothing(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.workspace("ws", phase="Bound", bound_pod="py-0")
    scheduler.observe()
    older = scheduler.server.decoder.workspace(scheduler.server.get(WORKSPACES, NAMESPACE, "ws"))
    scheduler.server.change(WORKSPACES, NAMESPACE, "ws", {"status": {"boundPod": "py-1"}})
    scheduler.observe()
    scheduler.tell(events.WorkspaceObserved(older))
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"
