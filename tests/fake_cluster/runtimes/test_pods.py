"""A simulated Runtime has as many Pods as it asks for, and its Pods send heartbeats."""

from unittest.mock import ANY

import pytest
import yaml

from kruntimes_core.fake_cluster.runtimes import pod_life
from kruntimes_core.fake_cluster.runtimes.behaviour import Behaviour
from kruntimes_core.fake_cluster.runtimes.controllers import is_ready
from kruntimes_core.model.times import parse_time
from tests.docs.pages import ROOT
from tests.fake_cluster.runtimes.scene import Object, RuntimeCluster, passes, play_runtimes


def probed(site: RuntimeCluster, pod: str) -> float:
    """Seconds since the Pod's last heartbeat."""
    told = parse_time(site.conditions("pods", pod)["kruntimes.io/RuntimedReady"]["lastProbeTime"])
    assert told is not None
    return (site.clock.now().wall - told).total_seconds()


def test_a_runtime_gets_its_pods_with_its_capacity() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime("py", 3, runs="4", cpu="500m")
        await passes(2)
        assert site.names("pods") == ["py-0", "py-1", "py-2"]
        pod = site.get("pods", "py-1")
        assert pod["metadata"]["labels"] == {"runtime": "py", "app": "kruntimes-py", "pod-template-hash": ANY}
        assert pod["metadata"]["annotations"] == {
            "kruntimes.io/capacity.cpu": "500m",
            "kruntimes.io/capacity.runs": "4",
        }
        assert pod["status"]["phase"] == "Running"
        assert site.get("runtimes", "py")["status"]["readyReplicas"] == 3

    play_runtimes(scene)


def test_the_manifest_of_the_manual_gets_one_pod_with_the_capacity_of_its_spec() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.create("runtimes", yaml.safe_load((ROOT / "docs/examples/runtime.yaml").read_text()))
        await passes(2)
        assert site.names("pods") == ["py-0"]
        assert site.get("pods", "py-0")["metadata"]["annotations"] == {
            "kruntimes.io/capacity.memory": "2Gi",
            "kruntimes.io/capacity.runs": "4",
        }

    play_runtimes(scene)


def test_template_metadata_is_dropped_and_does_not_replace_pods() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        before = site.get("pods", "py-0")["metadata"]
        given = {"labels": {"pool": "fast"}, "annotations": {"a": "b"}}
        site.change("runtimes", "py", spec={"template": {"metadata": given}, "replicas": 2})
        await passes(3)
        assert site.get("runtimes", "py")["spec"]["template"]["metadata"] == {}
        assert site.get("pods", "py-0")["metadata"]["uid"] == before["uid"]
        added = site.get("pods", "py-1")["metadata"]
        assert (added["labels"], added["annotations"]) == (before["labels"], before["annotations"])

    play_runtimes(scene)


def test_a_retired_pod_is_replaced_and_goes_with_its_runtime() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        site.change("pods", "py-0", **pod_life.retire(site.get("pods", "py-0"), site.clock.now().wall))
        await passes(7)
        assert site.names("pods") == ["py-0", "py-1"]
        site.delete("runtimes", "py")
        await passes(2)
        assert site.names("pods") == []

    play_runtimes(scene)


def test_a_pod_is_ready_after_its_start_delay_and_not_before() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2.9)
        assert site.get("pods", "py-0")["status"]["phase"] == "Pending"
        await passes(0.3)
        assert {kind: one["status"] for kind, one in site.conditions("pods", "py-0").items()} == {
            "PodScheduled": "True",
            "PodReadyToStartContainers": "True",
            "Initialized": "True",
            "ContainersReady": "True",
            "Ready": "True",
            "kruntimes.io/RuntimedReady": "True",
        }

    play_runtimes(scene, Behaviour(start_seconds=3.0))


def test_heartbeats_keep_a_pod_fresh_and_change_nothing_else() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(1)
        before = site.conditions("pods", "py-0")
        for _ in range(60):
            await passes(1)
            assert probed(site, "py-0") <= 6
        after = site.conditions("pods", "py-0")
        assert after["Ready"] == before["Ready"]
        beats = [call for _, _, call in site.transport.calls if call.path.endswith("/pods/py-0/status")]
        assert len(beats) == 13

    play_runtimes(scene)


def test_more_replicas_are_made_and_surplus_ones_go() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime("py", 2)
        await passes(2)
        site.change("runtimes", "py", spec={"replicas": 4})
        await passes(2)
        assert site.names("pods") == ["py-0", "py-1", "py-2", "py-3"]
        site.change("runtimes", "py", spec={"replicas": 1})
        await passes(2)
        assert site.names("pods") == ["py-0"]
        assert site.get("runtimes", "py")["status"]["readyReplicas"] == 1

    play_runtimes(scene)


@pytest.mark.parametrize(("replicas", "fewest_ready", "most"), [(1, 1, 2), (3, 3, 4), (9, 7, 12)])
def test_a_new_capacity_replaces_the_pods_a_few_at_a_time(
    replicas: int, fewest_ready: int, most: int
) -> None:
    async def scene(site: RuntimeCluster) -> None:
        def pods() -> list[Object]:
            return [site.get("pods", name) for name in site.names("pods")]

        site.runtime("py", replicas, runs="1")
        await passes(2)
        old, counts = {pod["metadata"]["uid"] for pod in pods()}, []
        site.change("runtimes", "py", spec={"capacity": {"resources": {"runs": "2"}}})
        for _ in range(100):
            await passes(0.1)
            counts.append((sum(map(is_ready, pods())), len(pods())))
        assert old.isdisjoint(pod["metadata"]["uid"] for pod in pods())
        capacities = [pod["metadata"]["annotations"]["kruntimes.io/capacity.runs"] for pod in pods()]
        assert capacities == ["2"] * replicas
        assert min(ready for ready, _ in counts) == fewest_ready
        assert max(existing for _, existing in counts) == most

    play_runtimes(scene)


def test_a_pod_whose_own_capacity_was_edited_stays() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        site.change("pods", "py-0", metadata={"annotations": {"kruntimes.io/capacity.runs": "9"}})
        await passes(10)
        assert site.get("pods", "py-0")["metadata"]["annotations"] == {"kruntimes.io/capacity.runs": "9"}

    play_runtimes(scene)


def test_a_deleted_pod_comes_back_as_another_one() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        before = site.get("pods", "py-0")["metadata"]["uid"]
        site.delete("pods", "py-0")
        await passes(2)
        after = site.get("pods", "py-0")
        assert after["metadata"]["uid"] != before
        assert after["status"]["phase"] == "Running"

    play_runtimes(scene)


def test_a_deleted_pod_stays_terminating_for_its_stop_time() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        site.delete("pods", "py-0")
        await passes(2)
        assert "deletionTimestamp" in site.get("pods", "py-0")["metadata"]
        await passes(3)
        assert "deletionTimestamp" not in site.get("pods", "py-0")["metadata"]

    play_runtimes(scene, Behaviour(stop_seconds=3.0))


def test_the_pods_of_a_deleted_runtime_go_with_it() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime("py", 2)
        site.runtime("sql", 1)
        await passes(2)
        site.delete("runtimes", "py")
        await passes(2)
        assert site.names("pods") == ["sql-0"]

    play_runtimes(scene)


def test_a_pod_without_an_owner_also_starts_and_sends_heartbeats() -> None:
    async def scene(site: RuntimeCluster) -> None:
        body = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "own", "labels": {"runtime": "py"}},
            "spec": {"containers": [{"name": "runtime", "image": "mine"}]},
        }
        site.create("pods", body)
        await passes(20)
        assert site.get("pods", "own")["status"]["phase"] == "Running"
        assert probed(site, "own") <= 6

    play_runtimes(scene)


def test_heartbeats_keep_status_fields_that_others_wrote() -> None:
    async def scene(site: RuntimeCluster) -> None:
        site.runtime()
        await passes(2)
        theirs = {"type": "example.com/Checked", "status": "True", "reason": "Seen"}
        standing = site.get("pods", "py-0")["status"]["conditions"]
        site.change("pods", "py-0", "status", status={"conditions": [*standing, theirs], "podIP": "10.0.0.9"})
        await passes(11)
        assert theirs.items() <= site.conditions("pods", "py-0")["example.com/Checked"].items()
        assert site.get("pods", "py-0")["status"]["podIP"] == "10.0.0.9"

    play_runtimes(scene)
