"""What the cache keeps for heartbeats: their ages, one timer per Pod, and those of removed Pods."""

from datetime import timedelta

from kruntimes_core.engine.cache.heartbeats import Heartbeat, LastHeartbeats
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.pod import Unavailability
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS


def test_the_age_of_a_heartbeat_counts_from_its_probe_time(scheduler):
    scheduler.pod("py-0", beating=False, probed_at=NOW - timedelta(seconds=2))
    scheduler.advance(3)
    pods = scheduler.engine.cache.pods
    assert [pod.heartbeat_age for pod in pods.all(scheduler.now)] == [5 * SECOND]
    assert pods.lookup(scheduler.now)(NAMESPACE, "py-0").heartbeat_age == 5 * SECOND


def test_heartbeats_are_kept_only_for_the_most_recently_removed_pods():
    last, heartbeat = LastHeartbeats(kept=2), Heartbeat(NOW, 0)
    for uid in "abc":
        last.keep((NAMESPACE, uid), heartbeat)
    assert [last.take((NAMESPACE, uid)) for uid in "abcc"] == [None, heartbeat, heartbeat, None]


def test_a_renewed_heartbeat_expires_too_and_then_needs_no_timer(scheduler):
    scheduler.pod("py-0", beating=False)
    scheduler.advance(10)
    scheduler.beat("py-0")
    scheduler.advance(15)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(0.000_001)
    assert not scheduler.pods()["py-0"].available
    scheduler.relist(PODS)
    assert scheduler.engine.cache.pods.next_expiry is None


def test_edits_and_heartbeats_of_a_pod_add_no_timer(scheduler):
    scheduler.pod("py-0", beating=False)
    for _ in range(3):
        scheduler.relist(PODS)
        scheduler.advance(1)
        scheduler.beat("py-0")
    assert len(scheduler.engine.cache.pods._expiries) == 1


def test_a_pod_that_is_not_ready_keeps_that_reason_when_its_heartbeat_expires(scheduler):
    scheduler.pod("py-0", beating=False, ready=False)
    scheduler.pod("deleted", beating=False)
    scheduler.delete("deleted", kind=PODS)
    scheduler.advance(16)
    assert {name: pod.unavailable for name, pod in scheduler.pods().items()} == {
        "py-0": Unavailability.NOT_READY
    }
