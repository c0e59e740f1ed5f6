"""Which Pods `scale` chooses, and when it stops because Kubernetes could delete others."""

import json

import pytest

from kruntimes_core.cluster.scaling.choice import Goal, check_named, check_resizable, choose
from kruntimes_core.cluster.scaling.progress import StoppedError
from kruntimes_core.cluster.scaling.state import LOWEST_COST, SCALE_MARK
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import DELETION_COST
from tests.cluster.scaling.objects import DRAINED, PENDING_RANK, deployment, pod, run_on, state, usage

A, B, C = pod("a"), pod("b"), pod("c")
LOWEST = {DELETION_COST: LOWEST_COST}


def chosen(found, replicas, *runs, named=(), partial=False, **uids):
    return [one.name for one in choose(found, usage(*runs), Goal("py", replicas, named, partial), **uids)]


def function_on(name):
    return run_on(name, "serve", function=True, timeout=60)


def test_the_order_is_named_unready_chosen_earlier_drained_and_then_emptiest():
    names = ["named", "unready", "earlier", "drained", "idle", "busy"]
    special = {"unready": {"rank": PENDING_RANK}, "drained": {"annotations": DRAINED}}
    found = state(*(pod(name, **special.get(name, {})) for name in names))
    runs = [run_on(name) for name in ("named", "earlier", "drained", "busy")]
    assert chosen(found, 0, *runs, named=["named"], earlier=["uid-earlier"]) == names


def test_a_busy_pod_does_not_go_first_for_being_unready():
    assert chosen(state(pod("a", rank=PENDING_RANK), B), 0, run_on("a")) == ["b", "a"]


def test_spared_pods_stay_and_a_pod_with_a_function_is_chosen_only_if_named():
    assert chosen(state(A, B, C), 2) == ["c"]
    assert chosen(state(A, B, C), 2, spared=["uid-c"]) == ["b"]
    assert chosen(state(A, B), 1, function_on("b"), run_on("a"), run_on("a")) == ["a"]
    assert chosen(state(A, B), 1, function_on("b"), named=["b"]) == ["b"]


def test_only_partial_removes_fewer_pods_because_of_a_function():
    with pytest.raises(StoppedError, match="too few Pods can go, because b has the function serve"):
        chosen(state(A, B), 0, function_on("b"))
    assert chosen(state(A, B), 0, function_on("b"), partial=True) == ["a"]
    assert chosen(state(A, B), 0, function_on("b"), partial=True, spared=["uid-a"]) == []
    assert chosen(state(A, B), 0, spared=["uid-a"]) == ["b"]
    with pytest.raises(StoppedError, match="too few Pods can go"):
        chosen(state(B), 0, function_on("b"), partial=True)


def test_no_pod_goes_if_a_quota_has_kept_their_number_below_the_goal():
    assert chosen(state(A, B, replicas=5, deployment=deployment(5)), 3) == []


@pytest.mark.parametrize("status", [{"rolling": True}, {"refused": True}])
def test_a_rollout_alone_or_refused_pods_alone_do_not_count_as_a_rollout_waiting_for_quota(status):
    assert chosen(state(A, B, deployment=deployment(**status)), 1) == ["b"]


@pytest.mark.parametrize(
    ("found", "message"),
    [
        (state(A, B, deployment=deployment(3)), "the Deployment lags behind: .* read its log"),
        (state(A, B, C, replicas=2, deployment=deployment(2)), "the number of Pods is 3"),
        (state(A, B, replicas=3), "the number of Pods is 2"),
        (state(A, B, deployment=deployment(rolling=True, refused=True)), "could free a quota"),
        (state(pod("a", rank=PENDING_RANK), B), "a is not ready"),
        (state(pod("a", LOWEST), B), "a has the lowest"),
    ],
)
def test_it_stops_if_kubernetes_could_delete_another_pod(found, message):
    with pytest.raises(StoppedError, match=message):
        chosen(found, 1, named=["b"])


def test_an_unready_pod_may_stay_only_if_it_is_idle_and_every_chosen_one_is_unready_too():
    unready = [pod(name, rank=PENDING_RANK) for name in "ab"]
    found = state(*unready, C)
    assert chosen(found, 2, run_on("c")) == ["b"]
    with pytest.raises(StoppedError, match="a is not ready"):
        chosen(found, 2, run_on("a"))
    with pytest.raises(StoppedError, match="a is not ready"):
        chosen(found, 1, named=["b", "c"])


def test_the_lowest_deletion_cost_is_allowed_on_a_chosen_pod_or_from_an_earlier_scale():
    assert chosen(state(A, pod("b", LOWEST)), 1) == ["b"]
    assert chosen(state(pod("a", LOWEST | {SCALE_MARK: json.dumps({"id": "x"})}), B), 1) == ["b"]


@pytest.mark.parametrize(
    ("replicas", "goal", "named", "message"),
    [
        (2, 1, ["x"], "has no Pod x"),
        (2, 1, ["a", "b"], "from 2 to 1 replicas removes 1"),
        (2, 3, ["a"], "from 2 to 3 replicas removes 0"),
        (5, 2, ["a"], "from 2 to 2 replicas removes 0"),
    ],
)
def test_named_pods_must_exist_and_not_outnumber_the_pods_to_remove(replicas, goal, named, message):
    with pytest.raises(InputError, match=message):
        check_named(state(A, B, replicas=replicas), Goal("py", goal, named))
    check_named(state(A, B), Goal("py", 1, ["a"]))


def test_a_command_can_be_repeated_after_its_named_pod_has_gone():
    check_named(state(A, B), Goal("py", 2, ["c"]))
    check_named(state(A, B), Goal("py", 3))
    assert chosen(state(A, B), 2, named=["c"]) == []


def test_no_size_changes_during_a_drain_or_a_rollout():
    check_resizable(state(A, pod("b", DRAINED)), Goal("py", 3))
    with pytest.raises(StoppedError, match="drain has drained b"):
        check_resizable(state(A, pod("b", B.with_drain("x"))), Goal("py", 3))
    with pytest.raises(StoppedError, match="a rollout is in progress"):
        check_resizable(state(A, pod("b", template_hash="new")), Goal("py", 3))
