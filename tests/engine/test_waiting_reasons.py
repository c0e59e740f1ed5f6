"""Which reason a waiting Run shows, and how seldom it is written."""

from typing import Any

import pytest
from engine_scenes import BASE_MESSAGE, NO_PODS_MESSAGE, condition

from harness import SteppedScheduler
from kruntimes_core import InvalidRun, Reject
from kruntimes_core.engine.decisions import Decision, NeverFits
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

ANTI_MESSAGE = "waiting for a runtime pod without the runs that required run anti-affinity excludes"


# Headlines


def decision(scheduler: SteppedScheduler, name: str = "r") -> Decision:
    """Return the last decision for this Run."""
    entry = scheduler.engine.find(NAMESPACE, name)
    assert entry is not None
    assert entry.decision is not None
    return entry.decision


def judge(name: str, verdicts: dict[str, Reject]) -> ActivePlugin:
    return fake_plugin(
        name,
        reasons=[f"{name}First", f"{name}Second"],
        filter=lambda pod: verdicts.get(pod.name),
    )


def headline(first: dict[str, Reject], second: dict[str, Reject]) -> str:
    scheduler = SteppedScheduler(profiles_of(judge("A", first), judge("B", second)))
    for name in sorted({*first, *second}):
        scheduler.pod(name)
    scheduler.run("r")
    scheduler.settle()
    return decision(scheduler).reason


def test_the_reason_comes_from_the_pods_that_passed_the_most_filters() -> None:
    many = {f"py-{number}": Reject("AFirst") for number in range(5)}
    assert headline(many, {"py-9": Reject("BSecond")}) == "BSecond"


def test_among_the_reasons_of_one_plugin_the_first_declared_wins_whatever_the_numbers() -> None:
    first = {"py-0": Reject("ASecond"), "py-1": Reject("ASecond"), "py-2": Reject("AFirst")}
    assert headline(first, {}) == "AFirst"


def test_a_pinned_elsewhere_rejection_is_the_reason_only_if_there_is_no_other() -> None:
    elsewhere = {pod: Reject("BFirst", pinned_elsewhere=True) for pod in ("py-0", "py-1")}
    assert headline({"py-2": Reject("AFirst")}, elsewhere) == "AFirst"
    assert headline({}, elsewhere) == "BFirst"


def test_a_run_whose_workspace_is_on_a_full_pod_reports_a_lack_of_capacity(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("x", pod="py-0")
    scheduler.pod("py-1", runs=4)
    scheduler.workspace("ws", bound_pod="py-0")
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    assert scheduler.texts("r") == [BASE_MESSAGE]


def test_a_run_reports_anti_affinity_if_its_affinity_is_met(scheduler: SteppedScheduler) -> None:
    """Affinity is met where anti-affinity rejects, so anti-affinity is what the Run waits for."""
    scheduler.pod("py-0", runs=4)
    scheduler.run("x", labels={"app": "a"}, pod="py-0")
    term = term_object({"app": "a"})
    scheduler.run("r", affinity=affinity_object(required=[term], required_anti=[term]))
    scheduler.advance(100)
    assert scheduler.texts("r") == [ANTI_MESSAGE]


@pytest.mark.parametrize(
    ("pods", "request_", "never"),
    [
        ([], "9", False),
        ([{"runs": 4}], "5", True),
        ([{"runs": 4, "ready": False}], "5", True),
        ([{"runs": 4, "ready": False}], "4", False),
        ([{"runs": 4}, {"runs": 5}], "5", False),
    ],
)
def test_never_fits_is_true_only_if_all_pods_are_too_small_even_when_idle(
    scheduler: SteppedScheduler, pods: list[dict[str, Any]], request_: str, never: bool
) -> None:
    for number, fields in enumerate(pods):
        scheduler.pod(f"py-{number}", **fields)
        scheduler.run(f"x{number}", pod=f"py-{number}", requests={"runs": str(fields["runs"])})
    scheduler.run("r", requests={"runs": request_})
    scheduler.settle()
    assert NeverFits().of(decision(scheduler)) is never


# Messages over time


def test_each_reason_is_written_once_and_an_unchanged_one_never_again(scheduler: SteppedScheduler) -> None:
    scheduler.run("r", affinity=affinity_object(required_anti=[term_object({"app": "a"})]))
    scheduler.advance(35)
    scheduler.pod("py-0", runs=4)
    scheduler.run("x", labels={"app": "a"}, pod="py-0")
    scheduler.relist(RUNS)
    scheduler.advance(95)
    scheduler.end("x")
    scheduler.settle()
    assert scheduler.texts("r") == [NO_PODS_MESSAGE, ANTI_MESSAGE]
    assert scheduler.pod_of("r") == "py-0"


def test_a_message_of_somebody_else_is_replaced_by_a_waiting_message(scheduler: SteppedScheduler) -> None:
    scheduler.run("r", status={"message": "the pod was lost"})
    scheduler.settle()
    assert scheduler.status("r")["message"] == NO_PODS_MESSAGE


def test_the_message_of_a_blocked_run_is_not_rewritten_as_other_runs_come_and_go(
    scheduler: SteppedScheduler,
) -> None:
    """The Pod alternates between full and free, but the message keeps reporting anti-affinity."""
    scheduler.pod("py-0", runs=2)
    scheduler.run("x", labels={"app": "a"}, pod="py-0")
    for number in range(3):
        anti = affinity_object(required_anti=[term_object({"app": "a"})])
        scheduler.run(f"hopeless{number}", affinity=anti)
    scheduler.settle()
    for number in range(5):
        scheduler.run(f"r{number}")
        scheduler.settle()
        scheduler.end(f"r{number}")
        scheduler.settle()
    assert [scheduler.texts(f"hopeless{number}") for number in range(3)] == [[ANTI_MESSAGE]] * 3


def test_a_waiting_message_never_names_a_pod_or_a_run(scheduler: SteppedScheduler) -> None:
    scheduler.pod("secret-pod", runs=1)
    scheduler.run("secret-run", pod="secret-pod", labels={"app": "secret-label"})
    scheduler.run("r", affinity=affinity_object(required_anti=[term_object({"app": "secret-label"})]))
    scheduler.run("r2", requests={"secret-resource": "1"})
    scheduler.settle()
    assert not any("secret" in text for name in ("r", "r2") for text in scheduler.texts(name))
    assert all(text.startswith("waiting for") for name in ("r", "r2") for text in scheduler.texts(name))


def test_long_messages_are_cut_to_the_limits_of_the_api() -> None:
    def prefilter() -> None:
        raise InvalidRun("TooLong", "x" * 100_000)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(prefilter=prefilter)))
    scheduler.run("r")
    scheduler.settle()
    assert len(scheduler.status("r")["message"]) == 4_096
    assert len(condition(scheduler, "Completed")["message"]) == 32_768
