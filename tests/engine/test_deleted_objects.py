"""While new names keep coming, nothing refers to the objects that were deleted long ago."""

import re
import sys
from runpy import run_path
from types import SimpleNamespace

import pytest

from kruntimes_core import Reject, RuntimePod, Targets, Watch
from kruntimes_core.engine import clock, decisions
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed
from kruntimes_core.framework.runtime import prefilter, result_cache
from kruntimes_core.model.kept_values import KeptValues
from kruntimes_core.model.watch import source_of
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.docs.pages import ROOT
from tests.engine.large_selectors import megabytes, reachable
from tests.engine.paced_recheck import PacedScheduler
from timed import TIMED

RUNS = {"runs": Watch("runs.kruntimes.io", keep=lambda run: run["metadata"]["uid"])}
HABITS = {
    "counts a watch": {"watches": RUNS, "prefilter": lambda labels, watched: len(watched["runs"]) < 0},
    "reads one key": {
        "watches": RUNS,
        "prefilter": lambda labels, watched: not watched["runs"].get(f"team-a/{labels['repo'][1:]}-a"),
    },
    "loops over targets": {"prefilter": lambda labels, targets: len(list(targets)) < 0},
    "keeps targets": {"prefilter": lambda labels, targets: targets, "filter": lambda pod, state: None},
}
EXAMPLES = {
    path.stem: path
    for path in sorted((ROOT / "docs/examples").glob("*/*.py"))
    if "hookimpl" in path.read_text()
}
SUPPLIED_NAMES = [
    path.name.removeprefix("kruntimes-").title().replace("-", "") for path in sorted(ROOT.glob("plugins/*/"))
]
FAST_NAMES = ("Backfill", "FairShare", "reads one key", "keeps targets")


def plugin_named(name):
    if name in HABITS:
        return fake_plugin(**HABITS[name])
    if name not in EXAMPLES:
        return name
    found = run_path(str(EXAMPLES[name]))
    if name == "recycle":
        found["Recycle"].most_pods = 2
    return found.get(name.title().replace("_", "")) or SimpleNamespace(**found | {"__name__": "Example"})


def held_by(cluster):
    """The engine and the caches, without the kit's own records, which the journal's listeners lead to."""
    engine = cluster._scheduler.engine
    engine.journal.listeners.clear()
    return engine, cluster._scheduler.runners


def churn(cluster, name, runtime):
    labels = {"repo": f"-{name}", "tenant": f"-{name}"}
    cluster.pods(name, runtime=runtime)
    cluster.submit(f"{name}-a", f"{name}-b", labels=labels, runtime=runtime)
    cluster.end(f"{name}-a")
    cluster.place(f"{name}-c", labels=labels, runtime=runtime, request={"runs": 2})
    cluster.place(f"stays-{name}", labels={"repo": "-"}, request={"runs": 99})
    cluster.advance(60)
    for suffix in "abc":
        cluster.delete_run(f"{name}-{suffix}")
    cluster.delete_pod(name)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=() if name in FAST_NAMES else pytest.mark.heavy)
        for name in (*SUPPLIED_NAMES, "ZoneSpread", *EXAMPLES, *HABITS)
    ],
)
def test_no_cache_or_record_keeps_them(name, monkeypatch):
    # The timers and the journal keep a fixed number of old entries.
    monkeypatch.setattr(clock, "_CLEANED_EVERY", 5)
    cluster = Cluster()
    cluster.enable(plugin_named(name), arguments={"limits": {}} if name == "Quota" else None)
    roots = held_by(cluster)
    roots[0].journal.most = 5
    for number in range(2):
        churn(cluster, f"old{number}", "gone" if number else "py")
    for number in range(6):
        churn(cluster, f"new{number}", "py")
    found = reachable(*roots)
    assert [one for one in found if type(one) is str and re.match(r"uid-old\d-[abc]", one)] == []
    assert [one for one in found if type(one) is RuntimePod and one.name.startswith("old")] == []
    assert [one for one in found if type(one) is KeptValues and "/old" in str([*one.by_key])] == []
    assert [one for one in found if type(one) is Targets and "-old" in repr(one)] == []


@pytest.mark.parametrize("hook", ["prefilter", "score"])
def test_cached_results_keep_no_old_version_of_a_watch_even_before_a_release(hook):
    hooks = {"prefilter": lambda labels: labels, "score": lambda state, watched: len(watched["runs"])}
    cluster = Cluster()
    cluster.enable(fake_plugin(watches=RUNS, **hooks) if hook == "score" else plugin_named("counts a watch"))
    cluster.pods("py-0", runs=10)
    for name in "abcdef":
        cluster.place(name, labels={"job": name})
    assert sum(type(one) is KeptValues for one in reachable(held_by(cluster)[1])) <= 1


def test_the_limit_of_the_journal_counts_replaced_values(monkeypatch):
    monkeypatch.setattr(decisions, "JOURNAL_BYTES", 100_000)
    cluster = Cluster()
    cluster.enable(fake_plugin(watches={"maps": Watch("configmaps", keep=lambda obj: obj["data"])}))
    cluster.pods("py-0", runs=10)
    for name in "abcdef":
        cluster.config_map("unchanged", {"text": "x" * 40_000})
        for version in "123":  # only the last one is in a snapshot
            cluster.config_map("large", {"text": name * 40_000 + version})
        cluster.place(name)
    assert [made.run.name for made in held_by(cluster)[0].journal.latest] == ["d", "e", "f"]


@pytest.mark.slow
@pytest.mark.benchmark
@pytest.mark.timeout(1_800)
def test_a_rule_that_watches_every_run_stops_growing():
    """One Run a second on 20 Pods, and each is deleted after an hour. The short form has shorter hours."""
    hour = 3_600 if TIMED else 60
    cluster, sizes = Cluster(), []
    cluster.enable(plugin_named("same_repo"))
    cluster.pods(*[f"py-{number}" for number in range(20)])
    roots = held_by(cluster)
    roots[0].journal.most = min(hour, roots[0].journal.most)
    for second in range(12 * hour):
        cluster.submit(f"r{second}", labels={"repo": f"repo-{second % 20}"})
        cluster.advance(1)
        if second >= 20:
            cluster.end(f"r{second - 20}")
        if second >= hour:
            cluster.delete_run(f"r{second - hour}")
        if (second + 1) % (6 * hour) == 0:
            sizes.append(megabytes(roots))
    # Only the journal's decisions may keep old versions.
    assert sum(type(one) is KeptValues for one in reachable(*roots)) <= roots[0].journal.most + 2
    if TIMED:
        growth = (sizes[1] - sizes[0]) / 6
        print(f"{sizes[0]:.1f} MB after six hours, and then {growth:.2f} MB an hour")  # noqa: T201
        assert growth < 1


@pytest.mark.slow
@pytest.mark.benchmark
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("pause_seconds", [0, 600], ids=["rounds end", "a round never ends"])
def test_a_rechecked_rule_stops_growing(pause_seconds, monkeypatch):
    """Each Run has a closure of its own and stays 15 minutes, and every other one waits all that time.

    The short form has shorter hours.
    """
    hour = 3_600 if TIMED else 120
    # Small limits are reached in the first hours, so that later growth is a leak.
    monkeypatch.setattr(prefilter, "RESULT_BYTES", hour * 100)
    monkeypatch.setattr(prefilter, "STATE_BYTES", hour * 100)
    monkeypatch.setattr(result_cache, "KEPT_STATES", hour // 30)
    monkeypatch.setattr(clock, "_CLEANED_EVERY", 5)
    rule = fake_plugin(
        watches=RUNS,
        reasons=["Closed"],
        prefilter=lambda labels: lambda: labels["job"],
        filter=lambda pod, state, watched: (
            Reject("Closed")
            if watched["runs"].get(state()) or int(state()) % 2 or pod.name == "py-0"
            else None
        ),
    )
    times = Settings(recheck_interval=clock.ticks(hour / 12), heartbeat_staleness=clock.ticks(24 * hour))
    scheduler = PacedScheduler(profiles_of(*supplied_plugins(), rule), pause_seconds, settings=times)
    source = source_of(RUNS["runs"])
    scheduler.tell(ObjectsListed(source, {}))
    scheduler.engine.journal.most = 10
    for number in range(5):
        scheduler.pod(f"py-{number}", runs=10, beating=False)
    sizes = []
    for number in range(12 * hour // 30):
        scheduler.tell(
            ObjectChanged(source, f"r{number}", scheduler.run(f"r{number}", labels={"job": str(number)}))
        )
        scheduler.advance(30)
        # The harness's own records of the writes would keep the states of their Runs.
        scheduler.requests.clear()
        scheduler.server.accepted.clear()
        if (old := number - hour // 120) >= 0:
            scheduler.delete(f"r{old}")
            scheduler.tell(ObjectChanged(source, f"r{old}", None))
        if (number + 1) % (hour // 30) == 0:
            sizes.append(sum(map(sys.getsizeof, reachable(scheduler.engine, scheduler.runners))) / 1_000_000)

    assert bool(scheduler.engine._recheck.rounds) == bool(pause_seconds)
    assert scheduler.server.invariants.binds.total() == 6 * hour // 30
    if TIMED:
        print("MB after each hour:", *[f"{size:.2f}" for size in sizes])  # noqa: T201
    assert max(sizes[8:]) < 1.1 * max(sizes[4:8])
