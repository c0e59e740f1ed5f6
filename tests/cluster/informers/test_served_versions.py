"""Watches find the version that is served, and read aggregated APIs, which may be down or lack `watch`."""

import json
from dataclasses import dataclass, field

import pytest
from virtual.calls import always, status, target
from virtual.scheduler_cluster import play

from kruntimes_core import Reject, Watch
from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.informers.event_handler import watched_object_handler
from kruntimes_core.model.watch import selects, source_of
from kruntimes_core.planner.live_objects import read_watched
from kruntimes_core.testing.plugins import fake_plugin
from tests.cluster.informers.plugin_watches import FOLLOWING, gated, metric, note

FORBIDDEN = status(403, "Forbidden", 'User "u" cannot watch resource "gauges"')


@dataclass
class Aggregated:
    """Responds for one API group, which has one object. The first of `versions` is the preferred one."""

    group: str = "example.com"
    plural: str = "gauges"
    versions: tuple = ("v1beta1",)
    down: tuple = ()
    verbs: tuple = ("get", "list")
    namespaced: bool = True
    resource_version: str = ""
    watch: Response = field(default_factory=lambda: status(405, "MethodNotAllowed"))
    discovery: Response | None = None
    value: str = "open"
    calls: list = field(default_factory=list)

    async def __call__(self, call):
        if not call.path.startswith(f"/apis/{self.group}"):
            return None
        version, *rest = call.path.split("/")[3:] or [""]
        verb = target(call).verb if rest else "discover"
        self.calls.append((verb, version))
        if not rest and self.discovery:
            return self.discovery
        if not version:
            versions = [{"version": one} for one in self.versions]
            return document(versions=versions[::-1], preferredVersion=versions[0])
        if version in self.down:
            return Response(503, b"service unavailable")
        if version not in self.versions or ("namespaces" in rest and not self.namespaced):
            return status(404)
        if not rest:
            return document(
                resources=[{"name": self.plural, "verbs": self.verbs, "namespaced": self.namespaced}]
            )
        if rest[-1] != self.plural:
            return status(404)
        if verb == "watch":
            return self.watch
        return document(
            kind="GaugeList",
            apiVersion=f"{self.group}/{version}",
            metadata={"resourceVersion": self.resource_version} if self.resource_version else {},
            items=[{"metadata": {"name": "gate"}, "value": self.value}] if self.value else [],
        )

    def count(self, verb):
        return sum(one == verb for one, _ in self.calls)


def document(**fields):
    return Response(200, json.dumps(fields).encode())


def watch_of(resource="gauges.example.com", **more):
    return Watch(resource, keep=lambda obj: obj.get("value", "open"), **more)


def gate(watch):
    def is_open(watched):
        return None if "open" in watched["it"].values() else Reject("Closed")

    return gated(fake_plugin("Gate", reasons=["Closed"], watches={"it": watch}, filter=is_open))


async def begin(site, server):
    site.api.faults.append(server)
    site.pod("py-0", runs=9)
    site.run("r")
    site.start()
    await site.passes(1)


async def is_placed(site, name):
    site.run(name)
    await site.passes(0.1)
    return site.pod_of(name) is not None


def missing(site):
    return site.scheduler.engine.watches.stores[0].missing_objects


def test_the_default_version_of_a_watch_reads_as_v1_but_does_not_pin_the_source():
    default, given = watch_of(), watch_of(version="v1")
    assert (default.version, given.version, json.dumps(default.version)) == ("v1", "v1", '"v1"')
    assert (source_of(default).version, source_of(given).version) == ("", "v1")


def test_a_watch_of_pod_metrics_selects_the_kind_pod_metrics_in_a_file():
    measured = {"apiVersion": "metrics.k8s.io/v1beta1", "kind": "PodMetrics"}
    watches = [watch_of(one) for one in ("pods.metrics.k8s.io", "nodes.metrics.k8s.io", "pods")]
    assert [selects(one, measured) for one in watches] == [True, False, False]


def test_runs_are_watched_without_a_version():
    async def scene(site):
        await begin(site, Aggregated())
        assert site.pod_of("r") == "py-0"
        assert "version=v1alpha1" in site.log
        assert "does not serve" not in site.log

    play(gate(watch_of("runs.kruntimes.io")), scene)


@pytest.mark.parametrize(
    ("versions", "down", "chosen"),
    [
        (("v2", "v1"), (), "v1"),
        (("v2", "v1beta1"), (), "v2"),
        (("v2", "v1beta1"), ("v2",), "v1beta1"),
    ],
)
def test_v1_comes_first_and_then_the_preferred_version_that_is_available(versions, down, chosen):
    server = Aggregated(versions=versions, down=down)

    async def scene(site):
        await begin(site, server)
        assert (site.pod_of("r"), server.calls[-1]) == ("py-0", ("list", chosen))
        assert (server.count("discover") == 0) == (chosen == "v1")

    play(gate(watch_of()), scene)


def test_another_version_is_chosen_when_the_first_one_is_removed():
    server = Aggregated()

    async def scene(site):
        await begin(site, server)
        server.versions = ("v2",)
        await site.passes(15)
        assert (server.calls[-1], await is_placed(site, "later")) == (("list", "v2"), True)

    play(gate(watch_of()), scene)


@pytest.mark.parametrize(
    ("watch", "server", "said"),
    [
        (watch_of(version="v1"), {}, "it serves v1beta1: correct the version"),
        (watch_of("runs.kruntimes.io", version="v1"), {}, "it serves v1alpha1: correct the version"),
        (watch_of("gauge.example.com"), {}, "example.com has no resource gauge"),
        (watch_of("gauges.example.org"), {}, "it has no API group example.org"),
        (watch_of(namespace="ops"), {"namespaced": False}, "leave the namespace of the watch out"),
        (watch_of(), {"discovery": FORBIDDEN}, "give the watch a version"),
    ],
)
def test_the_cause_of_a_404_is_reported_by_the_scheduler_and_by_a_live_plan(watch, server, said):
    async def scene(site):
        await begin(site, Aggregated(**server))
        await site.passes(20)
        assert (site.pod_of("r"), missing(site).reason) == (None, "WatchNotServed")
        (logged,) = (line for line in site.log.splitlines() if "cannot list" in line)
        assert all(said in one for one in (str(missing(site)), note(site), logged))
        assert "install the CRDs" not in site.log + note(site)
        (event,) = (await read_watched(site.api, [source_of(watch)], site.clock)).listed
        assert said in event.detail

    play(gate(watch), scene)


@pytest.mark.parametrize(
    ("server", "watches"),
    [
        ({}, 0),
        ({"resource_version": "7"}, 1),
        ({"resource_version": "7", "watch": FORBIDDEN}, 1),
        ({"resource_version": "7", "group": "metrics.k8s.io"}, 0),
    ],
)
def test_what_cannot_be_watched_is_listed_every_15_seconds(server, watches):
    server = Aggregated(versions=("v1",), **server)

    async def scene(site):
        await begin(site, server)
        assert site.pod_of("r") == "py-0"
        # The object goes, and the server counts anew as after a restart.
        server.value, server.resource_version = "", server.resource_version and "2"
        await site.passes(13)
        assert await is_placed(site, "before")
        await site.passes(2)
        assert not await is_placed(site, "after")
        server.value = "open"
        await site.passes(45)
        assert (site.pod_of("after"), server.count("list"), server.count("watch")) == ("py-0", 5, watches)
        assert (note(site), metric(site, FOLLOWING)) == ("[+]plugin-watches ok", 1)
        assert ("cannot watch" in site.log, site.log.count("every 15 s")) == (False, 1)

    play(gate(watch_of(f"gauges.{server.group}")), scene)


def test_a_forbidden_watch_is_not_replaced_by_lists_if_the_resource_has_the_verb():
    server = Aggregated(resource_version="7", watch=FORBIDDEN, verbs=("list", "watch"))

    async def scene(site):
        await begin(site, server)
        await site.passes(30)
        assert missing(site).reason == "WatchForbidden"

    play(gate(watch_of()), scene)


def test_an_api_that_is_installed_but_not_up_yet_is_no_longer_reported_as_missing():
    server = Aggregated(plural="others")

    async def scene(site):
        await begin(site, server)
        assert missing(site).reason == "WatchNotServed"
        server.down = server.versions
        await site.passes(6)
        assert (missing(site).reason, "does not serve" in note(site)) == ("WatchNotListed", False)

    play(gate(watch_of()), scene)


def test_a_version_is_discovered_while_another_permission_is_missing():
    async def scene(site):
        site.api.faults.append(always(("list", "persistentworkspaces"), FORBIDDEN))
        server = Aggregated(down=("v1beta1",))
        await begin(site, server)
        server.down = ()
        await site.passes(5)
        assert site.pod_of("r") == "py-0"

    play(gate(watch_of()), scene)


def test_a_server_that_is_down_is_not_taken_for_missing_and_its_last_values_stay():
    server = Aggregated(down=("v1beta1",))

    async def scene(site):
        await begin(site, server)
        assert (missing(site).reason, "503" in note(site, names=True)) == ("WatchNotListed", True)
        (event,) = (await read_watched(site.api, [source_of(watch_of())], site.clock)).listed
        assert (event.failing, event.detail) == (True, "the server of example.com is unavailable")
        server.down = ()
        await site.passes(5)
        assert site.pod_of("r") == "py-0"
        server.down = ("v1beta1",)
        await site.passes(60)
        assert (await is_placed(site, "later"), metric(site, FOLLOWING)) == (True, 0)
        server.down = ()
        await site.passes(5)
        assert metric(site, FOLLOWING) == 1

    play(gate(watch_of()), scene)


def test_only_a_resource_with_a_group_may_come_from_an_aggregated_server():
    handlers = (watched_object_handler(source_of(watch_of(one)), print) for one in ("nodes", "a.example.com"))
    assert [one.may_be_aggregated for one in handlers] == [False, True]


def test_a_response_that_is_not_a_list_does_not_count_as_an_empty_list():
    async def scene(site):
        site.api.faults.append(always(("list", "gauges"), document(kind="Status", metadata={})))
        await begin(site, Aggregated())
        assert "the response is not a list" in site.log

    play(gate(watch_of(version="v1beta1")), scene)


def test_a_list_without_a_version_is_not_watched_when_the_permission_arrives():
    async def scene(site):
        site.api.faults.append(refusal := always(("list", "gauges"), FORBIDDEN))
        await begin(site, server := Aggregated())
        site.api.faults.remove(refusal)
        await site.passes(10)
        assert (site.pod_of("r"), server.count("watch")) == ("py-0", 0)

    play(gate(watch_of(version="v1beta1")), scene)


def test_the_log_says_once_that_a_resource_is_not_served_and_once_that_it_is():
    async def scene(site):
        site.api.faults.append(absent := always(("list", "persistentworkspaces"), status(404)))
        await begin(site, Aggregated())
        await site.passes(70)
        site.api.faults.remove(absent)
        await site.passes(70)
        assert (site.log.count("treating it as empty"), site.log.count("is served now")) == (1, 1)

    play(gate(watch_of()), scene)
