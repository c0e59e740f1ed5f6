import pytest
from pydantic import ValidationError

from kruntimes_core import LabelSet, RuntimePod, Snapshot
from kruntimes_core.testing import Cluster, PluginContract, make_pod, make_snapshot
from kruntimes_example_zone_spread import ZONE, ZoneSpread

pytest_plugins = ["kruntimes_core.testing.fixtures"]

WATCHED = {"zones": {"node-east": "east", "node-west": "west"}}


def zone_pod(name: str, zone: str | None, *applications: str) -> RuntimePod:
    return make_pod(name, node=f"node-{zone}", targets=[{"app": application} for application in applications])


def normalized(snapshot: Snapshot, labels: dict[str, str], label: str = "app") -> dict[str, int]:
    plugin = ZoneSpread(ZoneSpread.Arguments(label=label))
    state = plugin.prefilter(LabelSet(labels), snapshot, WATCHED)
    scores = [plugin.score(pod, state, WATCHED) for pod in snapshot.pods.values()]
    return dict(zip(snapshot.pods, plugin.normalize(scores), strict=True))


SNAPSHOT = make_snapshot(
    zone_pod("py-0", "east", "a", "a"),
    zone_pod("py-1", "east"),
    zone_pod("py-2", "west", "a", "b"),
    zone_pod("py-3", None),
)


def test_a_zone_with_fewer_runs_of_the_application_scores_higher() -> None:
    assert normalized(SNAPSHOT, {"app": "a"}) == {"py-0": 0, "py-1": 0, "py-2": 50, "py-3": 100}


def test_runs_spread_over_the_zones_of_the_nodes(cluster: Cluster) -> None:
    cluster.enable("ZoneSpread")
    cluster.node("node-1", {ZONE: "east"})
    cluster.node("node-2", {ZONE: "west"})
    cluster.pods("py-0", "py-1", node="node-1")
    cluster.pods("py-2", node="node-2")
    assert [cluster.place(name, labels={"app": "a"}).pod for name in "ab"] == ["py-0", "py-2"]


def test_the_label_of_a_pod_counts_if_its_node_is_unknown() -> None:
    snapshot = make_snapshot(*SNAPSHOT.pods.values(), make_pod("py-4", node="gone", labels={ZONE: "west"}))
    assert normalized(snapshot, {"app": "a"})["py-4"] == 50


def test_pods_without_a_zone_are_reported_once(caplog: pytest.LogCaptureFixture) -> None:
    normalized(make_snapshot(make_pod("go-0", runtime="go", node="node-east"), runtime="go"), {"app": "a"})
    assert caplog.messages == []
    for _ in range(2):
        normalized(make_snapshot(make_pod("go-0", runtime="go", node="bare"), runtime="go"), {"app": "a"})
    (message,) = caplog.messages
    assert "Runtime team-a/go have no zone" in message


def test_other_applications_do_not_count() -> None:
    assert normalized(SNAPSHOT, {"app": "b"}) == {"py-0": 100, "py-1": 100, "py-2": 0, "py-3": 100}


def test_a_run_without_the_label_has_no_preference() -> None:
    assert set(normalized(SNAPSHOT, {"tier": "gold"}).values()) == {0}


def test_the_label_is_an_argument() -> None:
    assert set(normalized(SNAPSHOT, {"app": "a", "team": "x"}, label="team").values()) == {0}
    assert ZoneSpread.Arguments().label == "app"


def test_arguments_are_checked() -> None:
    with pytest.raises(ValidationError):
        ZoneSpread.Arguments(label="")
    with pytest.raises(ValidationError):
        ZoneSpread.Arguments.model_validate({"labels": "app"})


def test_the_plugin_is_off_by_default() -> None:
    assert ZoneSpread.on_by_default is False


class TestContract(PluginContract):
    plugin = "ZoneSpread"
    host_api = "1.6"
    strict = True
