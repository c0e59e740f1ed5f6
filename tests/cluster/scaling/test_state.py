"""How `scale` and `drain` read Runtimes, Deployments and Pods, and the marks that they leave on Pods."""

import json

import pytest

from kruntimes_core.cluster.scaling.state import (
    CLAIM,
    DRAIN_MARK,
    LOWEST_COST,
    SCALE_MARK,
    Deployment,
    Runtime,
    decode_deployment,
    decode_pod,
    decode_runtime,
)
from kruntimes_core.model.metadata import DELETION_COST, UNSCHEDULABLE
from kruntimes_core.model.pod import RUNTIMED_READY
from kruntimes_core.testing.builders import NAMESPACE
from tests.cluster.scaling.objects import DRAINED, PY, deployment, pod, state

SELECTOR = {"runtime": "py", "app": "kruntimes-py"}


def read_pod(phase="Running", node="n", conditions=("Ready",), *, with_namespace=False, **metadata):
    usual = {"namespace": NAMESPACE, "name": "a", "labels": SELECTOR, "ownerReferences": [{"uid": "set"}]}
    status = {"phase": phase, "conditions": [{"type": one, "status": "True"} for one in conditions]}
    body = {"metadata": usual | metadata, "spec": {"nodeName": node}, "status": status}
    return decode_pod(body, with_namespace=with_namespace)


def patched(before, changes):
    merged = {**before.annotations, **changes}
    return pod(before.name, {key: value for key, value in merged.items() if value is not None})


def test_pods_rank_in_the_order_in_which_a_replica_set_deletes_them():
    pods = [
        read_pod("Pending", node="", conditions=()),
        read_pod("Pending"),
        read_pod("Unknown"),
        read_pod("Running", conditions=()),
        read_pod("Running"),
    ]
    assert [one.rank for one in pods] == sorted({one.rank for one in pods})
    assert [one.ready for one in pods] == [False, False, False, False, True]


@pytest.mark.parametrize(
    "other",
    [
        {"ownerReferences": []},
        {"labels": {"runtime": "py", "app": "web"}},
        {"labels": {"app": "kruntimes-py"}},
    ],
)
def test_a_pod_outside_the_deployment_counts_only_with_a_heartbeat_and_is_no_replica(other):
    assert read_pod().is_replica
    assert read_pod(**other) is None
    assert not read_pod(conditions=[RUNTIMED_READY], **other).is_replica


def test_a_pod_that_has_ended_or_is_being_deleted_does_not_count():
    assert read_pod("Failed") is None
    assert read_pod(deletionTimestamp="2026-01-02T03:04:05Z") is None


def test_the_title_of_a_pod_includes_its_namespace_only_on_request():
    assert (read_pod().title, read_pod(with_namespace=True).title) == ("a", f"{NAMESPACE}/a")


def test_a_runtime_has_one_replica_unless_it_says_otherwise():
    metadata = {"namespace": NAMESPACE, "name": "py", "uid": "u", "generation": 3, "resourceVersion": "7"}
    assert decode_runtime({"metadata": metadata}) == Runtime(PY, "7", ("u", 3), 1, "", "")
    claimed = {"metadata": metadata | {"annotations": {CLAIM: "removing x"}}, "spec": {"replicas": 0}}
    assert decode_runtime(claimed) == Runtime(PY, "7", ("u", 3), 0, "removing", "x")


def read_deployment(selector=SELECTOR, **status):
    metadata = {"namespace": NAMESPACE, "uid": "u", "generation": 1}
    spec = {"selector": {"matchLabels": selector}}
    return decode_deployment({"metadata": metadata, "spec": spec, "status": status})


def test_the_status_of_a_deployment_shows_its_rollout():
    assert read_deployment() == Deployment(PY, ("u", 1), 1, observed=False, rolling=False, refused=False)
    assert read_deployment(observedGeneration=1).observed
    assert read_deployment(replicas=1).rolling
    assert not read_deployment(replicas=2, updatedReplicas=2).rolling
    failure = {"type": "ReplicaFailure", "status": "True"}
    assert read_deployment(conditions=[{**failure, "reason": "FailedCreate"}]).refused
    assert not read_deployment(conditions=[{**failure, "reason": "FailedDelete"}]).refused
    assert read_deployment({"app": "web"}) is None


def test_a_deployment_lags_until_kubernetes_has_seen_the_size_of_the_runtime():
    deployments = [None, deployment(2), deployment(3), deployment(2, observed=False)]
    assert [state(replicas=2, deployment=one).lags for one in deployments] == [False, False, True, True]


def test_either_the_pods_or_the_deployment_show_a_rollout():
    assert not state(pod("a"), pod("b")).rolling
    assert not state(pod("a"), deployment=deployment()).rolling
    assert state(pod("a"), pod("b", template_hash="new")).rolling
    assert state(pod("a"), deployment=deployment(rolling=True)).rolling


def test_a_pod_is_abandoned_if_the_scale_that_marked_it_no_longer_claims_the_runtime():
    plain = pod("a")
    first, second = (patched(plain, plain.with_scale(one, goes_first=False)) for one in ("first", "second"))
    claimed, unclaimed = (state(plain, first, second, claimed_by=one) for one in ("second", ""))
    assert (claimed.claimed, claimed.abandoned) == ([second], [first])
    assert (unclaimed.claimed, unclaimed.abandoned) == ([], [first, second])


@pytest.mark.parametrize("earlier", [{}, DRAINED, {UNSCHEDULABLE: "false", DELETION_COST: "7"}])
def test_undoing_restores_the_annotations_from_before_the_first_scale(earlier):
    one = pod("a", earlier)
    one = patched(one, one.with_scale("first", goes_first=True))
    assert (one.drained, one.goes_first, one.annotations[DELETION_COST]) == (True, True, LOWEST_COST)
    one = patched(one, one.with_scale("second", goes_first=False))
    assert (one.scaled_by, one.annotations.get(DELETION_COST)) == ("second", earlier.get(DELETION_COST))
    assert patched(one, one.without_scale()).annotations == earlier


def test_undoing_a_scale_does_not_drain_a_pod_that_an_operator_has_reopened():
    one = pod("a", {SCALE_MARK: json.dumps({"id": "x", **DRAINED})})
    assert patched(one, one.without_scale()).annotations == {}


@pytest.mark.parametrize("earlier", [{}, DRAINED])
def test_a_pod_is_restored_when_its_last_drain_is_undone(earlier):
    one = pod("a", earlier)
    for command in ("first", "second"):
        one = patched(one, one.with_drain(command))
    one = patched(one, one.without_drains(["first"]))
    assert one.drained_by == ["second"]
    assert patched(one, one.without_drains(["second"])).annotations == earlier


def test_reopening_with_kubectl_ends_every_drain():
    one = pod("a", {DRAIN_MARK: json.dumps({"ids": "first", **DRAINED})})
    assert one.drained_by == []
    assert patched(one, one.without_drains(["first"])).annotations == {}


def test_a_drain_that_was_reopened_does_not_change_what_a_scale_restores():
    mark = {SCALE_MARK: json.dumps({"id": "old", **DRAINED})}
    one = pod("a", mark | {DRAIN_MARK: json.dumps({"ids": "x"})})
    assert patched(one, one.without_drains(["x"])).annotations == mark


def test_a_malformed_mark_is_ignored():
    one = pod("a", {SCALE_MARK: "{", DRAIN_MARK: "[]", **DRAINED})
    assert (one.scaled_by, one.drained_by) == ("", [])
