"""The scheduler watches the resources that its plugins declare, and keeps running if it cannot read one."""

import gc

import pytest
from virtual.calls import always, status
from virtual.scheduler_cluster import play

from kruntimes_core import Reject, Watch
from kruntimes_core.cluster.client.resources import LEASES
from kruntimes_core.cluster.dry_run.comparer import DryRunSettings
from kruntimes_core.cluster.leader_election.protocol import AlwaysLeading
from kruntimes_core.model.watch import PackedObject
from kruntimes_core.testing.plugins import fake_plugin
from scraping import scraped
from tests.cluster.dry_run.scene import Beside
from tests.cluster.informers.plugin_watches import FOLLOWING, gated, metric, note, send

FORBIDDEN = status(403, "Forbidden", 'User "u" cannot list resource "leases" in the namespace "team-a"')
MISSING = 'missing_permissions{resource="leases.coordination.k8s.io",verb="list"}'


def holder(lease):
    return lease["spec"]["holderIdentity"]


def leases(keep=holder, **more):
    return Watch(LEASES.title, keep=keep, namespace="team-a", **more)


def gate(watch, name="Gate"):
    def is_open(watched):
        return None if watched["leases"].get("team-a/gate") == "open" else Reject("Closed")

    return fake_plugin(name, reasons=["Closed"], watches={"leases": watch}, filter=is_open)


def begin(site, state="open", **metadata):
    site.pod("py-0", runs=9)
    site.run("r")
    lease = {"metadata": {"name": "gate", **metadata}, "spec": {"holderIdentity": state}}
    send(site, "POST", body={"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", **lease})
    site.start()


def set_gate(site, state):
    send(site, "PATCH", "gate", {"spec": {"holderIdentity": state}})


def test_one_watch_serves_all_plugins_and_changes_and_deletions_arrive():
    async def scene(site):
        begin(site, "closed")
        await site.passes(1)
        assert site.pod_of("r") is None
        set_gate(site, "open")
        await site.passes(0.1)
        assert site.pod_of("r") == "py-0"
        send(site, "DELETE", "gate")
        await site.passes(0.1)
        site.run("later")
        await site.passes(1)
        assert site.pod_of("later") is None
        assert (site.api.count("list", "leases"), site.api.count("watch", "leases")) == (1, 1)
        assert note(site) == "[+]plugin-watches ok"

    play(gated(gate(leases()), gate(leases(), "Second")), scene)


def test_the_server_applies_the_selector():
    async def scene(site):
        begin(site)
        await site.passes(1)
        assert site.pod_of("r") is None
        send(site, "PATCH", "gate", {"metadata": {"labels": {"gates": "yes"}}})
        await site.passes(0.1)
        assert site.pod_of("r") == "py-0"

    play(gated(gate(leases(selector="gates=yes"))), scene)


def test_keep_gets_the_same_fields_from_lists_and_from_watch_events():
    seen = []

    async def scene(site):
        begin(site, managedFields=[{"manager": "m", "operation": "Update"}])
        await site.passes(1)
        set_gate(site, "closed")
        await site.passes(1)

    play(gated(gate(leases(seen.append))), scene)
    shapes = [(one["apiVersion"], one["kind"], "managedFields" in one["metadata"]) for one in seen]
    assert shapes == [("coordination.k8s.io/v1", "Lease", False)] * 2


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("verbs", "answer", "said", "reason"),
    [
        (["list", "version"], FORBIDDEN, "list leases.coordination.k8s.io: forbidden", "WatchForbidden"),
        (["list", "version"], status(404), "does not serve them", "WatchNotServed"),
        (["list"], status(500), "does not respond as it should", "WatchNotListed"),
    ],
)
def test_an_unreadable_resource_blocks_only_its_profile_until_it_is_readable(verbs, answer, said, reason):
    async def scene(site):
        site.api.faults += [always((verb, "leases"), answer) for verb in verbs]
        begin(site)
        site.pod("other-0", runtime="other")
        site.run("free", runtime="other")
        await site.passes(200)
        assert (site.pod_of("r"), site.pod_of("free")) == (None, "other-0")
        assert [group.reason for group in site.scheduler.pending_groups()] == [reason]
        checks = [*site.scheduler.ready(), *site.scheduler.alive()]
        assert [check.name for check in checks if not check.passes] == ["plugin-watches"]
        assert said in note(site)
        assert "team-a" not in note(site)
        assert "in team-a" in note(site, names=True)
        lines = site.log.count("cannot list leases.coordination.k8s.io in team-a")
        assert lines == (2 if reason == "WatchForbidden" else 1)
        *_, warning = (line for line in site.log.splitlines() if "cannot list leases" in line)
        for text in (note(site), warning):
            assert ("kruntimes config rbac" in text) is (reason == "WatchForbidden")
        assert metric(site, f'waiting_runs{{plugin="Gate",reason="{reason}",tier="error"}}') == 1
        assert metric(site, MISSING) == (reason == "WatchForbidden")
        assert metric(site, FOLLOWING) == 0
        assert "team-a" not in scraped(site.scheduler.metrics).decode()
        site.api.faults.clear()
        await site.passes(5.1)
        assert site.pod_of("r") == "py-0"
        assert note(site) == "[+]plugin-watches ok"
        assert (metric(site, MISSING), metric(site, FOLLOWING)) == (0, 1)

    play(gated(gate(leases())), scene)


def test_a_forbidden_watch_blocks_runs_and_causes_no_repeated_lists():
    async def scene(site):
        site.api.faults.append(always(("watch", "leases"), FORBIDDEN))
        begin(site, "closed")
        await site.passes(1)
        set_gate(site, "open")
        await site.passes(60)
        assert (site.pod_of("r"), site.api.count("list", "leases")) == (None, 1)
        assert "cannot watch leases" in note(site)

    play(gated(gate(leases())), scene)


def test_a_resource_that_is_no_longer_served_is_not_taken_for_empty():
    async def scene(site):
        begin(site, "closed")
        await site.passes(1)
        site.api.missing.add("leases")
        site.api.stream_of("leases").end()
        await site.passes(5)
        assert [group.reason for group in site.scheduler.pending_groups()] == ["WatchNotServed"]

    play(gated(gate(leases())), scene)


def test_while_a_watch_is_down_its_last_values_are_used_and_the_probe_reports_it():
    async def scene(site):
        begin(site)
        await site.passes(1)
        site.api.faults += [always((verb, "leases"), status(500)) for verb in ("list", "watch")]
        site.api.stream_of("leases").cut()
        await site.passes(200)
        site.run("later")
        await site.passes(1)
        assert (site.pod_of("later"), site.why_not_ready(), metric(site, FOLLOWING)) == ("py-0", [], 0)
        assert "does not respond as it should" in note(site)

    play(gated(gate(leases())), scene)


def test_a_failure_of_keep_is_counted_for_each_object_and_logged_once_for_each_cause():
    def keep(lease):
        return int(holder(lease)) and {1}

    async def scene(site):
        site.start()
        assert metric(site, 'plugin_errors_total{hook="keep",plugin="Gate"}') == 0
        for number, state in enumerate(["a", "b", "1", "2", "0"]):
            send(site, "POST", body={"metadata": {"name": f"l{number}"}, "spec": {"holderIdentity": state}})
            await site.passes(100)
        first, second = [line for line in site.log.splitlines() if "failed in keep" in line]
        assert all(word in first for word in ("ValueError", "object=team-a/l0", "test_plugin_informers.py:"))
        assert "JSON has no set" in second
        assert metric(site, 'plugin_errors_total{hook="keep",plugin="Gate"}') == 4

    play(gated(gate(leases(keep))), scene)


@pytest.mark.heavy
def test_a_watched_object_is_not_retained_after_keep_returns():
    listed = []
    gc.collect()

    async def scene(site):
        begin(site)
        await site.passes(1)
        # The object gets no variable, because this coroutine would then be a referrer.
        (referrers,) = map(gc.get_referrers, listed)
        assert (list(map(type, listed)), referrers) == ([dict], [listed])
        assert not [one for one in gc.get_objects() if type(one) is PackedObject]

    play(gated(gate(leases(listed.append))), scene)


def test_a_standby_also_stores_the_values_of_plugin_watches():
    class Standby(AlwaysLeading):
        leading = False

    async def scene(site):
        begin(site)
        await site.passes(1)
        (store,) = site.scheduler.engine.watches.stores
        assert (site.scheduler.deciding, dict(store.values.by_key)) == (False, {"team-a/gate": "open"})

    play(gated(gate(leases())), scene, leadership=Standby())


def test_a_dry_run_compares_only_while_the_watched_objects_are_available():
    async def scene(site):
        other = Beside(site)
        site.api.missing.add("leases")
        site.pod("py-0", runs=9)
        site.run("blind")
        site.start()
        await site.passes(1)
        other.binds("blind", "py-0")
        await site.passes(1)
        site.api.missing.clear()
        send(site, "POST", body={"metadata": {"name": "gate"}, "spec": {"holderIdentity": "open"}})
        site.run("r")
        await site.passes(6)
        other.binds("r", "py-0")
        await site.passes(1)
        assert other.counts() == (1, 0, {"gap": 1})

    play(gated(gate(leases())), scene, dry_run=DryRunSettings())


def test_a_reload_starts_new_watches_relists_changed_ones_and_stops_unused_ones():
    same = leases()

    async def scene(site):
        def watching():
            return site.api.count("list", "leases"), sum(one.plural == "leases" for one in site.api.streams)

        begin(site)
        await site.passes(1)
        assert (watching(), note(site)) == ((0, 0), None)
        for number, (plugins, expected, placed) in enumerate(
            [
                ([gate(same)], (1, 1), True),
                ([gate(same)], (1, 1), True),
                ([gate(leases(lambda _: "closed"))], (2, 1), False),
                ([], (2, 0), True),
            ]
        ):
            site.scheduler.reload(gated(*plugins))
            site.run(f"r{number}")
            await site.passes(1)
            assert (watching(), site.pod_of(f"r{number}") is not None) == (expected, placed)

    play(gated(), scene)
