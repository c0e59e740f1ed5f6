"""The fixtures of the kit, used as a plugin author uses them."""

from datetime import timedelta
from decimal import Decimal
from typing import ClassVar

import pytest
from pydantic import BaseModel

from kruntimes_core import Reject, Run, RuntimePod, Snapshot, hookimpl
from kruntimes_core.testing import (
    Cluster,
    InputError,
    PluginError,
    make_affinity,
    make_run,
    make_usage,
    matching,
    pod_object,
    run_object,
)
from kruntimes_core.testing.api_server import ServedApi
from kruntimes_core.testing.plugins import fake_plugin

pytest_plugins = ["kruntimes_core.testing.fixtures"]


class InZone:
    class Arguments(BaseModel):
        zone: str = "east"

    reasons: ClassVar = {"OtherZone": "a pod in its zone"}

    def __init__(self, arguments: Arguments) -> None:
        self._zone = arguments.zone

    @hookimpl
    def filter(self, pod: RuntimePod) -> Reject | None:
        return None if pod.labels["zone"] == self._zone else Reject("OtherZone")


def test_a_run_waits_for_capacity_on_a_ready_pod(cluster: Cluster) -> None:
    cluster.pods("py-0", runs=1)
    cluster.pods("py-1", ready=False)
    assert cluster.place("a").pod == "py-0"
    assert cluster.place("b").rejections == {"py-0": "InsufficientCapacity", "py-1": "PodNotReady"}
    cluster.submit("c")
    cluster.end("a")
    assert (cluster.placed, cluster.waiting) == (["a", "b"], ["c"])
    cluster.set_ready("py-1", True)
    assert cluster.run("c").pod == "py-1"


def test_a_plugin_class_is_enabled_with_its_arguments(cluster: Cluster) -> None:
    cluster.enable(InZone, arguments={"zone": "west"})
    cluster.pods("py-0", labels={"zone": "east"})
    run = cluster.place("a")
    assert (run.phase, run.reason, run.message) == ("Pending", "OtherZone", "waiting for a pod in its zone")
    cluster.label_pod("py-0", {"zone": "west"})
    assert cluster.run("a").pod == "py-0"


def test_a_weighted_scorer_decides_until_it_is_disabled(cluster: Cluster) -> None:
    class Busiest:
        @hookimpl
        def score(self, pod: RuntimePod) -> int:
            return 60 if pod.usage else 0

    cluster.pods("py-0", "py-1", runs=9)
    cluster.running("old", on="py-1")
    cluster.enable(Busiest, weight=2)
    run = cluster.place("a")
    assert (run.pod, run.scores["Busiest"]) == ("py-1", {"py-0": 0, "py-1": 60})
    cluster.disable("Busiest")
    assert cluster.place("b").pod == "py-0"


def test_submitted_runs_are_ordered_together_by_the_one_queue_plugin(cluster: Cluster) -> None:
    cluster.enable(fake_plugin("ByName", queue_key=lambda run: run.name))
    cluster.pods("py-0", runs=3)
    cluster.submit("c", "a")
    cluster.submit("b")
    assert cluster.placed == ["a", "b", "c"]
    with pytest.raises(ValueError, match="ByName already orders the queue"):
        cluster.enable(fake_plugin(queue_key=lambda: 1))


@pytest.mark.parametrize(("hook", "does"), [("group_key", "orders groups"), ("postfilter", "holds Pods")])
def test_a_second_plugin_with_group_key_or_postfilter_is_refused(
    cluster: Cluster, hook: str, does: str
) -> None:
    for _ in range(2):
        cluster.enable(fake_plugin("First", group_label="team", **{hook: lambda: None}))
    with pytest.raises(ValueError, match=f"First already {does}"):
        cluster.enable(fake_plugin("Second", group_label="team", **{hook: lambda: None}))


@pytest.mark.parametrize("timeout", [0, -1, float("nan"), 1e10, "30s", True])
def test_a_timeout_that_the_scheduler_would_ignore_is_refused(cluster: Cluster, timeout: object) -> None:
    for make in (cluster.place, make_run):
        with pytest.raises((TypeError, ValueError), match="the timeout"):
            make("a", timeout=timeout)


def test_make_usage_builds_the_same_usage_that_admit_gets(cluster: Cluster) -> None:
    seen = []
    cluster.enable(fake_plugin(admit=lambda namespace_usage: seen.append(namespace_usage)))
    cluster.pods("py-0", runs=8)
    runs = {"a": {"labels": {"team": "red"}, "request": {"runs": 2}}, "b": {"timeout": 5}}
    for name, fields in runs.items():
        cluster.running(name, on="py-0", **fields)
    cluster.place("c")
    for usage in (seen[0], make_usage(*(make_run(name, **fields) for name, fields in runs.items()))):
        assert [usage.of("team", team) for team in ("red", "", "blue")] == [{"runs": 2}, {"runs": 1}, {}]


def test_hooks_get_the_pod_and_run_fields_that_the_test_set(cluster: Cluster) -> None:
    seen = []
    cluster.enable(fake_plugin(reserve=lambda pod, run: seen.append((pod, run))))
    cluster.pods("go-0", runtime="go", namespace="b", capacity={"gpu": 2}, annotations={"x": "y"}, node="n")
    cluster.running("db", on="go-0")
    cluster.workspace("ws", pod="go-0", runtime="go", namespace="b")
    near = make_affinity(required=[matching(app="db")], preferred_anti=[(5, matching(app="web"))])
    cluster.submit(
        "a",
        runtime="go",
        namespace="b",
        request={"gpu": 1},
        affinity=near,
        workspace="ws",
        annotations={"k": "v"},
    )
    assert cluster.waiting == ["a"]
    cluster.label_run("db", {"app": "db"})
    ((pod, run),) = seen
    assert (pod.annotations["x"], pod.node, run.annotations["k"]) == ("y", "n", "v")
    assert (run.affinity, run.workspace) == (near, "ws")
    assert dict(cluster.pod("go-0").usage) == {"runs": 2, "gpu": 1}


def test_time_passes_only_when_the_test_says_so(cluster: Cluster) -> None:
    def after_a_minute(run: Run, snapshot: Snapshot) -> Reject | None:
        assert run.created is not None
        due = run.created + timedelta(minutes=1)
        return Reject("Early", retry_at=due) if snapshot.now < due else None

    cluster.enable(fake_plugin(reasons=["Early"], filter=after_a_minute))
    cluster.pods("py-0")
    cluster.advance(100)
    cluster.submit("a")
    cluster.advance(59)
    assert cluster.waiting == ["a"]
    cluster.advance(1)
    assert cluster.placed == ["a"]


def test_a_refused_bind_is_unreserved_and_tried_again(cluster: Cluster) -> None:
    ends = []
    cluster.enable(fake_plugin(reserve=lambda: None, unreserve=lambda bound: ends.append(bound)))
    cluster.refuse_bind("a")
    assert cluster.place("a").message
    cluster.pods("py-0")
    assert (cluster.waiting, ends) == (["a"], [False])
    cluster.advance(2)
    assert (cluster.placed, ends) == (["a"], [False, True])


def test_a_pod_that_is_recreated_under_the_same_name_has_no_usage(cluster: Cluster) -> None:
    cluster.pods("py-0")
    cluster.place("a")
    cluster.delete_pod("py-0")
    cluster.pods("py-0")
    assert not cluster.pod("py-0").usage


@pytest.mark.parametrize("hook", ["queue_key", "prefilter", "filter", "score", "reserve", "unreserve"])
def test_a_plugin_error_fails_the_test_with_its_cause(cluster: Cluster, hook: str) -> None:
    cluster.enable(fake_plugin(**{"reserve": lambda: None, hook: lambda: 1 / 0}))  # type: ignore[arg-type]
    cluster.pods("py-0")
    with pytest.raises(PluginError, match=f"failed in {hook}") as raised:
        cluster.place("a")
    assert isinstance(raised.value.__cause__, ZeroDivisionError)


def test_misuse_of_the_cluster_raises_an_error_that_explains_it(cluster: Cluster) -> None:
    cluster.submit("train")
    with pytest.raises(LookupError, match="no Run 'trian': did you mean train"):
        cluster.end("trian")
    with pytest.raises(ValueError, match="already has a Run 'train'"):
        cluster.place("train")
    with pytest.raises(TypeError, match="no 'requests': did you mean request"):
        cluster.place("a", requests={})  # type: ignore[call-arg]
    with pytest.raises(InputError, match="did you mean LeastLoaded"):
        cluster.enable("LeastLoded")
    with pytest.raises(LookupError, match="did you mean LeastLoaded"):
        cluster.disable("LeastLoded")
    with pytest.raises(ValueError, match="capacity for 1 Run or more, not 0"):
        cluster.pods("py-0", runs=0)
    with pytest.raises(TypeError, match="3 is not the name of a Pod"):
        cluster.pods(3)  # type: ignore[arg-type]
    with pytest.raises(InputError, match="unknown argument: did you mean zone"):
        cluster.enable(InZone, arguments={"zones": "west"})
    with pytest.raises(InputError, match="it has no hooks"):
        cluster.enable(object())


def test_the_api_server_keeps_objects_and_refuses_what_the_crd_refuses(api_server: ServedApi) -> None:
    api_server.create(pod_object("py-0"))
    api_server.create(run_object("a"))
    assert api_server.get("Pod", "py-0")["status"]["phase"] == "Running"
    assert api_server.get("Run", "a")["spec"]["runtime"] == "py"
    assert api_server.url in api_server.kubeconfig.read_text()
    with pytest.raises(ValueError, match=r"422: .*spec\.runtime"):
        api_server.create(run_object("b", runtime="not a label"))


def test_advance_takes_any_kind_of_number_and_says_so_for_anything_else(cluster: Cluster) -> None:
    began = cluster.now
    for wrong in (timedelta(seconds=90), "90s", None):
        with pytest.raises(TypeError, match=rf"takes no {type(wrong).__name__}: give seconds, as in advance"):
            cluster.advance(wrong)
    for seconds in (90, 0.5, Decimal("1.5")):
        cluster.advance(seconds)
    assert cluster.now - began == timedelta(seconds=92)
