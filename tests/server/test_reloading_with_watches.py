"""A reload that is refused leaves the watches of the running plugins as they are."""

import json
from functools import partial
from types import SimpleNamespace

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core.cluster.client.transport import Call
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.server import reloading

RULE = "plugins: {enabled: [{name: LabelFilter, arguments: {rules: [{nodes: '%s'}]}}]}\n"
BROKEN = {
    "no YAML": "plugins: [",
    "a bad selector": RULE % "gpu in",
    "a profile after one with another watch": RULE % "spot"
    + "profiles: [{name: b, runtimes: [b], plugins: {enabled: [{name: LabelFilter, arguments: {no: 1}}]}}]",
}


def send(site, method, path, body):
    headers = {"content-type": f"application/{'merge-patch+' if method == 'PATCH' else ''}json"}
    call = Call(method=method, path=path, headers=headers, body=json.dumps(body).encode(), timeout_seconds=1)
    assert site.api.serve(call).status < 300


@pytest.mark.heavy
@pytest.mark.parametrize("broken", BROKEN.values(), ids=BROKEN)
def test_the_watch_goes_on_without_a_new_list_and_the_next_reload_is_taken(broken, tmp_path, monkeypatch):
    # Virtual time does not wait for a thread.
    monkeypatch.setattr(
        reloading, "Thread", lambda target, args, **_: SimpleNamespace(start=partial(target, *args))
    )
    monkeypatch.setattr(reloading, "_PAUSE_SECONDS", 0.0)
    path, started = tmp_path / "config.yaml", (load_configuration(RULE % "gpu", "config"), PluginRegistry())
    profiles = build_profiles(*started)

    async def scene(site):
        log = Log(site.lines, site.clock)
        reloads = reloading.Reloading(
            site.scheduler.reload, str(path), *started, profiles, build_profiles, log
        )

        async def reload(text):
            path.write_text(text)
            reloads.begin()
            await site.passes(1)
            return site.api.count("list", "nodes"), sum(one.plural == "nodes" for one in site.api.streams)

        send(site, "POST", "/api/v1/nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}})
        site.pod("py-0", node="n")
        site.run("r")
        site.start()
        await site.passes(1)

        assert await reload(broken) == (1, 1)
        assert ("was not reloaded" in site.log, site.pod_of("r")) == (True, None)
        send(site, "PATCH", "/api/v1/nodes/n", {"metadata": {"labels": {"gpu": "a100"}}})
        await site.passes(0.1)
        assert site.pod_of("r") == "py-0"
        assert await reload("") == (1, 0)

    play(profiles, scene)
