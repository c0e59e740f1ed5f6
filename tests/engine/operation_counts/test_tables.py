"""Tables shrink again, and counters count each rejection."""

import gc
from collections import Counter
from random import Random

import pytest
from counting.crowd import Crowd

from harness import SteppedScheduler
from kruntimes_core.engine import events
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import PreFilterState
from kruntimes_core.framework.runtime.filter import CachedVerdicts
from kruntimes_core.framework.runtime.pod_set import PodSet
from kruntimes_core.framework.runtime.prefilter import PreFilters
from kruntimes_core.framework.runtime.result_cache import HookCache, PlanInputs, ResultCache
from kruntimes_core.framework.runtime.score import CachedScores
from kruntimes_core.model.run import RunObservation
from kruntimes_core.testing import make_run, make_snapshot
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS, WORKSPACES
from kruntimes_core.testing.plugins import fake_plugin

# Namespaces and Runtimes that are gone, or that only Runs name, have no rows.


OURS = ("kruntimes_core.engine", "kruntimes_core.framework", "kruntimes_core.model")


def test_namespaces_that_come_and_go_leave_nothing_behind(scheduler: SteppedScheduler) -> None:
    for number in range(50):
        namespace = f"ns-{number}"
        scheduler.pod("py-0", namespace=namespace)
        scheduler.workspace("ws", namespace=namespace)
        scheduler.run("r", namespace=namespace, uid=f"uid-{number}")
        scheduler.run("waits", namespace=namespace, requests={"gpu": "1"})
        scheduler.settle()
        assert scheduler.pod_of("r", namespace) == "py-0"
        assert scheduler.engine.cache.namespaces == 1
        scheduler.delete("r", namespace)
        scheduler.delete("waits", namespace)
        scheduler.delete("py-0", namespace, PODS)
        scheduler.delete("ws", namespace, WORKSPACES)
        scheduler.settle()
    assert scheduler.engine.cache.namespaces == 0


def test_runtimes_without_pods_share_one_empty_set_of_pods(profiles: Profiles) -> None:
    scheduler = SteppedScheduler(profiles)
    pods = {id(scheduler.engine.cache.snapshot(NAMESPACE, f"rt-{number}", NOW).pods) for number in range(100)}
    assert len(pods) == 1


def test_the_first_pods_of_two_runtimes_are_each_found(crowd: Crowd) -> None:
    """Runtimes without Pods share an object, and do not mix up what changed in the one and the other."""
    for runtime in ("a", "b"):
        crowd.see_run(f"run-{runtime}", runtime=runtime)
    crowd.decide()
    for runtime in ("b", "a"):
        crowd.see_pod(f"pod-{runtime}", runtime=runtime)
        crowd.decide()
    assert (crowd.assumed("run-a"), crowd.assumed("run-b")) == ("pod-a", "pod-b")


@pytest.mark.slow
def test_pods_and_runs_that_come_and_go_leave_no_objects_behind(scheduler: SteppedScheduler) -> None:
    """Besides the latest decisions and heartbeats, of which so many are kept and no more."""

    def turn(number: int) -> None:
        scheduler.pod(f"py-{number}", uid=f"pod-{number}")
        scheduler.run(f"r{number}", uid=f"run-{number}")
        scheduler.settle()
        assert scheduler.pod_of(f"r{number}") == f"py-{number}"
        scheduler.end(f"r{number}")
        scheduler.settle()
        scheduler.delete(f"r{number}")
        scheduler.delete(f"py-{number}", kind=PODS)
        scheduler.settle()

    def objects() -> Counter[str]:
        scheduler.requests.clear()
        scheduler.server.accepted.clear()
        gc.collect()
        kinds = [type(one) for one in gc.get_objects()]
        return Counter(kind.__qualname__ for kind in kinds if str(kind.__module__).startswith(OURS))

    for number in range(1_100):
        turn(number)
    before = objects()
    for number in range(1_100, 1_150):
        turn(number)
    assert objects() - before == Counter()


# How many results are kept: those of the states that were used last.


@pytest.mark.slow
def test_the_result_cache_is_bounded_for_a_runtime_without_pods() -> None:
    plugin = fake_plugin(filter=lambda pod, state: None, prefilter=lambda request: request)
    profile = Profile(plugins=(plugin,))
    answers = HookCache(profile, plugin, "filter", CachedVerdicts)
    prefilters = PreFilters(profile)
    cache: ResultCache[CachedVerdicts, CachedScores] = ResultCache((answers,), ())
    nothing, pods = make_snapshot(), PodSet()
    for number in range(40_000):
        run = make_run(request={"size": number + 1})
        state = prefilters.run(run, nothing)
        assert isinstance(state, PreFilterState)
        cache.of(PlanInputs(run, nothing, state, pods))
    assert len(answers) <= 32_768


# How many rows the tables have: as many as there are Runs, and none when those are gone.


@pytest.mark.slow
def test_the_tables_shrink_back_when_all_runs_are_gone(crowd: Crowd) -> None:
    crowd.make_pods(20, runs=2)
    before = crowd.scheduler.engine.sizes
    for number in range(2_000):
        crowd.see_run(f"r{number}", request={"gpu": 1} if number % 2 else None, labels={"n": str(number % 7)})
    crowd.settle()
    for number in range(2_000):
        crowd.forget(f"r{number}")
    crowd.scheduler.advance(120)
    assert crowd.scheduler.engine.sizes == before


@pytest.mark.slow
@pytest.mark.parametrize("leading", [True, False], ids=["leader", "standby"])
def test_runs_that_come_and_go_leave_nothing_behind(profiles: Profiles, leading: bool) -> None:
    """A standby takes no work from its queue, so deleted Runs must leave the queue in another way."""
    scheduler = SteppedScheduler(profiles, leading=leading)
    scheduler.relist("Pod", "PersistentWorkspace", "Run")
    before = scheduler.engine.sizes
    for number in range(5_000):
        run = make_run(f"r{number}", runtime=f"rt-{number % 3}")
        scheduler.tell(events.RunObserved(RunObservation(run=run, version=str(10 + 2 * number))))
        if leading and not number % 2:
            scheduler.work()
        gone = events.RunGone(namespace=NAMESPACE, name=run.name, uid=run.uid, version=str(11 + 2 * number))
        scheduler.tell(gone)
    scheduler.work()
    scheduler.advance(1)
    # Void rows of heaps are cleared away now and then, each 1,024th time.
    assert all(size < before[name] + 1_024 for name, size in scheduler.engine.sizes.items())
    assert scheduler.engine.sizes["runs"] == 0


@pytest.mark.slow
def test_delays_of_runs_that_are_gone_leave_nothing_behind(profiles: Profiles) -> None:
    """A Run that waits for a time and is deleted must not stay until that time comes."""
    scheduler = SteppedScheduler(profiles)
    before = scheduler.engine.sizes
    for number in range(5_000):
        run = make_run(f"r{number}", attempt=9)
        seen = RunObservation(run=run, version=str(10 + 2 * number), stopped_at=NOW, backoff_seconds=60)
        scheduler.tell(events.RunObserved(seen))
        scheduler.work()
        gone = events.RunGone(namespace=NAMESPACE, name=run.name, uid=run.uid, version=str(11 + 2 * number))
        scheduler.tell(gone)
    # Void timers are cleared away now and then, each 1,024th time.
    assert before["timers"] <= scheduler.engine.sizes["timers"] < before["timers"] + 1_024
    scheduler.advance(61)
    assert scheduler.engine.sizes == before


@pytest.mark.heavy
def test_retry_delays_end_in_order_after_obsolete_timers_were_removed(profiles: Profiles) -> None:
    scheduler, random = SteppedScheduler(profiles), Random(7)
    left: dict[str, int] = {}
    for number in range(1_100):
        run, seconds = make_run(f"r{number}", attempt=2), random.randrange(1, 60)
        version = str(10 + 2 * number)
        seen = RunObservation(run=run, version=version, stopped_at=NOW, backoff_seconds=seconds)
        scheduler.tell(events.RunObserved(seen))
        scheduler.work()
        left[run.name] = seconds
        if number % 3:
            gone = random.choice(sorted(left))
            del left[gone]
            scheduler.tell(
                events.RunGone(namespace=NAMESPACE, name=gone, uid=f"uid-{gone}", version=f"{version}1")
            )
    for passed in range(60):
        assert scheduler.cycles == sum(seconds <= passed for seconds in left.values())
        scheduler.advance(1)


@pytest.mark.slow
def test_cleaning_up_the_timers_keeps_every_valid_retry_delay(profiles: Profiles) -> None:
    scheduler = SteppedScheduler(profiles)
    for number in range(1_500):
        run = make_run(f"r{number}", attempt=9)
        seen = RunObservation(run=run, version=str(10 + 2 * number), stopped_at=NOW, backoff_seconds=60)
        scheduler.tell(events.RunObserved(seen))
        scheduler.work()
    assert scheduler.engine.sizes["timers"] == 1_502  # with the sweep and the recheck
    scheduler.advance(59.9)
    assert scheduler.cycles == 0
    scheduler.advance(0.1)
    assert scheduler.cycles == 1_500


@pytest.mark.slow
def test_deleted_runs_are_freed_although_another_run_of_their_class_still_waits(profiles: Profiles) -> None:
    scheduler = SteppedScheduler(profiles)
    scheduler.run("first")
    scheduler.settle()
    entry = type(scheduler.engine.find(NAMESPACE, "first"))

    def kept() -> int:
        gc.collect()
        return sum(type(one) is entry for one in gc.get_objects())

    before = kept()
    for number in range(3_000):
        run = make_run(f"r{number}")
        scheduler.tell(events.RunObserved(RunObservation(run=run, version=str(10 + 2 * number))))
        scheduler.work()
        gone = events.RunGone(namespace=NAMESPACE, name=run.name, uid=run.uid, version=str(11 + 2 * number))
        scheduler.tell(gone)
    assert scheduler.engine.sizes["unschedulable"] == 1
    assert kept() < before + 1_024


# Rejections are counted as the rule says, whatever was asked anew for them.


def test_cached_rejections_are_counted_like_new_ones(crowd: Crowd) -> None:
    crowd.make_pods(10, runs=1)
    for number in range(10):
        crowd.see_run(f"x{number}", pod=f"py-{number:04}")
    for number in range(5):
        crowd.see_run(f"r{number}")
    crowd.decide()
    rejections = crowd.scheduler.engine.counters.filter_rejections
    assert rejections == {("RuntimePodAvailability", "InsufficientCapacity"): 50}


def test_a_pod_that_changed_many_times_counts_as_one_rejection(crowd: Crowd) -> None:
    """Counts of rejections follow the Pods, however often they change."""
    crowd.make_pods(3, runs=1)
    for number in range(3):
        crowd.see_run(f"x{number}", pod=f"py-{number:04}")
    crowd.see_run("r")
    crowd.decide()
    for turn in range(50):
        crowd.see_pod("py-0001", runs=1, annotations={"turn": str(turn)})
        crowd.decide()
    crowd.scheduler.engine.counters.filter_rejections.clear()
    crowd.see_run("r2")
    crowd.decide()
    assert crowd.scheduler.engine.counters.filter_rejections == {
        ("RuntimePodAvailability", "InsufficientCapacity"): 3
    }
