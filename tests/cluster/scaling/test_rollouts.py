"""Until when Kubernetes may still delete the Pods of a Runtime after the user's command."""

import pytest

from kruntimes_core.cluster.scaling.rollouts import Rollouts
from tests.cluster.scaling.objects import PY, deployment, pod, runtime

PODS = (pod("a"), pod("b"))


class Following:
    """Follows the Runtime py after a command that has ended at second 100."""

    def __init__(self):
        self.runtimes, self.deployments, self.pods = {PY: runtime()}, {PY: deployment()}, PODS
        self.rollouts = Rollouts([PY], self.runtimes, self.deployments)

    def at(self, second, since=100, **changes):
        vars(self).update(changes)
        self.rollouts.observe(self.runtimes, self.deployments, self.pods, at=second, since=since)
        if self.rollouts.under_way:
            return "under way"
        return "may begin" if self.rollouts.unfinished else "over"


def test_without_any_change_it_waits_30_seconds():
    one = Following()
    assert [one.at(second) for second in (100, 129, 130)] == ["may begin", "may begin", "over"]
    assert (one.rollouts.unchanged, one.rollouts.without_reaction) == ([PY], {})


def test_the_controller_gets_90_seconds_from_the_change_of_the_runtime():
    one = Following()
    one.at(110, runtimes={PY: runtime(generation=2)})
    assert [one.at(second) and one.rollouts.late for second in (113, 114)] == [set(), {PY}]
    assert [one.at(199), one.at(200)] == ["under way", "over"]
    assert (one.rollouts.unchanged, one.rollouts.without_reaction) == ([], {PY: 90})


def test_an_earlier_change_of_the_deployment_is_no_reaction():
    one = Following()
    one.at(109, deployments={PY: deployment(generation=2)})
    one.at(110, runtimes={PY: runtime(generation=2)})
    assert one.at(199) == "under way"


def test_the_wait_for_a_new_size_has_no_limit_to_announce():
    one = Following()
    one.at(110, runtimes={PY: runtime(generation=2, replicas=1)})
    assert (one.at(500), one.rollouts.late) == ("under way", set())


@pytest.mark.parametrize("runtime_changes_at", [None, 105, 110])
def test_the_wait_ends_three_seconds_after_the_deployment_has_reacted(runtime_changes_at):
    one = Following()
    reaction = {"deployments": {PY: deployment(generation=2)}}
    if runtime_changes_at:
        change = {"runtimes": {PY: runtime(generation=2)}}
        one.at(runtime_changes_at, **change, **reaction if runtime_changes_at == 110 else {})
    assert [one.at(110, **reaction), one.at(112), one.at(113)] == ["under way", "under way", "over"]
    assert (one.rollouts.unchanged, one.rollouts.without_reaction) == ([], {})


def test_a_second_change_of_the_runtime_restarts_the_wait_for_the_deployment():
    one = Following()
    one.at(101, runtimes={PY: runtime(generation=2)}, deployments={PY: deployment(generation=2)})
    one.at(102, runtimes={PY: runtime(generation=3)})
    assert [one.at(131), one.at(132)] == ["under way", "over"]
    assert one.rollouts.without_reaction == {PY: 30}


@pytest.mark.parametrize(("reactions", "later"), [(1, "under way"), (2, "over")])
def test_two_runtime_changes_in_one_list_need_two_deployment_updates(reactions, later):
    one = Following()
    one.at(100, runtimes={PY: runtime(generation=3)}, deployments={PY: deployment(generation=1 + reactions)})
    assert [one.at(129), one.at(130)] == [later, "over"]
    assert one.rollouts.without_reaction == {}  # the controller may have made one update of two


def test_an_outage_after_the_reaction_prolongs_the_wait():
    one = Following()
    one.at(101, runtimes={PY: runtime(generation=2)}, deployments={PY: deployment(generation=2)})
    assert [one.at(second, since=120) for second in (122, 123)] == ["under way", "over"]


@pytest.mark.parametrize(
    "change",
    [
        {"deployments": {PY: deployment(observed=False)}},
        {"deployments": {PY: deployment(rolling=True)}},
        {"pods": (*PODS, pod("surplus"))},
        {"runtimes": {}},
    ],
)
def test_the_wait_lasts_while_pods_have_yet_to_be_deleted(change):
    one = Following()
    assert [one.at(200, **change), one.at(1000)] == ["under way", "under way"]


def test_a_pod_outside_the_deployment_does_not_prolong_the_wait():
    assert Following().at(130, pods=(*PODS, pod("own", is_replica=False))) == "over"


def test_no_reaction_is_expected_of_a_deployment_whose_runtime_is_deleted():
    one = Following()
    one.at(100, runtimes={}, pods=())
    assert (one.at(130), one.rollouts.without_reaction) == ("over", {})


def test_no_reaction_is_expected_without_a_deployment():
    rollouts = Rollouts([PY], {PY: runtime()}, {})
    rollouts.observe({PY: runtime(generation=2)}, {}, PODS, at=100, since=100)
    assert (rollouts.unfinished, rollouts.without_reaction) == ({PY}, {})
