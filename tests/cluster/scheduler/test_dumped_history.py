"""A dump has the charges, holds and recent durations, so a plan on it decides as the scheduler does."""

import json
from random import Random
from typing import Any

import pytest
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.messages import InputError
from kruntimes_core.planner.manifest_reader import Reader
from kruntimes_core.planner.planner import PlanInput, Planner
from kruntimes_core.planner.sources import InputSource
from kruntimes_core.testing.objects import run_object

Dump = dict[str, Any]


def profiles_with(**arguments: dict[str, Any]) -> Profiles:
    enabled = [{"name": name, "arguments": given} for name, given in arguments.items()]
    return build_profiles(Configuration.model_validate({"plugins": {"enabled": enabled}}), PluginRegistry())


def dump_of(site: SchedulerCluster, without: str = "") -> Dump:
    dump = json.loads("".join(site.scheduler.engine.dump(site.clock.now()).json_pieces({})))
    return dump | {"items": [one for one in dump["items"] if one["metadata"]["name"] != without]}


def older(dump: Dump) -> Dump:
    return {key: value for key, value in dump.items() if key != "runtimes"}


def read(dump: Dump) -> PlanInput:
    reader = Reader(Decoder())
    list(reader.read(InputSource("dump.json", json.dumps(dump, indent=1).encode())))
    return reader.reading().world


def planned(dump: Dump, profiles: Profiles) -> tuple[dict[str, str], dict[str, str]]:
    """The Pod of each Run that is placed, and of each that has a hold."""
    world = read(dump)
    planner = Planner(world, profiles, Configuration(), world.time.taken)
    list(planner.decisions())
    decisions = planner.decision_documents()
    placed = {one["run"]: one["pod"] for one in decisions if one["outcome"] == "Scheduled"}
    return placed, {one["run"]: one["pod"] for one in planner.head().get("holds", ())}


@pytest.mark.slow
@pytest.mark.parametrize("more", [{}, {"FairQueue": {}}], ids=["by arrival", "with queue keys"])
def test_a_plan_on_a_dump_agrees_with_the_scheduler_on_who_gets_a_freed_slot(more: dict[str, Any]) -> None:
    plugins = {"FairShare": {"weights": {"a": 3}}, "Backfill": {"afterSeconds": 0}} | more
    profiles = profiles_with(**plugins)

    async def scene(site: SchedulerCluster) -> None:
        random, names, wrong_without = Random(1), [], 0
        site.pod("py-0", runs=3)
        site.pod("py-1", runs=3)
        site.start()
        for number in range(36):
            names.append(f"r{number}")
            requests = {"runs": random.choice([1, 1, 1, 3])}
            site.run(names[-1], labels={"tenant": random.choice("abc")}, requests=requests)
            await site.passes(1)
        for _ in range(20):
            await site.passes(random.choice([3, 17, 41]))
            active = [name for name in names if site.pod_of(name)]
            names.remove(ended := random.choice(active))
            dump = dump_of(site, without=ended)
            site.delete(ended)
            await site.passes(0.1)
            placed = {name: site.pod_of(name) for name in names if name not in active and site.pod_of(name)}
            holds = {hold.run.name: hold.pod.name for hold in site.scheduler.engine.holds.all()}
            assert planned(dump, profiles) == (placed, holds)
            wrong_without += planned(dump | {"runtimes": []}, profiles)[0] != placed
        assert wrong_without >= 5

    play(profiles_with(**plugins), scene)


@pytest.mark.slow
def test_charges_count_only_for_the_same_label_and_begin_at_zero_in_an_older_dump() -> None:
    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0", runs=1)
        site.start()
        for name in ("a1", "a2", "b1"):
            site.run(name, labels={"tenant": name[0], "team": name[0]})
            await site.passes(60)
        dump = dump_of(site, without="a1")
        assert planned(dump, profiles_with(FairShare={})) == ({"b1": "py-0"}, {})
        assert planned(older(dump), profiles_with(FairShare={})) == ({"a2": "py-0"}, {})
        assert planned(dump, profiles_with(FairShare={"tenantLabel": "team"})) == ({"a2": "py-0"}, {})

    play(profiles_with(FairShare={}), scene)


def test_the_durations_of_deleted_runs_let_a_plan_hold_a_pod_beside_a_long_run() -> None:
    plugins = {"Backfill": {"afterSeconds": 0, "giveUpSeconds": 10}}

    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0", runs=11)
        site.start()
        for number in range(11):
            site.run(f"r{number}")
        await site.passes(60)
        for number in range(10):
            site.delete(f"r{number}")
        await site.passes(1)
        dump = dump_of(site)
        large = run_object("large", requests={"runs": 11})
        large["metadata"]["creationTimestamp"] = dump["now"]
        dump["items"].append(large)
        assert planned(dump, profiles_with(**plugins)) == ({}, {"large": "py-0"})
        assert planned(older(dump), profiles_with(**plugins)) == ({}, {})

    play(profiles_with(**plugins), scene)


@pytest.mark.slow
def test_a_dumped_hold_is_ignored_if_its_run_pod_or_plugin_is_missing() -> None:
    plugins = {"Backfill": {"afterSeconds": 0}}

    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0", runs=2)
        site.start()
        for name, slots in (("old", 1), ("large", 2), ("small", 1)):
            site.run(name, requests={"runs": slots})
            await site.passes(1)
        assert planned(dump_of(site), profiles_with(**plugins)) == ({}, {"large": "py-0"})
        assert planned(dump_of(site), profiles_with()) == ({"small": "py-0"}, {})
        assert planned(dump_of(site, without="large"), profiles_with(**plugins)) == ({"small": "py-0"}, {})
        assert planned(dump_of(site, without="py-0"), profiles_with(**plugins)) == ({}, {})

    play(profiles_with(**plugins), scene)


def runtime(**keys: object) -> Dump:
    return {"runtimes": [{"namespace": "team-a", "runtime": "py", **keys}]}


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ({"runtimes": 1}, "runtimes: input should be a valid list"),
        ({"runtimes": [1]}, "runtimes[0]: input should be a mapping"),
        ({"runtimes": [{}]}, "runtimes[0].namespace: field required"),
        (runtime(durations=[1, -1]), "runtimes[0].durations[1]: input should be greater than or equal to 0"),
        (runtime(durations=[1e300]), "runtimes[0].durations[0]: input should be less than or equal to"),
        (runtime(charges={"label": "t", "tenants": {"a": {"charge": "1"}}}), "a.charge: input should be a"),
        (runtime(holds=[{"run": "r", "pod": "p", "since": "soon"}]), "since: input should be a time"),
        ({"items": [run_object("r") | {"scheduler": {"levelAtArrival": True}}]}, "levelAtArrival: input"),
    ],
)
def test_a_bad_value_in_a_dump_gives_a_one_line_error_with_file_and_line(keys: Dump, problem: str) -> None:
    with pytest.raises(InputError, match=r"^dump\.json:\d+: [^\n]+$") as raised:
        read({"apiVersion": "kruntimes.io/dump/v1", "kind": "List", "items": [], "runtimes": []} | keys)
    assert problem in str(raised.value)
