"""A new replica whose plugin cannot watch its objects is unready, and lets healthy replicas lead."""

import pytest
from virtual.calls import always, status
from virtual.scheduler_cluster import play

from kruntimes_core import Watch
from kruntimes_core.cluster.client.resources import LEASES
from kruntimes_core.testing.plugins import fake_plugin
from tests.cluster.informers.plugin_watches import gated, note, send
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster

FORBIDDEN = status(403, "Forbidden", 'User "u" cannot list resource "nodes" at the cluster scope')


def watching(**hooks):
    hooks = hooks or {"filter": lambda watched: None}
    return gated(fake_plugin("Gate", watches={"nodes": Watch("nodes", keep=lambda node: 1)}, **hooks))


def forbid(site, verbs=("list", "version", "watch")):
    site.api.faults += [always((verb, "nodes"), FORBIDDEN) for verb in verbs]


def failing(site):
    return [check.name for check in site.scheduler.ready() if not check.passes]


async def is_ever_ready(site, seconds):
    for _ in range(seconds * 100):
        if not failing(site):
            return True
        await site.passes(0.01)
    return False


@pytest.mark.heavy
@pytest.mark.parametrize("verbs", [("list", "version", "watch"), ("watch",)])
def test_a_new_replica_is_unready_until_the_permission_is_granted(verbs):
    async def scene(site):
        forbid(site, verbs)
        site.api.faults.append(always(("list", "pods"), status(500)))
        site.pod("py-0")
        site.start()
        assert not await is_ever_ready(site, 1)
        site.api.faults.pop()
        assert not await is_ever_ready(site, 20)
        assert failing(site) == ["plugin-watches"]
        assert "kruntimes config rbac" in note(site)
        site.api.faults.clear()
        assert await is_ever_ready(site, 6)

    play(watching(), scene)


def test_a_revoked_permission_makes_no_replica_unready():
    async def scene(site):
        site.pod("py-0")
        site.start()
        await site.passes(1)
        forbid(site)
        site.api.stream_of("nodes").end()
        await site.passes(60)
        assert (failing(site), "forbidden" in note(site)) == ([], True)

    play(watching(), scene)


def test_a_blocked_profile_without_pods_keeps_the_replica_ready_for_good():
    async def scene(site):
        site.api.missing.add("nodes")
        site.pod("other-0", runtime="other")
        site.start()
        assert await is_ever_ready(site, 1)
        site.pod("py-0")
        await site.passes(1)
        assert (failing(site), "does not serve" in note(site)) == ([], True)

    play(watching(), scene)


def test_a_watch_of_the_queue_plugin_blocks_the_profiles_that_lack_the_plugin():
    async def scene(site):
        forbid(site)
        site.pod("other-0", runtime="other")
        site.run("r", runtime="other")
        site.start()
        await site.passes(1)
        assert (site.pod_of("r"), failing(site)) == (None, ["plugin-watches"])

    play(watching(queue_key=lambda run, watched: 0), scene)


def test_a_reload_that_adds_a_forbidden_watch_makes_no_replica_unready():
    async def scene(site):
        forbid(site)
        site.pod("py-0")
        site.start()
        await site.passes(1)
        site.scheduler.reload(watching())
        await site.passes(1)
        assert (failing(site), "forbidden" in note(site)) == ([], True)

    play(gated(), scene)


def keeping(keep):
    watches = {"leases": Watch(LEASES.title, keep=keep, namespace="team-a")}
    return gated(fake_plugin("Gate", watches=watches, filter=lambda watched: None))


def label(lease):
    return lease["metadata"].get("labels", {})["private-key"] and None


def create(site, name, **labels):
    lease = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": name, "labels": labels},
    }
    send(site, "POST", body=lease)


@pytest.mark.parametrize(
    ("keep", "cause"), [(label, "it raised KeyError at "), (lambda lease: {"private-key"}, "no valid value")]
)
def test_a_keep_that_fails_for_every_object_keeps_the_replica_unready_but_no_run_waiting(keep, cause):
    async def scene(site):
        for number in range(3):
            create(site, f"private-{number}")
        site.pod("py-0")
        site.run("r")
        site.start()
        assert not await is_ever_ready(site, 2)
        assert (failing(site), site.pod_of("r")) == (["plugin-watches"], "py-0")
        assert "keep of the watch leases of plugin Gate has failed for every object" in note(site)
        assert (cause in note(site), "private" in note(site)) == (True, False)
        assert "such as team-a/private-0: " in note(site, names=True)
        assert "private-key" in note(site, names=True)

    play(keeping(keep), scene)


def test_one_success_of_keep_makes_the_replica_ready_for_good_and_a_deletion_is_none():
    async def scene(site):
        create(site, "a")
        create(site, "b")
        site.pod("py-0")
        site.start()
        await site.passes(1)
        send(site, "DELETE", "b")
        assert not await is_ever_ready(site, 1)
        create(site, "c", **{"private-key": "x"})
        await site.passes(1)
        send(site, "DELETE", "c")
        await site.passes(1)
        assert (failing(site), note(site)) == ([], "[+]plugin-watches ok")

    play(keeping(label), scene)


@pytest.mark.parametrize("empty_at_first", [True, False])
def test_an_empty_watch_passes_for_good(empty_at_first):
    async def scene(site):
        site.pod("py-0")
        if not empty_at_first:
            create(site, "a")
        site.start()
        await site.passes(1)
        if not empty_at_first:
            send(site, "DELETE", "a")
            await site.passes(1)
        create(site, "b")
        await site.passes(1)
        assert failing(site) == []

    play(keeping(label), scene)


def test_a_reload_with_a_failing_keep_reports_it_and_makes_no_replica_unready():
    async def scene(site):
        create(site, "a")
        site.pod("py-0")
        site.start()
        await site.passes(1)
        site.scheduler.reload(keeping(label))
        await site.passes(1)
        assert (failing(site), "KeyError" in note(site)) == ([], True)

    play(keeping(lambda lease: 1), scene)


def test_a_standby_calls_keep_and_so_becomes_ready():
    async def scene(site):
        create(site, "a")
        site.pod("py-0")
        site.replica("first")
        await site.passes(5)
        standby = site.replica("standby")
        await site.passes(2)
        assert (site.leaders(), failing(standby)) == (["first"], [])

    play(keeping(lambda lease: 1), scene, on=ReplicatedCluster)


@pytest.mark.parametrize("end", ["stop", "crash"])
def test_a_free_lease_goes_to_a_healthy_replica_first_and_otherwise_to_the_unready_one(end):
    async def scene(site):
        forbid(site)
        site.pod("py-0")
        site.pod("other-0", runtime="other")
        first = site.replica("first")
        await site.passes(5)
        site.profiles, healthy = watching(), site.profiles
        unready = site.replica("unready")
        await site.passes(0.25)  # It reads the Lease before the next replica does.
        site.profiles = healthy
        second = site.replica("second")
        await site.passes(1.1)
        await getattr(first, end)()
        await site.until(site.leaders, 20)
        assert site.leaders() == ["second"]
        await getattr(second, end)()
        site.run("r", runtime="other")
        await site.until(lambda: site.pod_of("r"), 25)
        assert site.leaders() == ["unready"]
        assert "a watch of a plugin has never worked here" in unready.log

    play(gated(), scene, on=ReplicatedCluster)
