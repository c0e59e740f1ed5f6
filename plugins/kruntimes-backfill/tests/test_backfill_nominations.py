"""The results of `postfilter` for given candidates: the Pod, the next review and the expected duration."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from kruntimes_backfill import Backfill
from kruntimes_core import ActiveRun, Capacity, Hold, Nomination, Request
from kruntimes_core.testing import Cluster, make_pod, make_run

NOW = Cluster().now
LARGE = make_run("large", request={"cpu": 6})


def at(seconds: float) -> datetime:
    return NOW + timedelta(seconds=seconds)


def active(cpu: int = 4, *, age: float = 0, left: float | None = None) -> ActiveRun:
    """left: the seconds until its timeout."""
    stay = None if left is None else timedelta(seconds=age + left)
    return ActiveRun(request=Request({"runs": 1, "cpu": cpu}), started=at(-age), longest_stay=stay)


def on(name: str, *runs: ActiveRun, since: float = 0, renewed: float | None = None) -> Hold:
    """The hold of `LARGE` on a Pod with 8 cpu and these Runs."""
    usage = {"runs": len(runs), "cpu": sum(run.request["cpu"] for run in runs)}
    pod = make_pod(name, capacity={"runs": 8, "cpu": 8}, usage=usage, runs=runs)
    return Hold(run=LARGE, pod=pod, since=at(since), renewed=None if renewed is None else at(renewed))


def nominate(
    *candidates: Hold, own: Hold | None = None, durations: Sequence[float] = (1000,), run: Any = LARGE
) -> Nomination:
    plugin = Backfill(Backfill.Arguments.model_validate({"afterSeconds": 0}))
    return plugin.postfilter(run, own, (), candidates, NOW, durations, ())


@pytest.mark.parametrize(("age", "review"), [(0, 10), (9, 10), (10, 30), (29, 30), (30, 70), (70, 150)])
def test_the_pause_between_reviews_doubles(age: int, review: int) -> None:
    own = on("own", active(left=100), since=-age)
    assert nominate(own, own=own).retry_at == at(review - age)


@pytest.mark.parametrize(("renewed", "pod"), [(-1, "own"), (-10, "own"), (-11, "better"), (None, "better")])
def test_a_hold_moves_only_if_a_review_was_due_since_the_last_call(renewed: int | None, pod: str) -> None:
    own = on("own", active(left=100), since=-20, renewed=renewed)
    assert nominate(own, on("better", active(left=1)), own=own).pod == pod


@pytest.mark.parametrize(("left", "pod"), [(49, "other"), (50, "own")])
def test_a_hold_moves_only_if_the_other_wait_is_strictly_less_than_half(left: int, pod: str) -> None:
    own = on("own", active(left=100), since=-10)
    assert nominate(on("other", active(left=left)), own, own=own).pod == pod


def test_a_hold_may_move_to_a_pod_on_which_a_new_hold_would_be_needless() -> None:
    own, soon = on("own", active(left=100), since=-10), on("soon", active(8, left=1))
    assert (nominate(soon).pod, nominate(soon, own, own=own).pod) == (None, "soon")


@pytest.mark.parametrize(("age", "pod"), [(10, "own"), (200, "other")])
def test_a_hold_does_not_move_to_a_pod_whose_latest_start_is_later(age: int, pod: str) -> None:
    """On the other Pod, a Run of the usual age looks nearly finished, but it may be a long one."""
    own, other = on("own", active(age=100), since=-10), on("other", active(age=age))
    assert nominate(own, other, own=own, durations=[age]).pod == pod


def test_a_hold_stays_at_a_review_without_candidates() -> None:
    assert nominate(own=on("own", active(left=100), since=-10)).pod == "own"


def test_a_hold_leaves_a_pod_at_once_if_a_run_there_is_not_expected_to_end() -> None:
    own = on("own", active(age=300))
    assert nominate(own, on("other", active(left=5000)), own=own, durations=[300]).pod == "other"
    assert nominate(own, own=own).pod is None


@pytest.mark.parametrize(("left", "pod"), [(19, "other"), (21, "several")])
def test_the_wait_lasts_until_just_enough_runs_have_ended(left: int, pod: str) -> None:
    several = on("several", active(2, left=90), active(3, left=20), active(3, left=10))
    assert nominate(several, on("other", active(left=left))).pod == pod


@pytest.mark.parametrize(
    ("first", "second", "durations", "pod"),
    [
        ({"age": 30}, {"age": 55}, [60], "second"),
        ({"age": 90}, {"age": 55}, [60], "second"),
        ({"age": 30}, {"age": 55}, [1, 2, 60, 61, 900], "second"),
        ({"age": 1.5}, {"age": 0}, [], "second"),
        ({"age": 61.5}, {"age": 61}, [60], "second"),
        ({"age": 61}, {"age": 60}, [60], "first"),
        ({"age": 60}, {"age": 10, "left": 0.5}, [60], "second"),
        ({"age": 10, "left": 0.5}, {"age": 10, "left": 0}, [60], "second"),
        ({"age": 10, "left": 0}, {"age": 50, "left": -30}, [60], "first"),
    ],
)
def test_a_run_is_expected_to_end_near_the_usual_duration_and_by_its_timeout(
    first: dict[str, Any], second: dict[str, Any], durations: list[float], pod: str
) -> None:
    assert (
        nominate(on("first", active(**first)), on("second", active(**second)), durations=durations).pod == pod
    )


@pytest.mark.parametrize(
    ("created", "durations", "seconds"),
    [
        (NOW, [], 300),
        (None, [], 300),
        (at(-1000), [], 500),
        (NOW, [900] * 9, 300),
        (NOW, [*[900] * 9, 1, 400], 800),
    ],
)
def test_the_expected_duration_is_the_longest_estimate_from_arguments_wait_and_history(
    created: datetime | None, durations: list[float], seconds: int
) -> None:
    run = make_run(request={"cpu": 6}, created=created)
    assert nominate(run=run, durations=durations).expected_duration == timedelta(seconds=seconds)


@pytest.mark.parametrize(
    ("after", "created", "pod", "retry_at"),
    [
        (10, at(-9), None, at(1)),
        (10, at(-10), "py-0", at(10)),
        (10, None, "py-0", at(10)),
        (0, at(60), "py-0", at(10)),
        (10, datetime.max.replace(tzinfo=UTC), None, datetime.max.replace(tzinfo=UTC)),
    ],
)
def test_the_delay_counts_from_the_creation_time(
    after: int, created: datetime | None, pod: str | None, retry_at: datetime
) -> None:
    plugin = Backfill(Backfill.Arguments.model_validate({"afterSeconds": after}))
    run = make_run(request={"cpu": 6}, created=created)
    result = plugin.postfilter(run, None, (), [on("py-0", active(left=100))], NOW, (), ())
    assert (result.pod, result.retry_at) == (pod, retry_at)


def test_without_past_durations_give_up_seconds_is_the_expected_duration() -> None:
    plugin = Backfill(Backfill.Arguments.model_validate({"giveUpSeconds": 1}))
    assert plugin.postfilter(LARGE, None, (), (), NOW, (), ()).expected_duration == timedelta(seconds=1)


def test_a_resource_that_nobody_uses_does_not_lengthen_the_wait() -> None:
    def with_a_gpu(hold: Hold) -> Hold:
        pod = replace(hold.pod, capacity=Capacity({**hold.pod.capacity, "gpu": 1}))
        return replace(hold, pod=pod, run=make_run(request={"cpu": 6, "gpu": 1}))

    soon, later = on("soon", active(4, left=10), active(1, left=90)), on("later", active(left=50))
    assert nominate(with_a_gpu(later), with_a_gpu(soon)).pod == "soon"
