"""A broken plugin is never read as a rejection, and never stops another Run."""

from collections.abc import Callable
from typing import Any

import pytest

from harness import SteppedScheduler
from kruntimes_core import InvalidRun, Reject
from kruntimes_core.engine.counters import SyncResult
from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin, InterruptedCallError, Profile
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import fake_plugin, profiles_of


class Rude(BaseException):
    """Neither an Exception nor anything that a handler expects."""


class MuteError(Exception):
    """Cannot even be shown."""

    def __str__(self) -> str:
        raise RuntimeError("no text")


def recurse(*_: Any) -> Any:
    return recurse()


def raising(error: BaseException) -> Callable[..., Any]:
    def fail(*_: Any) -> Any:
        raise error

    return fail


FAILURES: list[Any] = [
    pytest.param(raising(RuntimeError("no")), id="raises"),
    pytest.param(raising(SystemExit(1)), id="exits"),
    pytest.param(raising(GeneratorExit()), id="GeneratorExit"),
    pytest.param(raising(Rude()), id="BaseException"),
    pytest.param(raising(MuteError()), id="unprintable"),
    pytest.param(recurse, id="recursion"),
    pytest.param(raising(InvalidRun("Wrong", "not from here")), id="InvalidRun"),
]


def scheduler_with(broken: ActivePlugin) -> SteppedScheduler:
    """`r` meets the broken plugin; the Runs of Runtime js have a profile without it."""
    return SteppedScheduler(
        Profiles(
            (
                Profile(plugins=(broken,)),
                Profile(
                    name="js", plugins=(fake_plugin(filter=lambda pod: None),), runtimes=frozenset({"js"})
                ),
            )
        )
    )


def held_back(scheduler: SteppedScheduler, hook: str) -> None:
    """Assert that the Run with the broken plugin backs off without a write, and that another is placed."""
    scheduler.pod("py-0", runs=9)
    scheduler.pod("js-0", runtime="js", runs=9)
    scheduler.run("r")
    scheduler.run("other", runtime="js")
    scheduler.settle()
    assert scheduler.pod_of("other") == "js-0"
    assert scheduler.status("r") == {"phase": "Pending"}
    assert not scheduler.writes("r")
    assert not scheduler.engine.cache.snapshot(NAMESPACE, "py", scheduler.now.wall).pods["py-0"].usage
    assert scheduler.engine.counters.plugin_errors == {("Broken", hook): 1}
    assert not scheduler.engine.counters.filter_rejections
    assert scheduler.engine.counters.syncs[SyncResult.SELECTION_ERROR] == 1
    entry = scheduler.engine.find(NAMESPACE, "r")
    assert entry is not None
    assert entry.decision is not None
    assert (entry.decision.outcome, entry.decision.reason) == (Outcome.BACKOFF, "PluginError")
    assert "plugin Broken (fake-broken 1.0)" in str(entry.decision.error)
    scheduler.advance(8)
    assert scheduler.engine.counters.plugin_errors == {("Broken", hook): 4}


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("hook", ["filter", "score", "normalize"])
def test_whatever_a_hook_raises_is_its_plugins_error(hook: str, failure: Callable[..., Any]) -> None:
    hooks: dict[str, Any] = {
        "filter": lambda pod: failure(),
        "score": lambda pod: failure(),
        "normalize": lambda scores: failure(),
    }
    chosen: dict[str, Any] = {hook: hooks[hook]}
    if hook == "normalize":
        chosen["score"] = lambda pod: 1
    held_back(scheduler_with(fake_plugin("Broken", **chosen)), hook)


@pytest.mark.parametrize("failure", FAILURES[:-1])
def test_whatever_a_prefilter_raises_but_invalid_run_is_its_plugins_error(
    failure: Callable[..., Any],
) -> None:
    held_back(scheduler_with(fake_plugin("Broken", prefilter=lambda request: failure())), "prefilter")


@pytest.mark.parametrize(
    ("reason", "message"),
    [("not camel case", "text"), ("", "text"), ("X" * 2_000, "text"), (7, "text"), ("Good", None)],
)
def test_invalid_run_with_a_malformed_reason_or_message_is_a_plugin_error(reason: Any, message: Any) -> None:
    held_back(scheduler_with(fake_plugin("Broken", prefilter=raising_named(reason, message))), "prefilter")


def raising_named(reason: Any, message: Any) -> Callable[..., Any]:
    def prefilter(request: Any) -> None:
        raise InvalidRun(reason, message)

    return prefilter


@pytest.mark.parametrize(
    "answer",
    [True, False, "no", Reject, Reject("Undeclared"), Reject("Known", retry_at="soon"), 0, ()],  # type: ignore[arg-type]
    ids=repr,
)
def test_a_filter_result_other_than_none_or_a_valid_rejection_is_a_plugin_error(answer: Any) -> None:
    held_back(scheduler_with(fake_plugin("Broken", filter=lambda pod: answer, reasons=["Known"])), "filter")


@pytest.mark.parametrize("score", [-1, 101, 50.5, float("nan"), None, True, "7", [], float("inf")], ids=repr)
def test_a_score_that_is_not_an_int_from_0_to_100_is_a_plugin_error(score: Any) -> None:
    held_back(scheduler_with(fake_plugin("Broken", score=lambda pod: score)), "score")


@pytest.mark.parametrize("score", [0, 1, 99, 100])
def test_plain_scores_in_range_pass(score: int) -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(score=lambda pod: score)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


@pytest.mark.parametrize("raw", [None, float("nan")], ids=repr)
def test_a_raw_score_of_none_or_nan_is_a_plugin_error(raw: Any) -> None:
    broken = fake_plugin("Broken", score=lambda pod: raw, normalize=lambda scores: [0] * len(scores))
    held_back(scheduler_with(broken), "score")


@pytest.mark.parametrize(
    "answer",
    [[-1], [101], [1.0], [True], [None], ["7"], [], [1, 2], None, 7, "7", {"py-0": 7}, {7}],
    ids=repr,
)
def test_normalize_must_return_one_int_from_0_to_100_for_each_score(answer: Any) -> None:
    broken = fake_plugin("Broken", score=lambda pod: 1, normalize=lambda scores: answer)
    held_back(scheduler_with(broken), "normalize")


def test_raw_scores_of_incomparable_types_are_an_error_of_the_scorer() -> None:
    raws = {"py-0": 1, "py-1": "one"}
    broken = fake_plugin(
        "Broken",
        score=lambda pod: raws[pod.name],
        normalize=lambda scores: [0] * len(scores),
        normalize_keeps_best=True,
    )
    scheduler = scheduler_with(broken)
    scheduler.pod("py-1", runs=9)
    held_back(scheduler, "score")


def test_a_filter_error_on_one_pod_blocks_only_the_runs_for_which_it_is_raised() -> None:
    def judge(pod: Any, state: Any) -> Reject | None:
        if state and pod.name == "py-1":
            raise RuntimeError("no")
        return None

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=lambda labels: bool(labels), filter=judge))
    )
    scheduler.pod("py-0", runs=9)
    scheduler.pod("py-1", runs=9)
    scheduler.run("meets", labels={"app": "a"})
    scheduler.run("other")
    scheduler.settle()
    assert (scheduler.pod_of("meets"), scheduler.pod_of("other")) == (None, "py-0")


def test_a_plugin_that_recovers_lets_the_run_go_on() -> None:
    failures = [RuntimeError("no"), RuntimeError("no")]

    def judge(pod: Any) -> None:
        if failures:
            raise failures.pop()

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=judge)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(3)
    assert scheduler.pod_of("r") == "py-0"


def test_a_keyboard_interrupt_in_a_hook_is_not_caught() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=lambda pod: raising(KeyboardInterrupt())())))
    scheduler.pod("py-0")
    scheduler.run("r")
    with pytest.raises(KeyboardInterrupt):
        scheduler.settle()


@pytest.mark.parametrize("keyed", [False, True])
def test_runs_on_which_a_plugin_timed_out_are_tried_again_behind_the_others(keyed: bool) -> None:
    asked: list[str] = []

    def prefilter(run: Any) -> None:
        asked.append(run.name)
        if run.name.startswith("slow"):
            raise InterruptedCallError

    hooks: dict[str, Any] = {"queue_key": lambda run: 0} if keyed else {}
    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=prefilter, filter=lambda pod: None, **hooks))
    )
    scheduler.pod("py-0", runs=9)
    scheduler.run("slow-1")
    scheduler.run("slow-2")
    scheduler.settle()
    scheduler.run("fine")
    scheduler.observe()
    # The backoffs end while the profile's thread is busy.
    scheduler.pass_time(5)
    scheduler.settle()
    assert asked == ["slow-1", "slow-2", "fine", "slow-1", "slow-2"]
