"""Two releases of the chart share a cluster. What happens to one namespace stops no other."""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from deployment.chart import ChartError
from realcluster.client import NAMESPACES, PODS
from realcluster.controllers import controller_manager
from realcluster.servers import Cluster
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.shard import SECONDS, Shard
from tests.deploy.team_load import Team, is_retired, working_team

pytestmark = [pytest.mark.xdist_group("shards"), pytest.mark.timeout(1200)]

EAST, DELETED, WEST, MOVED = NAMES = "east", "deleted", "west", "moved"


class TwoShards:
    """Two shards with two namespaces each, and a team at work in each namespace."""

    def __init__(self, admin: AdminKubectl, folder: Path, running: ExitStack) -> None:
        self.admin, self.cluster, self.client = admin, admin.cluster, admin.cluster.client()
        running.callback(controller_manager(self.cluster, folder, "namespace").stop)
        for name in NAMES:
            admin.have_namespace(name, restricted=False)
        self.east, self.west = (Shard(admin, home, folder / home, running) for home in ("one", "two"))
        self.east.install(EAST, DELETED)
        self.west.install(WEST, MOVED)
        self.east.roll_out()
        self.west.roll_out()
        self.teams = {name: running.enter_context(working_team(self.client, name)) for name in NAMES}

    def until(self, holds: Callable[[], bool], what: str) -> None:
        """Wait for a condition, and fail at once with the error of a team."""

        def holds_while_teams_work() -> bool:
            for team in self.teams.values():
                if team.working.done():
                    team.working.result()
            return holds()

        self.cluster.server.wait_until(holds_while_teams_work, SECONDS, what)

    def goes_on(self, *namespaces: str) -> None:
        """Wait until each of these namespaces has had a new Run placed, and a Pod deleted, from now on."""
        before = [(team, team.mark(), team.deletions()) for team in map(self.teams.__getitem__, namespaces)]
        for team, mark, deletions in before:
            self.until(partial(team.has_placement_since, mark), f"placement in {team.namespace}")
            self.until(partial(_has_deleted_more, team, deletions), f"deletion in {team.namespace}")
        self.east.until_ready()
        self.west.until_ready()

    def has_refused_reads(self, shard: Shard, namespace: str) -> bool:
        """Return whether both the scheduler and the guard of a shard have had a list or a watch refused."""
        return all(
            any(
                (one.namespace, one.code) == (namespace, 403) and one.verb in ("list", "watch")
                for one in self.cluster.audit.of(shard.home, account)
            )
            for account in shard.replicas
        )


def _has_deleted_more(team: Team, than: int) -> bool:
    return team.deletions() > than


def test_other_namespaces_go_on_while_one_is_deleted_and_restored_and_another_is_moved(
    untouched: Cluster, kubectl: str, tmp_path: Path
) -> None:
    # At the end of the block, each team checks that no Pod was oversold or deleted under a Run.
    with ExitStack() as running:
        site = TwoShards(AdminKubectl(untouched, kubectl), tmp_path, running)
        site.goes_on(*NAMES)
        _delete_a_namespace(site)
        _restore_it(site)
        _move_a_namespace(site)


def _delete_a_namespace(site: TwoShards) -> None:
    site.teams[DELETED].is_being_deleted = True
    site.admin.kubectl("delete", "namespace", DELETED, "--wait=false")
    site.until(lambda: site.client.get(NAMESPACES, DELETED).status == 404, "end of the namespace")
    # Open watches outlive the Role.
    site.until(partial(site.has_refused_reads, site.east, DELETED), "refusal of the watches")
    site.goes_on(EAST, WEST, MOVED)

    # The new leader and the new guard have never been able to list the namespace.
    site.east.roll_out()
    site.goes_on(EAST, WEST, MOVED)


def _restore_it(site: TwoShards) -> None:
    with pytest.raises(ChartError, match=f'namespaces "{DELETED}" not found'):
        site.east.upgrade(EAST, DELETED)
    with (team := site.teams[DELETED]).between_steps:
        site.admin.kubectl("create", "namespace", DELETED)
        team.is_being_deleted = False
    # This changes no Deployment, so the same processes must take the namespace up again.
    site.east.upgrade(EAST, DELETED)
    site.goes_on(*NAMES)


def _move_a_namespace(site: TwoShards) -> None:
    with (team := site.teams[MOVED]).between_steps:
        team.deletes = False
    site.until(
        lambda: not any(map(is_retired, site.client.list(PODS, MOVED).body["items"])), "end of retired Pods"
    )
    site.west.upgrade(WEST)
    site.west.roll_out()

    team.ledger.complete()
    placed = team.placed()
    site.goes_on(EAST, DELETED, WEST)
    assert team.placed() == placed, "the namespace belongs to no shard, so its Runs must wait"

    site.east.upgrade(EAST, DELETED, MOVED)
    site.east.roll_out()
    team.deletes = True
    site.goes_on(*NAMES)
