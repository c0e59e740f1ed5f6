"""Where `queue` says that more Pods would help, it warns that a manifest can remove them again."""

import pytest
from virtual.scheduler_cluster import play

from tests.cluster.why_and_queue.terminal import Terminal


@pytest.mark.parametrize(
    ("requests", "form", "warns"),
    [({}, "table", True), ({}, "wide", True), ({}, "json", False), ({"gpu": "1"}, "table", False)],
)
def test_a_table_warns_about_manifests_only_if_more_pods_would_help(profiles, capsys, requests, form, warns):
    async def scene(site):
        site.pod(runs=1)
        site.run("first")
        site.run("waiting", requests=requests)
        site.start()
        await site.passes(1)
        _, out, err = await Terminal(site, capsys).kruntimes(f"queue -A -o {form}")
        assert ("manifest" in err, "manifest" in out) == (warns, False)

    play(profiles, scene)
