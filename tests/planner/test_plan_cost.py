"""What a plan does for each decision does not grow with the number of Pods, or of earlier failures."""

import json
from dataclasses import replace
from unittest.mock import patch

from counting.effort import counted_lines

from kruntimes_core import hookimpl
from kruntimes_core.cli.main import main
from kruntimes_core.engine.decisions import NeverFits
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.planner.planner import Planner
from kruntimes_core.plugin_execution.thread import PluginThread
from kruntimes_core.testing import make_pod, pod_object, run_object
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins
from tests.planner.planning import world_of


def planned(objects, *plugins):
    planner = Planner(world_of(objects), profiles_of(*supplied_plugins(), *plugins), Configuration(), NOW)
    list(planner.decisions())
    return planner


def test_telling_whether_a_run_never_fits_visits_only_the_pods_that_changed():
    def lines_per_run(size):
        objects = []
        for number in range(size):
            runtime = f"rt-{number % 2}"
            objects.append(pod_object(f"pod-{number}", runtime=runtime, capacity={"runs": 2}))
            objects.append(run_object(f"run-{number:03}-fits", runtime=runtime))
            objects.append(
                run_object(f"run-{number:03}-huge", runtime=runtime, requests={"runs": 3 + number})
            )
        planner = planned(objects)
        with counted_lines() as lines:
            assert sum(decision["never"] for decision in planner.decision_documents()) == size
        return lines() / size

    assert lines_per_run(60) <= 1.2 * lines_per_run(6)


def test_whether_a_run_never_fits_follows_each_change_of_the_pods_sizes():
    planner = planned([pod_object("small"), run_object("large", requests={"runs": 3})])
    (decision,) = planner._decisions.values()
    never = NeverFits()
    pods = decision.snapshot.pods
    large = make_pod("other", capacity={"runs": 3})
    drained = make_pod("other", capacity={"runs": 3}, annotations={"kruntimes.io/unschedulable": "true"})
    for other, expected in [(large, False), (drained, True), (large, False), (make_pod("other"), True)]:
        pods = pods.replacing("other", other)
        assert never.of(replace(decision, snapshot=replace(decision.snapshot, pods=pods))) is expected


def test_a_failure_of_a_plugin_is_not_compared_with_each_earlier_one(monkeypatch):
    class Failing:
        @hookimpl
        def prefilter(self, run):
            raise KeyError(run.name)

    def counted(error, name):
        if name == "place":
            reads.append(name)
        return Exception.__getattribute__(error, name)

    reads = []
    monkeypatch.setattr(PluginError, "__getattribute__", counted)
    runs = [run_object(f"run-{number}") for number in range(50)]
    planner = planned([pod_object(), *runs], active_plugin(Failing, None, None))
    assert len(planner.plugin_errors) == len(runs)
    assert len(reads) <= 5 * len(runs)


def test_the_command_does_not_change_threads_for_each_decision(tmp_path, monkeypatch):
    def jobs_for(runs):
        objects = [pod_object(), *(run_object(f"run-{number}") for number in range(runs))]
        (tmp_path / "dump.json").write_text("\n".join(map(json.dumps, objects)))
        with patch.object(
            PluginThread, "execute", autospec=True, side_effect=PluginThread.execute
        ) as execute:
            assert main(["plan", "-f", str(tmp_path / "dump.json")]) == 1
        return execute.call_count

    monkeypatch.setattr("kruntimes_core.plugin_execution.command_watchdog._PROGRESS_SECONDS", 3600)
    assert jobs_for(30) == jobs_for(3)
