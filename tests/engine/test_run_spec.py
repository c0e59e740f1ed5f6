"""`prefilter` may take `spec`, which the scheduler keeps only where it is needed, and never shows."""

import json
from pathlib import Path

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core import InvalidRun, Reject, Watch
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.dry_run.comparer import DryRunSettings
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime.prefilter import PreFilters
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.encode import encode_run
from kruntimes_core.model.run import run_size, with_spec
from kruntimes_core.planner.live_objects import read_live
from kruntimes_core.testing import Cluster, make_run, make_snapshot, pod_object, run_object
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.harness.scheduler import VirtualScheduler
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.cluster.dry_run.scene import Beside
from tests.testing.bad_plugins import checked

__all__ = ["checked"]

PRIVATE = "hunter2-of-the-run"
ENV = {"env": [{"name": "TOKEN", "value": PRIVATE}]}


def no_env():
    return fake_plugin(
        "NoEnv",
        reasons=["HasEnv"],
        prefilter=lambda spec: spec.get("env"),
        admit=lambda state: Reject("HasEnv") if state else None,
    )


def cluster_with(plugin):
    cluster = Cluster()
    cluster.pods("py-0", runs=9)
    cluster.enable(plugin)
    return cluster


def test_each_run_is_judged_by_its_own_spec():
    cluster = cluster_with(no_env())
    assert cluster.place("a", env={"TOKEN": PRIVATE}).reason == "HasEnv"
    assert cluster.place("b").pod == "py-0"
    assert cluster.place("c", env={"TOKEN": PRIVATE}).reason == "HasEnv"


def test_the_spec_equals_the_manifest_and_is_read_only():
    seen = []
    cluster_with(fake_plugin(prefilter=lambda spec: seen.append(spec))).place("a", env={"TOKEN": PRIVATE})
    assert seen[0] == run_object(spec=ENV)["spec"]
    with pytest.raises(TypeError):
        seen[0]["env"][0]["value"] = ""


def test_runs_that_wait_already_have_a_spec_when_the_kit_enables_the_plugin():
    cluster = Cluster()
    cluster.place("a", env={"TOKEN": PRIVATE})
    cluster.place("b")
    cluster.enable(no_env())
    cluster.pods("py-0", runs=9)
    assert (cluster.run("a").reason, cluster.run("b").pod) == ("HasEnv", "py-0")


def test_only_a_pending_run_keeps_its_spec_and_only_if_that_is_asked_for():
    def version(**fields):
        return run_object(spec=ENV, metadata={"generation": 1}, **fields)

    assert Decoder().run(version()).run._spec is None
    decoder = Decoder(keeps_specs=True)
    pending = decoder.run(version())
    running = decoder.run(version(pod="py-0"), pending)
    again = decoder.run(version(), running)
    assert PRIVATE.encode() in pending.run._spec
    assert (running.run._spec, again.run) == (None, pending.run)
    assert PRIVATE not in repr(pending) + json.dumps(encode_run(pending, NOW))


def test_a_run_that_the_scheduler_fails_drops_its_spec():
    def prefilter(spec):
        raise InvalidRun("Refused", "no")

    scheduler = VirtualScheduler(profiles_of(fake_plugin(prefilter=prefilter)))
    scheduler.run("a", spec=ENV)
    scheduler.settle()
    entry = scheduler.engine.find("team-a", "a")
    assert (entry.observation.phase, entry.run._spec) == ("Failed", None)
    assert entry.decision is None or entry.decision.run._spec is None


def test_a_large_spec_counts_in_the_budgets_and_stays_in_no_cache():
    run = with_spec(make_run(), {"source": {"inline": "#" * 262_144}})
    prefilters = PreFilters(profiles_of(no_env()).all[0])
    prefilters.run(run, make_snapshot())
    assert run_size(run) > 262_144
    assert (prefilters.cached_results(0), prefilters.cached_states()) == ([], [])


def test_a_run_without_a_spec_is_not_judged():
    with pytest.raises(PluginError, match="cannot be judged without the Run's `spec`"):
        PreFilters(profiles_of(no_env()).all[0]).run(make_run(), make_snapshot())


@pytest.mark.parametrize(
    "hooks",
    [
        {"prefilter": lambda spec: int(spec["env"][0]["value"])},
        {"filter": lambda state: {}[state]},
        {"filter": lambda state: state},
        {"filter": lambda state: Reject(state)},
        {"admit": lambda state: float(state)},
    ],
)
def test_an_error_shows_no_part_of_the_spec(hooks, monkeypatch):
    monkeypatch.setenv("KRUNTIMES_DEBUG", "1")
    cluster = cluster_with(fake_plugin(**{"prefilter": lambda spec: spec["env"][0]["value"], **hooks}))
    with pytest.raises(PluginError) as caught:
        cluster.place("a", env={"TOKEN": PRIVATE})
    assert PRIVATE not in caught.value.with_place + caught.value.traceback


def test_a_reload_that_first_needs_specs_lists_the_runs_before_it_judges_any():
    async def scene(site):
        site.run("with", spec=ENV)
        site.run("without")
        site.start()
        await site.passes(3)
        errors = []
        site.scheduler.engine.journal.listeners.append(lambda decision: errors.append(decision.error))
        site.scheduler._informers.few_runs = 0  # a takeover would avoid the list
        site.scheduler.reload(profiles_of(*supplied_plugins(), no_env()))
        site.pod("py-0", runs=9)
        await site.passes(1)
        assert (site.pod_of("with"), site.pod_of("without")) == (None, "py-0")
        assert set(errors) == {None}

    play(profiles_of(*supplied_plugins()), scene)


def test_a_dry_run_compares_a_run_that_loses_its_spec_at_the_bind():
    async def scene(site):
        other = Beside(site)
        await other.starts_with("r", pods={"py-0": 1})
        site.change("r", status={"message": "still Pending"})
        await site.passes(1)
        other.binds("r", "py-0")
        await site.passes(1)
        assert other.counts() == (1, 0, {})

    play(profiles_of(*supplied_plugins(), no_env()), scene, dry_run=DryRunSettings())


def test_a_live_plan_reads_the_specs():
    async def scene(site):
        site.run("r", spec=ENV)
        (seen,) = (await read_live(site.scheduler.transport, None, site.clock)).world.runs
        assert PRIVATE.encode() in seen.run._spec

    play(profiles_of(), scene)


RULE = """
from kruntimes_core import InvalidRun, hookimpl

class NoEnv:
    @hookimpl
    def prefilter(self, spec):
        if "env" in spec:
            raise InvalidRun("HasEnv", "remove env")
"""


@pytest.mark.parametrize(
    ("command", "code", "text"),
    [
        ("plan -f manifests.json", 1, "HasEnv"),
        ("plan -f dump.json", 2, "cannot be judged"),
        ("simulate --trace trace.csv", 2, "cannot be judged"),
    ],
)
def test_a_command_judges_the_rule_only_if_it_has_specs(command, code, text, tmp_path, monkeypatch, capsys):
    dump = (Path(__file__).parents[1] / "stored_files/dumps/0.15.6.json").read_text()
    monkeypatch.chdir(tmp_path)
    items = [pod_object(), run_object(spec=ENV)]
    Path("manifests.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    Path("dump.json").write_text(dump)
    Path("trace.csv").write_text("name,arrival,duration\na,0,1\n")
    Path("rule.py").write_text(RULE)
    assert main([*command.split(), "--plugin", "rule.py"]) == code
    assert text in "".join(capsys.readouterr())


@pytest.mark.parametrize(("read", "findings"), [('spec.get("source", {})', 0), ('spec["source"]', 1)])
def test_the_check_of_a_plugin_tries_odd_specs(checked, read, findings):
    report = checked(f'hook prefilter(self, spec): assert {read}.get("inline") != 0')
    assert [finding.example for finding in report.findings()] == ["a Run without spec.source"] * findings


def watching(index=None, **hooks):
    def keep(run):
        metadata = run["metadata"]
        return {"name": metadata["name"], "parent": metadata.get("labels", {}).get("parent", "")}

    return fake_plugin(watches={"runs": Watch("runs.kruntimes.io", keep=keep, index=index)}, **hooks)


def look_up(watched, key):
    watched["runs"].get(key)


def own_key(run):
    return f"{run.namespace}/{run.name}"


@pytest.mark.parametrize(
    "hooks",
    [
        {"prefilter": lambda run, watched: look_up(watched, own_key(run))},
        {"filter": lambda run, watched: look_up(watched, own_key(run))},
        {"prefilter": own_key, "admit": lambda state, watched: look_up(watched, state)},
        {"prefilter": own_key, "filter": lambda state, watched: look_up(watched, state)},
        {"index": "name", "prefilter": lambda run, watched: look_up(watched, run.name)},
    ],
)
def test_a_lookup_of_the_judged_run_raises_and_names_spec(hooks):
    with pytest.raises(PluginError, match="take `spec` in prefilter"):
        cluster_with(watching(**hooks)).place("a")


@pytest.mark.parametrize(
    "hooks",
    [
        {"index": "parent", "prefilter": lambda run, watched: look_up(watched, run.name)},
        {"prefilter": lambda labels, watched: look_up(watched, f"team-a/{labels['leader']}")},
        {"prefilter": lambda run, watched: len([watched["runs"][key] for key in watched["runs"]])},
    ],
)
def test_other_lookups_in_a_watch_of_runs_may_meet_the_name_of_the_judged_run(hooks):
    assert cluster_with(watching(**hooks)).place("a", labels={"leader": "a"}).pod == "py-0"
