"""The rules that we show do what their text says, also for large Runs, equal labels and a second Runtime.

Where a text has to state a limit of its rule, the test shows the limit and then looks for those words.
"""

import re
from string import Template

import pytest

from kruntimes_core import hookimpl
from kruntimes_core.testing import Cluster
from tests.docs.pages import ROOT, blocks_of, page

TEMPLATES = ROOT / "kruntimes_core/cli/plugins/templates"
URGENT = {"urgent": "true"}


def plugin_in(source: str, name: str) -> type:
    namespace = {"__name__": __name__}
    exec(source, namespace)  # noqa: S102 - it is our own documentation
    return namespace[name]


def shown(name: str, text: str) -> type:
    """Return the class that a page or a section shows."""
    (source,) = (block.text for block in blocks_of(text) if re.search(rf"class {name}\b", block.text))
    return plugin_in(source, name)


def section(name: str, title: str) -> str:
    return page(f"docs/plugins/{name}.md").section(title)


def says(text: str, words: str) -> bool:
    return words in " ".join(text.split())


def template(hook: str) -> str:
    text = (TEMPLATES / f"{hook}.py.tmpl").read_text()
    return Template(text).substitute(name="Rule", host_api_range=">=1.6,<2")


def cluster_with(plugin, **settings) -> Cluster:
    """Return a cluster with two Pods of unequal size, and one Pod of a second Runtime."""
    cluster = Cluster()
    cluster.enable(plugin, **settings)
    cluster.pods("small", runs=2)
    cluster.pods("large", runs=4)
    cluster.pods("go-0", runs=4, runtime="go")
    return cluster


@pytest.mark.parametrize(
    ("name", "title", "reason"),
    [("first-plugin", "Write the rule", "KeptForUrgent"), ("writing", "Arguments", "NoHeadroom")],
)
def test_a_run_of_several_slots_leaves_the_headroom_free(name: str, title: str, reason: str) -> None:
    cluster = cluster_with(shown("Headroom", section(name, title)))
    assert cluster.place("whole", request={"runs": 4}).reason == reason
    assert cluster.place("three", request={"runs": 3}).pod == "large"
    assert cluster.place("two", request={"runs": 2}).reason == reason
    assert cluster.place("one").pod == "small"


def test_the_headroom_of_the_tutorial_never_rejects_an_urgent_run() -> None:
    cluster = cluster_with(shown("Headroom", section("first-plugin", "Write the rule")))
    assert cluster.place("whole", request={"runs": 4}, labels=URGENT).pod == "large"
    assert cluster.place("more", request={"runs": 4}, labels=URGENT).reason == "InsufficientCapacity"
    for name, labels in {"urgent": URGENT, "ordinary": {}}.items():
        assert cluster.place(name, request={"runs": 5}, labels=labels).reason == "PodTooSmall"


@pytest.mark.parametrize("limit", [1, 2, 3])
def test_one_number_sets_the_limit_of_the_filter_template(limit: int) -> None:
    source = template("filter").replace("MAX_RUNS_PER_POD = 1", f"MAX_RUNS_PER_POD = {limit}")
    cluster = Cluster()
    cluster.enable(plugin_in(source, "Rule"))
    cluster.pods("py-0", runs=12)
    cluster.submit(*"abcd", labels={"app": "shop"}, request={"runs": 2})
    assert cluster.placed == list("abcd"[:limit])
    assert cluster.place("other", labels={"app": "blog"}).pod == "py-0"


def test_no_template_loops_over_targets() -> None:
    loop = re.compile(r"\bin (pod\.|snapshot\.)?targets\b")
    assert [path.name for path in TEMPLATES.glob("*.py.tmpl") if loop.search(path.read_text())] == []


@pytest.mark.parametrize(("hook", "key"), [("filter", "app"), ("score", "dataset")])
def test_the_selector_of_a_template_takes_any_value_of_a_label(hook: str, key: str) -> None:
    cluster = cluster_with(plugin_in(template(hook), "Rule"))
    for number, value in enumerate(["", "in", "a.b_c-D", "9" * 63, "a,b=(c)"]):
        assert cluster.place(f"r-{number}", labels={key: value}).pod


def test_the_limit_of_one_hold_is_for_each_runtime() -> None:
    text = template("postfilter")
    cluster = cluster_with(plugin_in(text, "Rule"))
    for pod, runtime, slots in [("large", "py", 4), ("small", "py", 2), ("go-0", "go", 4)]:
        cluster.running(f"on-{pod}", on=pod, timeout=60)
        cluster.place(f"for-{pod}", runtime=runtime, request={"runs": slots}, labels=URGENT)
    assert cluster.holds == {"for-large": "large", "for-go-0": "go-0"}
    assert says(text, "in each Runtime")


def test_the_group_key_template_counts_the_slots_of_one_runtime() -> None:
    cluster = cluster_with(plugin_in(template("group_key"), "Rule"))
    cluster.running("elsewhere", on="go-0", labels={"tenant": "red"}, request={"runs": 4})
    cluster.running("here", on="small", labels={"tenant": "blue"})
    for tenant in ("blue", "red"):
        cluster.submit(tenant, labels={"tenant": tenant}, request={"runs": 4})
    assert cluster.placed == ["red"]
    assert says(template("group_key"), "a Runtime's free capacity")


def test_the_quota_of_the_admit_template_is_for_each_namespace() -> None:
    cluster, red = (
        cluster_with(plugin_in(template("admit"), "Rule"), arguments={"slots": 2}),
        {"tenant": "red"},
    )
    cluster.pods("far", namespace="team-b")
    cluster.running("old", on="go-0", labels=red, request={"runs": 2})
    assert cluster.place("a", labels=red).reason == "QuotaUsed"
    assert cluster.place("b", labels=red, namespace="team-b").pod == "far"
    assert says(template("admit"), "in each namespace")


def test_slot_load_counts_all_slots_of_the_runs_that_have_a_pod() -> None:
    text = section("advanced", "Subclass a supplied plugin")
    cluster = cluster_with(shown("SlotLoad", text))
    cluster.disable("LeastLoaded")
    cluster.running("wide", on="large", request={"runs": 2})
    assert cluster.place("new", request={"runs": 2}).scores["SlotLoad"] == {"small": 100, "large": 0}
    assert says(text, "treats the Run that is being placed as if")


def test_no_spot_rejects_a_node_without_the_label() -> None:
    text = section("reading-the-cluster", "Filter on a label of the Pod's Node")
    cluster = cluster_with(shown("NoSpot", text))
    cluster.node("node-1", {})
    assert cluster.place("a", labels={"long": ""}).reason == "SpotNode"
    assert says(text, "only to Nodes that are labelled as on-demand")


def test_least_loaded_outweighs_measured_cpu_between_two_busy_pods() -> None:
    source = (ROOT / "docs/examples/watches/measured_cpu.py").read_text()
    cluster = cluster_with(plugin_in(source, "MeasuredCpu"))
    for pod, cpu in {"small": "2", "large": "8"}.items():
        metrics = {"metadata": {"name": pod}, "containers": [{"usage": {"cpu": cpu}}]}
        cluster.apply({"apiVersion": "metrics.k8s.io/v1beta1", "kind": "PodMetrics", **metrics})
    assert cluster.place("a").pod == "large"
    assert says(section("reading-the-cluster", "Measured load"), "between two busy Pods")


def test_zone_spread_counts_the_runs_of_one_runtime() -> None:
    folder = ROOT / "docs/examples/zone-spread"
    source = (folder / "src/kruntimes_example_zone_spread/__init__.py").read_text()
    cluster, shop = cluster_with(plugin_in(source, "ZoneSpread")), {"app": "shop"}
    for pod, zone in {"small": "east", "go-0": "east", "large": "west"}.items():
        cluster.label_pod(pod, {"topology.kubernetes.io/zone": zone})
    cluster.running("a", "b", "c", on="go-0", labels=shop)
    cluster.running("d", on="large", labels=shop)
    assert cluster.place("new", labels=shop).pod == "small"
    for text in (source, (folder / "README.md").read_text()):
        assert says(text, "same application and Runtime")


def test_an_ordinary_retry_reaches_no_rule() -> None:
    attempts = set()

    class Noting:
        @hookimpl
        def prefilter(self, run):
            attempts.add(run.attempt)

    cluster = cluster_with(Noting)
    pod = cluster.place("a", max_attempts=2).pod
    cluster.advance(1)
    cluster.end("a", phase="Failed")
    cluster.advance(10)
    assert (cluster.run("a").pod, attempts) == (pod, {1})


def test_least_loaded_outweighs_close_scores_with_the_weight_2() -> None:
    class Packing:
        @hookimpl
        def score(self, pod):
            return 100 * pod.usage.get("runs", 0) // pod.capacity["runs"]

    cluster = Cluster()
    cluster.enable(Packing, weight=2)
    cluster.pods("py-0", "py-1", "py-2", runs=8)
    assert len({cluster.place(name).pod for name in "abcd"}) == 3


def test_the_readme_of_a_new_package_leads_to_the_table_of_mistakes() -> None:
    ((path, anchor),) = re.findall(r"`(docs/\S+)#(\S+)`", (TEMPLATES / "README.md.tmpl").read_text())
    assert anchor in page(path).anchors
