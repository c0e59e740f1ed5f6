"""A Run keeps the time that it has waited when a scheduler starts, reloads or takes over."""

import json
from datetime import timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing import condition_object
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.harness.object_tracker import PODS, RUNS, WORKSPACES
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

URGENT = {"priority": "3"}


def aging():
    plugins = {"enabled": [{"name": "FairQueue", "arguments": {"agingSeconds": 60}}]}
    return build_profiles(Configuration.model_validate({"plugins": plugins}), PluginRegistry())


def create(scheduler, name, **fields):
    scheduler.run(name, metadata={"creationTimestamp": f"{scheduler.now.wall:%FT%TZ}"}, **fields)


def not_started(profiles):
    scheduler = SteppedScheduler(profiles, leading=False)
    scheduler.watches.pause(RUNS)
    return scheduler


def start(scheduler):
    scheduler.relist(RUNS, PODS, WORKSPACES)
    scheduler.watches.resume(RUNS)
    scheduler.engine.lead(scheduler.now)


def order(scheduler):
    scheduler.settle()
    return [entry.run.name for entry in sorted(scheduler.engine.runs, key=lambda entry: entry.order)]


@pytest.mark.parametrize("change", ["start", "takeover", "reload"])
@pytest.mark.parametrize("urgent_comes_first", [True, False], ids=["urgent waits too", "urgent is new"])
@pytest.mark.parametrize(("waited", "expected"), [(59, ["urgent", "old"]), (60, ["old", "urgent"])])
def test_an_urgent_run_overtakes_only_a_run_that_has_not_aged(change, urgent_comes_first, waited, expected):
    scheduler = not_started(aging())
    if change != "start":
        start(scheduler)
    if change == "takeover":
        scheduler.engine.stand_down(scheduler.now)
    create(scheduler, "old")
    scheduler.advance(waited)
    if urgent_comes_first:
        create(scheduler, "urgent", labels=URGENT)
        scheduler.observe()  # It has no key yet.
    if change == "start":
        start(scheduler)
    elif change == "takeover":
        scheduler.engine.lead(scheduler.now)
    else:
        scheduler.engine.reload(aging(), scheduler.now)
    if not urgent_comes_first:
        scheduler.settle()
        create(scheduler, "urgent", labels=URGENT)
    assert order(scheduler) == expected


@pytest.mark.parametrize("during_the_call", [False, True])
def test_an_old_run_that_is_relabelled_does_not_age_its_new_flow(during_the_call):
    scheduler = not_started(aging())
    create(scheduler, "old", labels={"tenant": "other"})
    scheduler.advance(100)
    create(scheduler, "young-0")
    create(scheduler, "young-1")
    start(scheduler)
    work = scheduler.take()
    if not during_the_call:
        scheduler.finish(work)
        scheduler.settle()
    scheduler.change("old", metadata={"labels": {"tenant": ""}})
    scheduler.observe()
    if during_the_call:
        scheduler.finish(work)
    scheduler.settle()
    create(scheduler, "urgent", labels=URGENT)
    assert [name for name in order(scheduler) if name != "young-0"] == ["urgent", "young-1", "old"]


def test_at_a_start_a_retried_run_counts_from_its_last_attempt():
    asked = []

    def queue_key(run, queued_at):
        asked.append((run.name, (queued_at - NOW).total_seconds()))
        return 0

    scheduler = not_started(profiles_of(fake_plugin(queue_key=queue_key)))
    for name, stopped in (("retried", 400), ("delayed", 500)):
        condition = condition_object("Running", False, since=NOW + timedelta(seconds=stopped))
        create(scheduler, name, status={"attempt": 2, "conditions": [condition]})
    scheduler.advance(10)
    create(scheduler, "waiting")
    scheduler.advance(490)
    start(scheduler)
    scheduler.advance(1)
    assert asked == [("waiting", 10), ("retried", 400), ("delayed", 501)]


def test_an_old_run_that_becomes_pending_again_begins_a_new_wait():
    scheduler = not_started(aging())
    create(scheduler, "old", pod="gone")
    start(scheduler)
    scheduler.advance(100)
    scheduler.change("old", status={"phase": "Pending"})
    scheduler.settle()
    create(scheduler, "urgent", labels=URGENT)
    assert order(scheduler) == ["urgent", "old"]


@pytest.mark.parametrize(("waited", "expected"), [(59, ["urgent", "old"]), (60, ["old", "urgent"])])
def test_the_plan_of_a_dump_has_the_order_of_its_scheduler(waited, expected, tmp_path, capsys):
    scheduler = SteppedScheduler(aging())
    create(scheduler, "old")
    scheduler.advance(waited)
    create(scheduler, "urgent", labels=URGENT)
    assert order(scheduler) == expected
    dump = tmp_path / "dump.json"
    dump.write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
    config = tmp_path / "config.yaml"
    config.write_text("plugins: {enabled: [{name: FairQueue, arguments: {agingSeconds: 60}}]}")
    main(["plan", "-f", str(dump), "--config", str(config), "-o", "json"])
    assert [made["run"] for made in json.loads(capsys.readouterr().out)["decisions"]] == expected
