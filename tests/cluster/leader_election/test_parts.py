"""The small parts of an election: the Lease's record and expiry, durations, identities and the namespace."""

import re
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from kruntimes_core.cluster.leader_election.elector import LeaseDurations
from kruntimes_core.cluster.leader_election.lease_lock import (
    Lease,
    ObservedLease,
    held,
    lease_namespace,
    new_identity,
    released,
)
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.times import micro_time

NOW = datetime(2026, 1, 2, 3, 4, 5, 120, tzinfo=UTC)
TIME = "2026-01-02T03:04:05.000120Z"


def lease(uid: str = "u1", **spec: Any) -> Lease:
    return Lease({"metadata": {"name": "x", "uid": uid, "resourceVersion": "7"}, "spec": spec})


# Record


@pytest.mark.parametrize(
    ("moment", "text"),
    [
        (NOW, TIME),
        (NOW.replace(microsecond=0), "2026-01-02T03:04:05.000000Z"),
        (NOW.astimezone(timezone(timedelta(hours=-7))), TIME),
    ],
)
def test_a_micro_time_has_six_digits_and_is_utc(moment: datetime, text: str) -> None:
    assert micro_time(moment) == text


def test_a_renewal_changes_only_the_renew_time() -> None:
    before = held(None, "a_1", 15, NOW - timedelta(seconds=2))
    assert held(lease(**before), "a_1", 15, NOW) == {**before, "renewTime": TIME}


def test_a_takeover_counts_a_transition_and_keeps_unknown_fields() -> None:
    before = lease(
        holderIdentity="b_1", leaseTransitions=3, acquireTime="x", strategy="S", preferredHolder="p"
    )
    assert held(before, "a_1", 15, NOW) == {
        "holderIdentity": "a_1",
        "leaseDurationSeconds": 15,
        "acquireTime": TIME,
        "renewTime": TIME,
        "leaseTransitions": 4,
        "strategy": "S",
        "preferredHolder": "p",
    }


def test_a_release_keeps_the_transition_count() -> None:
    after = lease(**released(lease(**held(None, "a_1", 15, NOW), strategy="S"), NOW))
    assert (after.holder, after.seconds, after.transitions) == ("", 1, 0)
    assert after.spec["strategy"] == "S"
    assert held(after, "b_1", 15, NOW)["leaseTransitions"] == 1


@pytest.mark.parametrize(
    "spec",
    [
        {},
        {"holderIdentity": None},
        {"leaseTransitions": "x", "leaseDurationSeconds": 0},
        {"leaseTransitions": -1, "acquireTime": 7},
    ],
)
def test_missing_fields_of_a_lease_read_as_empty(spec: dict[str, Any]) -> None:
    assert (lease(**spec).holder, lease(**spec).seconds, lease(**spec).transitions) == ("", None, 0)
    assert lease(**spec).acquired is None


def test_a_lease_without_a_record_has_no_holder() -> None:
    assert Lease({"metadata": {}}).holder == ""


def test_a_renewal_adds_a_missing_time_of_acquisition() -> None:
    assert held(lease(holderIdentity="a_1"), "a_1", 15, NOW)["acquireTime"] == TIME


def test_the_transition_count_does_not_overflow_int32() -> None:
    assert held(lease(leaseTransitions=2**31 - 1), "a_1", 15, NOW)["leaseTransitions"] == 2**31 - 1


# Observation


def observed() -> ObservedLease:
    return ObservedLease(default_ticks=15 * SECOND, absent_ticks=3 * SECOND)


def test_a_lease_is_free_once_it_is_unchanged_for_exactly_its_duration() -> None:
    seen = observed()
    for second in range(10):
        seen.see(lease(holderIdentity="b_1", leaseDurationSeconds=8), second * SECOND)
    assert not seen.free("a_1", 8 * SECOND - 1)
    assert seen.free("a_1", 8 * SECOND)


@pytest.mark.parametrize("change", [{"renewTime": "y"}, {"leaseTransitions": 9}, {"holderIdentity": "c_1"}])
def test_any_change_of_the_record_restarts_the_expiry_time(change: dict[str, Any]) -> None:
    seen = observed()
    record: dict[str, Any] = {"holderIdentity": "b_1", "leaseDurationSeconds": 8, "renewTime": "x"}
    seen.see(lease(**record), 0)
    seen.see(lease(**{**record, **change}), 7 * SECOND)
    assert not seen.free("a_1", 14 * SECOND)


def test_a_recreated_lease_restarts_the_expiry_time() -> None:
    seen = observed()
    seen.see(lease(holderIdentity="b_1"), 0)
    seen.see(None, 5 * SECOND)
    seen.see(lease("u2", holderIdentity="b_1"), 10 * SECOND)
    assert not seen.free("a_1", 24 * SECOND)


@pytest.mark.parametrize(("holder", "free"), [("", True), ("a_1", True), ("a_10", False), ("a_", False)])
def test_a_lease_without_a_holder_or_with_the_own_identity_is_free(holder: str, free: bool) -> None:
    seen = observed()
    seen.see(lease(holderIdentity=holder), 0)
    assert seen.free("a_1", 1) is free


def test_a_missing_lease_is_free_after_a_short_wait_and_a_deleted_one_when_it_would_expire() -> None:
    seen = observed()
    assert not seen.free("a_1", 10 * SECOND)
    seen.see(None, 10 * SECOND)
    assert not seen.free("a_1", 13 * SECOND - 1)
    assert seen.free("a_1", 13 * SECOND)
    seen.see(lease(holderIdentity="b_1"), 14 * SECOND)
    seen.see(None, 15 * SECOND)
    assert not seen.free("a_1", 28 * SECOND)
    assert seen.free("a_1", 29 * SECOND)


# Durations


def test_the_defaults_are_those_of_go_and_leave_four_seconds_for_a_write() -> None:
    durations = LeaseDurations()
    durations.check()
    assert (durations.lease, durations.deadline, durations.retry) == (15, 10, 2)
    assert (durations.write_seconds, durations.request_seconds) == (4, 5)


@pytest.mark.parametrize(
    ("lease_seconds", "deadline", "write", "request_limit", "written"),
    [(60, 30, 4, 5, 60), (4, 2, 1, 1, 4), (6.5, 4, 1.5, 2, 7), (10, 2, 4, 1, 10)],
)
def test_the_time_limits_of_writes_and_of_requests_for_the_lease_follow_the_durations(
    lease_seconds: float, deadline: float, write: float, request_limit: float, written: int
) -> None:
    durations = LeaseDurations(lease=lease_seconds, deadline=deadline, retry=1)
    durations.check()
    assert (durations.write_seconds, durations.request_seconds) == (write, request_limit)
    assert durations.written_seconds == written


@pytest.mark.parametrize(
    ("lease_seconds", "deadline", "retry", "named"),
    [
        (15, 10, 0, "--leader-elect-retry-period must be"),
        (15, 2.4, 2, "--leader-elect-renew-deadline 2.4s is too short: make it longer than 1.2 times"),
        (10, 10, 2, "--leader-elect-lease-duration 10s is too short: make it 12s or longer"),
        (11.9, 10, 2, "--leader-elect-lease-duration 11.9s is too short"),
    ],
)
def test_inconsistent_durations_are_refused(
    lease_seconds: float, deadline: float, retry: float, named: str
) -> None:
    with pytest.raises(InputError, match=re.escape(named)):
        LeaseDurations(lease=lease_seconds, deadline=deadline, retry=retry).check()


# Names


def test_identities_are_unique_and_share_a_prefix() -> None:
    identities = {new_identity() for _ in range(100)}
    assert len(identities) == 100
    assert len({one.rpartition("_")[0] for one in identities}) == 1


@pytest.mark.parametrize(
    ("asked", "pod", "account", "context", "found"),
    [
        ("a", "b", "c", "d", "a"),
        (None, "b", "c", "d", "b"),
        (None, "", "c\n", "d", "c"),
        (None, "", "\n", "d", "d"),
        (None, None, None, "d", "d"),
    ],
)
def test_the_lease_namespace_comes_from_the_first_source_that_gives_one(
    tmp_path: Path, asked: str | None, pod: str | None, account: str | None, context: str | None, found: str
) -> None:
    if account is not None:
        (tmp_path / "namespace").write_text(account)
    environment = {} if pod is None else {"POD_NAMESPACE": pod}
    assert lease_namespace(asked, environment, context, tmp_path) == found


@pytest.mark.parametrize(
    ("asked", "environment", "named"),
    [
        (None, {}, "the namespace of the Lease is not known: give --lease-namespace"),
        ("", {}, "--lease-namespace '' is not a valid namespace name"),
        ("Team A", {}, "--lease-namespace 'Team A' is not a valid namespace name"),
        (None, {"POD_NAMESPACE": "a/b"}, "POD_NAMESPACE 'a/b' is not a valid namespace name"),
    ],
)
def test_an_unusable_lease_namespace_is_an_input_error(
    tmp_path: Path, asked: str | None, environment: dict[str, str], named: str
) -> None:
    with pytest.raises(InputError, match=re.escape(named)):
        lease_namespace(asked, environment, "", tmp_path)
