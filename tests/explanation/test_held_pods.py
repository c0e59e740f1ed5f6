"""`why` applies the same rules to a held Pod as the scheduler does."""

import pytest

from kruntimes_core.explanation.competition import Competition
from kruntimes_core.framework.runtime import Held
from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    holds,
    placed,
    scheduler_with,
    submit,
)
from tests.explanation.asking import ask

NEAR = affinity_object(required=[term_object({"app": "sandbox"})])


def held_beside_a_sandbox(cpu):
    scheduler = scheduler_with(backfill())
    submit(scheduler, "sandbox", cpu, timeout=600, pod="py-0", labels={"app": "sandbox"})
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    return scheduler


def test_a_hold_is_not_blamed_for_the_wait_of_a_tied_run():
    scheduler = held_beside_a_sandbox(6)
    submit(scheduler, "call", 3, timeout=900, affinity=NEAR)
    submit(scheduler, "other", 3, timeout=900)
    assert placed(scheduler) == []
    answers = [ask(scheduler, name) for name in ("call", "other")]
    assert [answer["holds"][0]["bars"] for answer in answers] == [False, True]
    assert ["RoomHeld" in str(answer["candidates"]) for answer in answers] == [False, True]


def test_the_latest_start_is_withdrawn_for_good_once_a_tied_run_has_delayed_the_holder():
    def latest_start():
        scheduler.settle()
        return ask(scheduler, "large")["holds"][0]["latestStart"]

    scheduler = held_beside_a_sandbox(1)
    submit(scheduler, "short", 1, timeout=60, affinity=NEAR)
    assert latest_start() is not None
    submit(scheduler, "call", 1, timeout=900, affinity=NEAR)
    assert (latest_start(), placed(scheduler)) == (None, ["short", "call"])
    scheduler.end("call")
    assert latest_start() is None


def promises_a_start(scheduler):
    """Return whether `why` gives a latest start, after checking that `queue` and the words agree."""
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    (hold,) = ask(scheduler, "large")["holds"]
    (listed,) = Competition(scheduler.engine).standings().document(scheduler.now.wall)["holds"]
    assert hold == {**listed, "bars": False}
    assert ("at the latest" in hold["text"]) == (hold["latestStart"] is not None)
    return hold["latestStart"] is not None


@pytest.mark.parametrize(
    ("cpu", "affinity", "promised"),
    [(3, None, True), (3, NEAR, False), (9, NEAR, True)],
    ids=["bound", "tied", "tied but too large for the Pod"],
)
def test_a_waiting_tied_run_withdraws_the_latest_start(cpu, affinity, promised):
    scheduler = held_beside_a_sandbox(6)
    submit(scheduler, "call", cpu, timeout=900, **({"affinity": affinity} if affinity else {}))
    assert promises_a_start(scheduler) == promised


def held_with_priorities(*plugins):
    scheduler = scheduler_with(backfill(), active_plugin("FairQueue"), *plugins)
    submit(scheduler, "running", 6, timeout=60, pod="py-0")
    submit(scheduler, "large", 8)
    assert promises_a_start(scheduler)
    return scheduler


def test_there_is_no_latest_start_while_an_urgent_run_waits():
    scheduler = held_with_priorities()
    submit(scheduler, "ordinary", 3, timeout=900)
    assert promises_a_start(scheduler)
    submit(scheduler, "urgent", 3, timeout=900, labels={"priority": "1"})
    assert not promises_a_start(scheduler)
    scheduler.end("urgent")
    assert promises_a_start(scheduler)


def test_a_hold_is_not_blamed_for_the_wait_of_an_urgent_run():
    scheduler = held_with_priorities()
    submit(scheduler, "ordinary", 3, timeout=900)
    submit(scheduler, "urgent", 3, timeout=900, labels={"priority": "1"})
    assert placed(scheduler) == []
    answers = [ask(scheduler, name) for name in ("urgent", "ordinary")]
    assert ["RoomHeld" in str(answer["candidates"]) for answer in answers] == [False, True]


def test_an_urgent_run_of_another_tenant_leaves_the_latest_start():
    scheduler = held_with_priorities(fair_share())
    submit(scheduler, "urgent", 3, timeout=900, tenant="other", labels={"priority": "1"})
    assert promises_a_start(scheduler)


def test_equal_waiting_runs_are_compared_with_a_hold_only_once(monkeypatch):
    scheduler = held_with_priorities()
    for number in range(30):
        submit(scheduler, f"ordinary-{number}", 3, timeout=900)
    scheduler.settle()
    calls, binds = [], Held.binds
    monkeypatch.setattr(Held, "binds", lambda *given: calls.append(given) or binds(*given))
    assert not Competition(scheduler.engine).standings().passable
    assert len(calls) == 1
