"""The log says which Runtime and plugin keep a scheduler busy with retries."""

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.cluster.scheduler.slow_worker import SlowWorker

WARNING = "retries that find no pod are delaying other runs"


def warnings_after(changes, *rules):
    """Change a Pod so many times while five Runs wait, and return the fields of each warning."""
    lines = []

    async def scene(site):
        for number in range(5):
            site.run(f"waiting-{number}", labels={"pool": "a", "job": str(number)})
        site.start()
        await site.passes(7)
        for number in range(changes):
            site.pod("py-0", labels={"edition": str(number)})
            await site.passes(2)
        await site.passes(5)
        lines.extend(site.log.splitlines())

    play(profiles_of(*supplied_plugins(), *rules), scene, plugin_worker=SlowWorker(usual=0.7))
    return [line.partition(f"{WARNING} ")[2].partition(" unsaid=")[0] for line in lines if WARNING in line]


def rejecting_by(label):
    return fake_plugin("Pools", reasons=["No"], filter=lambda snapshot, run: Reject("No", run.labels[label]))


@pytest.mark.parametrize(("changes", "count"), [(1, 0), (25, 1), (45, 2)])
def test_a_lasting_overload_is_logged_once_a_minute(changes, count):
    warnings = warnings_after(changes, rejecting_by("job"))

    assert warnings == ["runtime=team-a/py plugin=Pools"] * count


@pytest.mark.parametrize("field", ["name", "uid"])
def test_the_warning_names_the_filter_that_tells_all_runs_apart_although_another_rejects_them(field):
    def accept(run):
        assert getattr(run, field)

    warnings = warnings_after(10, fake_plugin("Reader", filter=accept), rejecting_by("pool"))

    reason = f"its filter reads run.{field}, so each waiting run is tried by itself"
    assert warnings == [f'runtime=team-a/py plugin=Reader reason="{reason}"']


def test_a_filter_that_reads_only_a_shared_label_causes_no_warning():
    assert not warnings_after(10, rejecting_by("pool"))
