"""Profiles with plugins that watch objects, and what the probe and the metrics say of those watches."""

import json
from dataclasses import replace

from kruntimes_core.cluster.client.resources import LEASES
from kruntimes_core.cluster.client.transport import Call
from kruntimes_core.cluster.observability.endpoints import probe_text
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.testing.plugins import supplied_plugins
from scraping import scraped

FOLLOWING = 'plugin_watch_following{plugin="Gate"}'


def gated(*plugins):
    """The plugins decide for all Runtimes but `other`."""
    usual = tuple(supplied_plugins())
    other = Profile(name="other", plugins=usual, runtimes=frozenset({"other"}))
    return Profiles((Profile(plugins=(*usual, *plugins)), other))


def send(site, method, name=None, body=None):
    headers = {"content-type": f"application/{'merge-patch+' if method == 'PATCH' else ''}json"}
    call = Call(method=method, path=LEASES.path("team-a", name), headers=headers, timeout_seconds=1)
    assert site.api.serve(replace(call, body=body and json.dumps(body).encode())).status < 300


def note(site, names=False):
    lines = probe_text(site.scheduler.ready(), verbose=True, names=names).splitlines()
    return next((line for line in lines if "plugin-watches" in line), None)


def metric(site, series):
    lines = scraped(site.scheduler.metrics).decode().splitlines()
    (line,) = (line for line in lines if line.startswith(f"kruntimes_scheduler_{series} "))
    return float(line.split()[-1])
