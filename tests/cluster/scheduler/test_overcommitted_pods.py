"""An overcommitted Pod is reported once, at the event that caused it, without a scan of the other Pods."""

import io
from dataclasses import replace

import pytest
from counting.crowd import Crowd

from kruntimes_core.cluster.client.resources import PODS, RUNS
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.overcommitted_pods import OvercommittedPods
from kruntimes_core.engine import events
from kruntimes_core.engine.cache import Allocations, PodAllocations
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.run import Run
from kruntimes_core.testing.builders import NAMESPACE


class Followed(Crowd):
    """A cluster that passes its events to `OvercommittedPods`, as a scheduler does, and records the
    reports.

    Each event is followed by bookmarks of both watches.
    """

    def __init__(self, profiles: Profiles, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(profiles)
        self.oversold = OvercommittedPods(Log(io.StringIO(), SystemClock()), None, self._hear)
        self.told: list[tuple[str, str | None]] = []
        tell = self.scheduler.tell

        def tell_both(event: events.Event) -> None:
            tell(event)
            self.oversold.after(event)
            self.bookmarks()

        monkeypatch.setattr(self.scheduler, "tell", tell_both)

    def bookmarks(self) -> None:
        """Both watches have shown all that happened."""
        for resource in (RUNS, PODS):
            self.oversold.reached(resource, None, str(self._version))

    def _hear(self, pod: RuntimePod, run: Run | None) -> None:
        self.told.append((pod.name, run.name if run is not None else None))


@pytest.fixture
def crowd(profiles: Profiles, monkeypatch: pytest.MonkeyPatch) -> Followed:
    """Two Pods with capacity for two Runs each; one of them is full."""
    followed = Followed(profiles, monkeypatch)
    followed.see_pod("py-0", 2)
    followed.see_pod("py-1", 2)
    for name in ("one", "other"):
        followed.see_run(name, pod="py-0")
    followed.list_pods()
    followed.list_runs()
    assert followed.told == []
    return followed


def test_a_pod_that_advertises_less_than_it_uses_is_reported_at_once(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    assert crowd.told == [("py-0", None)]


def test_a_pod_is_reported_once_however_often_it_and_its_runs_are_seen(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    crowd.beat()
    crowd.see_run("one", pod="py-0")
    crowd.list_pods()
    crowd.list_runs()
    assert crowd.told == [("py-0", None)]


def test_a_pod_is_reported_again_after_it_had_enough_capacity(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    crowd.see_pod("py-0", 2)
    crowd.see_pod("py-0", 1)
    assert crowd.told == [("py-0", None)] * 2


def test_a_pod_is_reported_again_after_the_end_of_a_run_had_relieved_it(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    crowd.end("other")
    crowd.see_run("third", pod="py-0")
    assert crowd.told == [("py-0", None), ("py-0", "third")]


def test_a_run_that_does_not_use_the_overcommitted_resource_causes_no_second_report(crowd: Followed) -> None:
    crowd.see_pod("py-0", 2, capacity={"gpu": 1})
    crowd.see_run("large", pod="py-1", request={"gpu": 1})
    assert crowd.told == [("py-1", "large")]
    crowd.see_run("small", pod="py-1")
    crowd.see_run("large", pod="py-1", request={"gpu": 1})
    assert crowd.told == [("py-1", "large")]


def test_a_reported_pod_is_forgotten_when_a_list_lacks_it(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    del crowd.pods[NAMESPACE, "py-0"]
    crowd.list_pods()
    crowd.see_pod("py-0", 1)
    assert crowd.told == [("py-0", None)] * 2


def test_pods_with_the_same_name_and_different_uids_are_tracked_separately(crowd: Followed) -> None:
    crowd.see_pod("py-0", 1)
    crowd.see_pod("py-0", 1, uid="next")
    assert crowd.told == [("py-0", None)]
    crowd.see_pod("py-0", 1)
    assert crowd.told == [("py-0", None)] * 2


def test_an_assumed_run_does_not_overcommit_a_pod_until_its_bind_is_seen(crowd: Followed) -> None:
    scheduler = crowd.scheduler
    crowd.see_pod("py-0", 1)
    crowd.told.clear()
    crowd.see_run("new")
    crowd.see_run("newer")
    scheduler.work()
    pod = scheduler.engine.cache.pods.get(NAMESPACE, "py-1")
    assert pod is not None
    assert pod.usage["runs"] == 2
    crowd.see_pod("py-1", 1)
    assert crowd.told == []
    crowd.see_run("new", pod="py-1")
    assert crowd.told == []
    crowd.see_run("newer", pod="py-1")
    assert crowd.told == [("py-1", "newer")]


def _looks(crowd: Followed, event: events.Event, monkeypatch: pytest.MonkeyPatch) -> int:
    """At how many Pods `OvercommittedPods` looks for an event."""
    looks: list[str] = []
    on_pod = Allocations.on_pod

    def counted(table: Allocations, namespace: str, name: str, uid: str) -> PodAllocations:
        looks.append(name)
        return on_pod(table, namespace, name, uid)

    with monkeypatch.context() as patch:
        patch.setattr(Allocations, "on_pod", counted)
        crowd.oversold.after(event)
        crowd.bookmarks()
    return len(looks)


def test_an_event_checks_only_its_own_pods_however_many_are_overcommitted(
    crowd: Followed, monkeypatch: pytest.MonkeyPatch
) -> None:
    crowd.make_pods(300, runs=1, prefix="many")
    for index in range(600):
        crowd.see_run(f"r{index}", pod=f"many-{index % 300:04}")
    assert len(crowd.told) == 300
    seen = crowd.pods[NAMESPACE, "many-0007"]
    heartbeat = events.PodObserved(replace(seen, version=crowd._next(), probed_at=None))
    assert _looks(crowd, heartbeat, monkeypatch) == 0
    bound = events.RunObserved(crowd.observation("r7", pod="py-1"))
    assert _looks(crowd, bound, monkeypatch) == 2
    same = events.RunObserved(crowd.observation("r7", pod="py-1"))
    assert _looks(crowd, same, monkeypatch) == 0
    waiting = crowd.observation("waiting")
    assert _looks(crowd, events.RunObserved(waiting), monkeypatch) == 0
