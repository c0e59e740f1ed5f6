"""When a group is charged, when the plugin must be called for it, and when the queue learns its rank."""

from math import inf
from types import SimpleNamespace

import pytest

from kruntimes_core import Capacity, Watch
from kruntimes_core.engine.clock import EngineClock, Now, ticks
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.groups import GroupResult, Groups
from kruntimes_core.engine.scheduling_queue.shares import GroupRecord, SharesRecord
from kruntimes_core.testing.builders import NOW, make_run
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

RUNTIME = ("team-a", "py")
PLUGINS = {
    "costs": fake_plugin(group_label="tenant", group_cost=lambda: 1),
    "keys": fake_plugin(group_label="tenant", group_key=lambda: 0),
    "watches": fake_plugin(
        group_label="tenant", group_key=lambda watched: 0, watches={"maps": Watch("configmaps", keep=len)}
    ),
    "no groups": fake_plugin(),
}
ERROR = PLUGINS["keys"].error("group_key", "failed")


class RuntimeGroups:
    """The groups of a Runtime with four slots."""

    def __init__(self, plugin="costs"):
        profiles = profiles_of(PLUGINS[plugin])
        self.profile = profiles.all[0].name
        self._clock, self._reranked, self._arrivals = EngineClock(Now(NOW, 0)), set(), 0
        self.groups = Groups(
            CurrentProfiles(profiles), self._clock, lambda group: self._reranked.add(group.name)
        )
        self.offer(1)

    def offer(self, sign):
        self.groups.offered(*RUNTIME, Capacity({"runs": 4}), sign)

    def use(self, tenant, sign=1):
        self.groups.use(*RUNTIME, tenant, {"runs": 1}, sign)

    def wait(self, tenant, entry=None):
        """Let a new Run wait, or relabel the Run of `entry`."""
        self._arrivals += 1
        entry = entry or RunEntry(observation=None, arrival=self._arrivals)
        entry.observation = SimpleNamespace(run=make_run(labels={"tenant": tenant}))
        self.groups.join(entry)
        return entry

    def at(self, seconds):
        self._clock.advance(Now(NOW, ticks(seconds)))

    def call_plugin(self, **results):
        """Give a result to each group that needs a call of the plugin, and return their names."""
        names = []
        while due := self.groups.take_due(frozenset()):
            assert due.groups
            for group in due.groups:
                self.groups.ranked(group, results.get(group.name, GroupResult(0, None)))
                names.append(group.name)
        return "".join(sorted(names))

    def reranked(self):
        names, self._reranked = self._reranked, set()
        return "".join(sorted(names))

    def __getitem__(self, tenant):
        return self.groups.of_runtime(*RUNTIME).groups[tenant]


def competing(plugin="costs"):
    """Tenant a has used half of the slots for 8 seconds, while b waited."""
    scene = RuntimeGroups(plugin)
    scene.use("a")
    scene.use("a")
    scene.waiting = scene.wait("b")
    scene.call_plugin()
    scene.reranked()
    scene.at(8)
    return scene


@pytest.mark.parametrize(
    "change",
    [
        lambda scene: scene.groups.advance(*RUNTIME),
        lambda scene: scene.use("a", -1),
        lambda scene: scene.offer(1),
        lambda scene: scene.groups.ranked(scene["a"], GroupResult(0, 100)),
    ],
    ids=["nothing", "usage", "capacity", "cost"],
)
def test_the_time_before_a_change_is_charged_at_the_former_cost(change):
    scene = competing()
    change(scene)
    assert scene["a"].charge == 4


def test_a_placed_run_raises_its_group_to_the_level_at_its_own_arrival():
    scene = competing()
    deleted, placed = scene.wait("b"), scene.wait("b")
    scene.at(80)
    scene.groups.leave(deleted)
    assert (scene["b"].charge, scene.reranked()) == (0, "")
    scene.groups.leave(placed, placed=True)
    assert (scene["b"].charge, scene.reranked()) == (2, "b")


def test_restoring_a_record_replaces_the_current_charges():
    scene = competing()
    for runtime in ("unknown", "py"):
        scene.groups.restore("team-a", runtime, SharesRecord(7, {"a": GroupRecord(9)}))
    scene.groups.advance(*RUNTIME)
    assert (scene["a"].charge, scene["b"].charge, scene.reranked()) == (9, 7, "ab")


def test_a_relabelled_run_moves_to_its_new_group_and_keeps_its_arrival():
    scene = competing()
    for reranked in ("c", ""):
        scene.wait("c")
        assert scene.reranked() == reranked
    scene.wait("c", scene.waiting)
    assert (scene["c"].waiting, scene["c"].since, scene.reranked()) == (3, 1, "c")
    assert list(scene.groups.of_runtime(*RUNTIME).groups) == ["a", "c"]


def test_a_run_that_joins_its_group_again_keeps_its_level():
    scene = competing()
    scene.wait("b", scene.waiting)
    assert (scene["b"].waiting, scene.waiting.level_at_arrival) == (1, 0)


def test_a_group_is_reranked_at_once_if_its_usage_ends_and_otherwise_after_the_plugin_call():
    scene = competing()
    scene.wait("a")
    scene.reranked()
    scene.use("a", -1)
    assert (scene.reranked(), scene.call_plugin(), scene.reranked()) == ("", "a", "a")
    scene.use("a", -1)
    assert (scene.reranked(), scene.call_plugin()) == ("a", "")


@pytest.mark.parametrize(("plugin", "due"), [("costs", "a"), ("keys", "ab")])
def test_the_plugin_is_called_only_while_a_run_waits_and_only_for_changed_arguments(plugin, due):
    scene = RuntimeGroups(plugin)
    scene.use("a")
    assert scene.call_plugin() == ""
    scene.groups.leave(scene.wait("b"))
    assert scene.call_plugin() == ""
    scene.wait("b")
    assert scene.groups.take_due({scene.profile}) is None
    assert scene.call_plugin() == due
    scene.wait("b")
    assert scene.call_plugin() == ""
    scene.offer(1)
    assert scene.call_plugin() == due


def test_when_usage_ends_group_key_is_called_only_for_groups_with_waiting_runs():
    scene = competing("keys")
    for tenant in "bc":
        scene.use(tenant)
    scene.call_plugin()
    for tenant in "bc":
        scene.use(tenant, -1)
    assert scene.call_plugin() == "b"
    scene.use("c")
    scene.use("c", -1)
    assert scene.call_plugin() == ""


def test_the_plugin_is_called_for_each_of_250_groups():
    scene = RuntimeGroups("keys")
    for number in range(250):
        scene.wait(f"t{number}")
    assert scene.call_plugin().count("t") == 250


def test_a_group_for_which_the_plugin_failed_goes_last_and_is_retried_with_its_next_run():
    scene = competing("keys")
    scene.groups.ranked(scene["b"], ERROR)
    assert (scene["b"].key, scene.groups.error(scene.waiting), scene.reranked()) == (inf, ERROR, "b")
    scene.wait("b")
    assert (scene.call_plugin(), scene["b"].key, scene.groups.error(scene.waiting)) == ("b", 0, None)


def test_a_group_cost_error_is_cleared_when_the_group_uses_nothing():
    scene = competing()
    scene.use("b")
    scene.call_plugin(b=ERROR)
    scene.use("b", -1)
    assert (scene["b"].key, scene.groups.error(scene.waiting)) == (0, None)


@pytest.mark.parametrize(
    ("tenant", "result", "cost"), [("a", 3, 3), ("a", 0, 0), ("a", None, 0.5), ("b", 3, 0)]
)
def test_the_cost_defaults_to_the_dominant_share_and_is_zero_without_usage(tenant, result, cost):
    scene = competing()
    scene.groups.ranked(scene[tenant], GroupResult(0, result))
    assert scene[tenant].cost == cost


@pytest.mark.parametrize(
    ("plugin", "profile", "keys", "due"),
    [
        ("watches", None, {"read"}, "ac"),
        ("watches", None, {"unread"}, "c"),
        ("watches", None, None, "abc"),
        ("watches", "another", None, ""),
        ("keys", None, {"unread"}, ""),
        ("keys", None, None, "abc"),
    ],
)
def test_a_watched_change_calls_the_plugin_for_groups_that_read_the_object_or_had_an_error(
    plugin, profile, keys, due
):
    scene = RuntimeGroups(plugin)
    for tenant in "abc":
        scene.wait(tenant)
    scene.call_plugin(a=GroupResult(0, None, frozenset({"read"})), c=ERROR)
    scene.groups.watched_changed(profile or scene.profile, keys)
    assert scene.call_plugin() == due


@pytest.mark.parametrize("last", range(3))
def test_a_runtime_is_forgotten_with_its_last_run_and_pod_and_late_results_are_ignored(last):
    scene = RuntimeGroups()
    scene.use("a")
    entry, group = scene.wait("b"), scene["a"]
    ends = [lambda: scene.offer(-1), lambda: scene.use("a", -1), lambda: scene.groups.leave(entry)]
    for end in [*ends[last + 1 :], *ends[: last + 1]]:
        assert len(list(scene.groups)) == 1
        end()
    assert (list(scene.groups), scene.call_plugin()) == ([], "")
    scene.reranked()
    scene.groups.ranked(group, GroupResult(0, 1))
    scene.use("a")
    scene.groups.ranked(group, GroupResult(0, 1))
    assert scene.reranked() == ""


def test_nothing_is_kept_after_clearing_or_for_a_profile_without_groups():
    cleared, plain = competing(), RuntimeGroups("no groups")
    cleared.use("a")
    with cleared.groups.counting_again():
        pass
    for scene, entry in ((cleared, cleared.waiting), (plain, plain.wait("a"))):
        assert (list(scene.groups), scene.groups.of(entry), scene.call_plugin()) == ([], None, "")


def test_a_group_is_reordered_when_the_same_run_waits_again():
    scene = competing()
    entry = scene.wait("a")
    scene.groups.leave(entry)
    scene.reranked()
    scene.wait("a", entry)
    assert scene.reranked() == "a"


def test_a_new_run_clears_a_plugin_error_of_a_group_that_uses_nothing():
    scene = competing()
    scene.groups.ranked(scene["b"], ERROR)
    scene.reranked()
    scene.wait("b")
    assert (scene["b"].key, scene.reranked()) == (0, "b")


def test_the_plugin_is_not_called_for_a_cost_without_usage_or_a_watch_without_waiting_runs():
    idle, unopposed = RuntimeGroups(), RuntimeGroups("watches")
    idle.wait("a")
    unopposed.use("a")
    unopposed.groups.watched_changed(unopposed.profile, None)
    assert [scene.groups.take_due(frozenset()) for scene in (idle, unopposed)] == [None, None]
