"""The manual's rules about time: when they place Runs, what that costs, and how a wait is explained."""

from datetime import UTC, datetime, timedelta
from runpy import run_path
from typing import Any, ClassVar

import pytest

from harness import SteppedScheduler, watched
from kruntimes_core import Reject, hookimpl
from kruntimes_core.cli.main import main
from kruntimes_core.engine.plugin_work import EvaluateWork, EvaluationInput
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from tests.docs.pages import ROOT
from tests.explanation.asking import ask

EXAMPLES = ROOT / "docs/examples/time"
RATE_LIMIT = run_path(str(EXAMPLES / "rate_limit.py"))["RateLimit"]
HOURS = run_path(str(EXAMPLES / "business_hours.py"))["admit"]


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


def scheduler_with(profiles: Profiles, plugin: Any, slots: int) -> tuple[SteppedScheduler, Any]:
    noting, calls = watched(profiles_of(plugin))
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, *noting.all[0].plugins))
    scheduler.pod("py-0", runs=slots)
    return scheduler, calls


@pytest.fixture
def profiles() -> Profiles:
    return profiles_of(*supplied_plugins())


@pytest.mark.slow
@pytest.mark.parametrize("name", ["rate_limit", "business_hours"])
def test_an_example_passes_the_strict_checks(name: str, capsys) -> None:
    assert main(["plugins", "check", "--strict", str(EXAMPLES / f"{name}.py")]) == 0
    assert "gives back" not in capsys.readouterr().out  # neither has `unreserve`


def test_the_rate_limit_forgets_a_tenant_whose_starts_no_longer_count() -> None:
    limit = RATE_LIMIT()
    for tenant, time in {"a": "09:00:00", "b": "09:00:30", "c": "09:01:00"}.items():
        limit.reserve({"tenant": tenant}, utc(f"2026-01-05T{time}"), dry_run=False)
    assert list(limit.ends) == ["b", "c"]


def test_each_tenant_starts_ten_runs_a_minute() -> None:
    cluster, names = Cluster(), [f"a-{number}" for number in range(21)]
    cluster.enable(RATE_LIMIT)
    cluster.pods("py-0", runs=30)
    cluster.submit(*names, labels={"tenant": "a"})
    assert cluster.placed == names[:10]
    assert cluster.run("a-10").rejections == {"py-0": "RateLimited"}
    # The record of a placement does not change although the limit has been reached since.
    assert cluster.run("a-0").rejections == {}
    assert cluster.place("b", labels={"tenant": "b"}).pod == "py-0"
    for seconds, placed in [(59.9, 10), (0.1, 20), (59.9, 20), (0.1, 21)]:
        cluster.advance(seconds)
        assert cluster.waiting == names[placed:]


def test_without_retry_at_the_kit_places_a_run_at_the_next_sweep() -> None:
    cluster = Cluster()
    opens = cluster.now + timedelta(seconds=10)

    class Forgetful:
        reasons: ClassVar = {"Closed": "the opening"}

        @hookimpl
        def admit(self, now: datetime) -> Reject | None:
            return Reject("Closed") if now < opens else None

    cluster.enable(Forgetful)
    cluster.pods("py-0")
    cluster.submit("a")
    cluster.advance(29.9)
    assert cluster.waiting == ["a"]
    cluster.advance(0.1)
    assert cluster.placed == ["a"]


@pytest.mark.parametrize("runs", [20, 40, pytest.param(200, marks=pytest.mark.slow)])
def test_the_calls_of_the_rate_limit_grow_linearly_with_the_queue(profiles: Profiles, runs: int) -> None:
    scheduler, calls = scheduler_with(profiles, active_plugin(RATE_LIMIT), runs)
    for number in range(runs):
        scheduler.run(f"r-{number}", labels={"tenant": "a"})
    scheduler.settle()
    scheduler.advance(6 * runs)
    assert scheduler.usage() == {"runs": runs}
    assert runs < len(calls) <= 5 * runs
    assert not scheduler.engine.counters.rescues


def test_an_explanation_does_not_ask_the_rate_limit_about_another_time(profiles: Profiles) -> None:
    scheduler, calls = scheduler_with(profiles, active_plugin(RATE_LIMIT), 30)
    for number in range(25):
        scheduler.run(f"r-{number}")
    scheduler.settle()
    calls.clear()
    placed, last = ask(scheduler, "r-0"), ask(scheduler, "r-24")
    assert [one["verdict"] for one in placed["candidates"]] == ["chosen"]
    assert (last["reason"], last["ahead"], last["missingPods"]["pods"]) == ("RateLimited", 14, 0)
    assert [one["text"] for one in last["explanation"]["actions"]] == [
        "Wait for the plugin RateLimit, which decides by its own state."
    ]
    assert not calls


def test_a_dry_run_evaluates_a_placement_without_the_starts_that_followed(profiles: Profiles) -> None:
    scheduler, _ = scheduler_with(profiles, active_plugin(RATE_LIMIT), 30)
    for number in range(10):
        scheduler.run(f"r-{number}")
    scheduler.settle()
    first = scheduler.engine.journal.latest[0]
    work = EvaluateWork(
        profile=first.profile, inputs=(EvaluationInput(run=first.run, snapshot=first.snapshot),)
    )
    assert [one.best for one in work.execute(Runners())] == ["py-0"]


@pytest.mark.parametrize(
    ("now", "opens"),
    [
        ("2026-01-02 07:59:59", "2026-01-02 08:00"),
        ("2026-01-02 08:00", None),
        ("2026-01-02 15:59:59", None),
        ("2026-01-02 16:00", "2026-01-05 08:00"),
        ("2026-01-04 23:30", "2026-01-05 08:00"),
        ("2026-03-28 12:00", "2026-03-30 07:00"),  # summer time begins in between
    ],
)
def test_business_hours_are_weekdays_from_nine_to_five_in_berlin(now: str, opens: str | None) -> None:
    result = HOURS(utc(now))
    assert (result and result.retry_at) == (opens and utc(opens))


@pytest.fixture
def before_opening(profiles: Profiles) -> SteppedScheduler:
    """Four Runs wait for two slots, 20 seconds before the opening. The first sweep comes later than that."""
    early = utc("2026-01-02 07:59:40") - utc("2026-01-02 03:04:05")

    def admit(now: datetime) -> Any:
        result = HOURS(now + early)
        return result and Reject(result.reason, retry_at=result.retry_at - early)

    scheduler, _ = scheduler_with(
        profiles, fake_plugin("Hours", admit=admit, reasons=["OutsideBusinessHours"]), 2
    )
    for name in "abcd":
        scheduler.run(name)
    scheduler.settle()
    return scheduler


def test_runs_start_when_business_hours_begin(before_opening: SteppedScheduler) -> None:
    before_opening.advance(19.9)
    assert not before_opening.usage()
    before_opening.advance(0.1)
    assert [before_opening.pod_of(name) for name in "abcd"] == ["py-0", "py-0", None, None]


@pytest.mark.parametrize("name", "ad")
def test_the_advice_is_to_wait_for_the_opening_also_if_other_runs_go_first(
    before_opening: SteppedScheduler, name: str
) -> None:
    answer = ask(before_opening, name)
    opens = before_opening.now.wall + timedelta(seconds=20)
    (action,) = answer["explanation"]["actions"]
    assert action["text"].startswith(f"Wait 20s, until {opens:%Y-%m-%dT%H:%M:%SZ}")
    assert "tenant" not in answer["summary"]
