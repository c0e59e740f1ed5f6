"""The engine's shortcuts change no decision, in any history. `tests/faults` has the histories with faults."""

from collections.abc import Callable
from functools import partial

import pytest
from hypothesis import example, given, settings

from harness import SteppedScheduler
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.engine.message_corrections import MessageCorrections
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.runtime.result_cache import PodResults
from kruntimes_core.testing.harness import RUNS
from lines import examples
from tests.engine.random_histories.history import History, holds, placements
from tests.engine.random_histories.plugins import COMPETITION, UNUSUAL, with_plugin
from tests.engine.random_histories.steps import Step, histories, watch_steps
from tests.engine.random_histories.watching import READERS, WatchHistory

# The histories are eventful: a property that holds because nothing happens says nothing.


HISTORIES = 20


@pytest.mark.heavy
def test_the_generated_histories_place_enough_runs(profiles: Profiles) -> None:
    binds: list[int] = []

    @settings(max_examples=HISTORIES, derandomize=True, database=None)
    @given(histories())
    def play(history: list[Step]) -> None:
        played = History(SteppedScheduler(profiles))
        for step in history:
            played.play(step)
            played.scheduler.settle()
        binds.append(played.scheduler.server.invariants.binds.total())

    play()
    assert sum(binds) >= 1.5 * HISTORIES


# Cached results give the same decisions as calling the hooks each time.


@pytest.mark.heavy
@settings(max_examples=examples(60))
@given(histories())
def test_the_result_cache_changes_no_decision(profiles: Profiles, history: list[Step]) -> None:
    assert_reuse_changes_nothing(lambda: profiles, history)


FEASIBLE_LATER = [
    ("pod", "py-0", 1),
    ("pod", "py-1", 1),
    ("ready", "py-1", False),
    ("create", "r0", {"labels": {"app": "a"}}),
    ("ready", "py-1", True),
    ("create", "r1", {"labels": {"app": "a"}}),
]

# With `late_filter` and without the cache, the new Pod restarts the delay of the message's correction.
CORRECTED_LATER = [
    ("pod", "py-0", 3),
    ("create", "r0", {"labels": {"app": "b"}, "requests": {"runs": "2"}}),
    *(("ready", "py-0", False), ("advance", 20.0), ("pod", "py-1", 1), ("advance", 20.0)),
]


@pytest.mark.heavy
@pytest.mark.parametrize("kind", UNUSUAL)
@example(history=CORRECTED_LATER)
@example(history=FEASIBLE_LATER)
@settings(max_examples=examples(15))
@given(histories())
def test_the_result_cache_changes_no_decision_with_unusual_plugins(
    profiles: Profiles, kind: str, history: list[Step]
) -> None:
    compare_with_unusual_plugin(profiles, kind, history)


def compare_with_unusual_plugin(profiles: Profiles, kind: str, history: list[Step]) -> None:
    assert_reuse_changes_nothing(
        lambda: with_plugin(profiles, UNUSUAL[kind]()), history, unhashable=kind == "late_filter"
    )


def _run(name: str, app: str, slots: int = 1, timeout: str = "30s") -> Step:
    fields = {"labels": {"app": app}, "runtime": "py", "requests": {"runs": str(slots)}}
    return ("create", name, fields | {"spec": {"timeout": timeout}})


# Equal states, and yet a hold lets `r4` pass and not `r3`. `r5` meets the limit of its tenant.
HELD_AND_LIMITED = [
    ("pod", "py-0", 3),
    *(_run("r0", "a"), _run("r1", "a"), _run("r2", "c", slots=3), ("advance", 2.0)),
    *(_run("r3", "b"), _run("r4", "b", timeout="1s"), _run("r5", "a", timeout="1s")),
    *(("end", name) for name in ("r4", "r0", "r5", "r1", "r2")),
]

# With `late_filter`, `r0` and `r1` share a class only with the cache, so the message of `r1` lags behind.
SHARED_CLASS = [_run("r0", "b"), _run("r1", "b"), ("pod", "py-0", 3)]


@pytest.mark.heavy
@pytest.mark.parametrize("kind", COMPETITION)
@example(history=HELD_AND_LIMITED)
@example(history=SHARED_CLASS)
@settings(max_examples=examples(8))
@given(histories())
def test_the_result_cache_changes_no_decision_with_holds_shares_and_limits(
    profiles: Profiles, kind: str, history: list[Step]
) -> None:
    assert_reuse_changes_nothing(
        lambda: with_plugin(profiles, *COMPETITION[kind]()), history, unhashable="late" in kind
    )


def test_the_comparison_detects_a_message_that_is_never_corrected(profiles, monkeypatch):
    monkeypatch.setattr(MessageCorrections, "class_tried", lambda *_: None)
    with pytest.raises(AssertionError, match="waiting for Early"):
        compare_with_unusual_plugin(profiles, "late_filter", SHARED_CLASS)


def test_the_comparison_detects_outdated_results_after_runs_have_shared_a_class(profiles, monkeypatch):
    take_due = PodResults.take_due

    def ignoring_changes(results, pods, among):
        return 0 if results.size else take_due(results, pods, among)

    monkeypatch.setattr(PodResults, "take_due", ignoring_changes)
    compare_with_unusual_plugin(profiles, "late_filter", SHARED_CLASS)
    with pytest.raises(AssertionError):
        compare_with_unusual_plugin(profiles, "late_filter", [*SHARED_CLASS, ("ready", "py-0", False)])


# Runs wait for keys that are absent, come, go and come again, also while nobody may watch them.
NODES_COME_AND_GO = [
    *(("pod", "py-0", 1), ("pod", "py-1", 3), _run("r0", "b"), _run("r1", "c")),
    *(("node", "n1", {"pool": "b", "tier": "c"}), ("node", "n0", {"pool": "a"}), _run("r2", "a")),
    *(
        ("node", "n1", None),
        _run("r3", "b"),
        ("permission", False),
        ("node", "n1", {"pool": "bad", "tier": "c"}),
    ),
    *(("permission", True), ("keep", "tier"), ("end", "r0"), ("advance", 20.0)),
]


@pytest.mark.heavy
@pytest.mark.parametrize("kind", READERS)
@example(history=NODES_COME_AND_GO)
@settings(max_examples=examples(6))
@given(histories(watch_steps))
def test_the_result_cache_changes_no_decision_with_watched_objects(
    profiles: Profiles, kind: str, history: list[Step]
) -> None:
    assert_reuse_changes_nothing(lambda: profiles, history, partial(WatchHistory, kind=kind))


def assert_reuse_changes_nothing(
    build: Callable[[], Profiles],
    history: list[Step],
    player: Callable[[SteppedScheduler], History] = History,
    unhashable: bool = False,
) -> None:
    """Play a history with and without the result cache, and compare what the two schedulers did.

    unhashable: a filter's states are equal only if they are one object. Without the cache, each plan then
    gives its Run a new class. That can cause more tries that find no Pod, and changes when a waiting message
    is corrected. So the messages are compared once both schedulers have had time to correct them.
    """
    tries_differ = False
    reusing, asking = (player(SteppedScheduler(build(), reuse=reuse)) for reuse in (True, False))
    for step in history:
        for one in (reusing, asking):
            one.play(step)
            one.scheduler.settle()
        assert placements(reusing.scheduler) == placements(asking.scheduler)
        assert holds(reusing.scheduler) == holds(asking.scheduler)
        tallies = [one.scheduler.engine.counters.filter_rejections for one in (reusing, asking)]
        classes = [one.scheduler.engine.sizes["classes"] for one in (reusing, asking)]
        tries_differ |= unhashable and (classes[0] < classes[1] or tallies[0] < tallies[1])
        tries_differ |= unhashable and messages(reusing) != messages(asking)
        assert tries_differ or tallies[0] == tallies[1]
    texts = [[write.body["status"] for write in one.scheduler.server.accepted] for one in (reusing, asking)]
    shown = [records(one.scheduler) for one in (reusing, asking)]
    if tries_differ:
        texts = [[status for status in some if status.get("phase") != "Pending"] for some in texts]
        shown = [[one for one in some if any(pod["verdict"] == "chosen" for pod in one)] for some in shown]
    assert texts[0] == texts[1]
    assert reusing.scheduler.engine.counters.rescues == 0
    assert not reusing.scheduler.engine.counters.recoveries
    assert shown[0] == shown[1]
    if tries_differ:
        assert corrected_messages(reusing) == corrected_messages(asking)


def corrected_messages(played: History) -> list[str | None]:
    """Return each Run's message after 80 s: a heartbeat goes stale in 30 s, and a correction waits 30 s."""
    for _ in range(4):
        played.play(("advance", 20.0))
        played.scheduler.settle()
    return messages(played)


def messages(played: History) -> list[str | None]:
    return [run["status"].get("message") for run in played.scheduler.server.all(RUNS)]


def records(scheduler: SteppedScheduler) -> list[object]:
    """What `plan --explain` shows of each decision. No Pod may outscore the chosen one."""
    runners = Runners()
    shown = [candidates_document(decision, runners.explainer) for decision in scheduler.engine.journal.latest]
    for candidates in shown:
        for chosen in (one for one in candidates if one["verdict"] == "chosen"):
            assert chosen["total"] == max(one["total"] or 0 for one in candidates)
    return list(shown)


# Nobody is forgotten: waking by classes places what trying everybody each time would.


class Exhaustive(SteppedScheduler):
    """Tries every waiting Run after each change, in order, and starts again after each placement."""

    def settle(self) -> None:
        super().settle()
        while True:
            binds = sum(self.server.invariants.binds.values())
            self.engine.queue.unschedulable.activate_all(WakeupSource.RELOAD)
            self._until_one_is_placed(binds)
            super().settle()
            if sum(self.server.invariants.binds.values()) == binds:
                return

    def _until_one_is_placed(self, binds: int) -> None:
        while sum(self.server.invariants.binds.values()) == binds and self.step():
            pass


@settings(max_examples=examples(60))
@given(histories())
def test_waking_by_classes_places_what_trying_every_run_after_each_change_would(
    profiles: Profiles, history: list[Step]
) -> None:
    assert_nobody_is_forgotten(History(SteppedScheduler(profiles)), History(Exhaustive(profiles)), history)


@pytest.mark.heavy
@pytest.mark.parametrize("kind", ["prefilter", "admit", "filter", "all keys"])
@example(history=NODES_COME_AND_GO)
@settings(max_examples=examples(3))
@given(histories(watch_steps))
def test_waking_by_classes_misses_no_placement_with_watched_objects(
    profiles: Profiles, kind: str, history: list[Step]
) -> None:
    """Without a `keep` that fails: after an error a Run backs off, and when that began differs."""
    history = [step for step in history if step[0] != "node" or "bad" not in (step[2] or {}).values()]
    by_classes, by_trying = (
        WatchHistory(scheduler(profiles), kind) for scheduler in (SteppedScheduler, Exhaustive)
    )
    assert_nobody_is_forgotten(by_classes, by_trying, history)


def assert_nobody_is_forgotten(by_classes: History, by_trying: History, history: list[Step]) -> None:
    for step in history:
        for one in (by_classes, by_trying):
            one.play(step)
            one.scheduler.settle()
        assert placements(by_classes.scheduler) == placements(by_trying.scheduler)
        assert pending_groups(by_classes.scheduler) == pending_groups(by_trying.scheduler)
    assert by_classes.scheduler.engine.counters.rescues == 0
    assert not by_classes.scheduler.engine.counters.recoveries


def pending_groups(scheduler: SteppedScheduler) -> dict[str, tuple[object, ...]]:
    """What the groups say of each Run. They must have each Pending Run of the server once."""
    listing = scheduler.engine.pending.listing(scheduler.now)
    list(listing.find_first(1_000))
    groups = {run.name: listing.groups[run.group] for run in listing.runs}
    seen = map(scheduler.server.decoder.run, scheduler.server.all(RUNS))
    pending = [one.run.name for one in seen if one.phase == "Pending" and not one.deleting]
    assert sorted(run.name for run in listing.runs) == sorted(pending)
    return {name: (one.state, one.tier, one.message, one.count) for name, one in groups.items()}
