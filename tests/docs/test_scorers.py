"""Each scorer that we show does what its text says beside the default plugins, if set up as the text says.

In each scene the scorer wants the fuller Pod, so LeastLoaded works against it. The names of the Pods come in
both orders, so that no test passes because of a tie.
"""

import re
from string import Template

import pytest

from kruntimes_core.testing import Cluster
from tests.docs.pages import ROOT, all_pages


def sources():
    """Yield all Python of the manual, the examples and the templates."""
    for one in all_pages():
        yield from (block.text for block in one.blocks if block.language == "python")
    for path in (ROOT / "docs/examples").rglob("*.py"):
        yield path.read_text()
    for path in (ROOT / "kruntimes_core/cli/plugins/templates").glob("*.py.tmpl"):
        name = f"{path.name.partition('.')[0].title()}Template"
        yield Template(path.read_text()).safe_substitute(name=name, host_api_range=">=1.6,<2")


def scorers():
    """Yield the name and the source of each scorer. One without a class has its source as its name."""
    for source in sources():
        for hook in re.finditer(r"@hookimpl.*\s+def score\(", source):
            classes = re.findall(r"^class (\w+)", source[: hook.start()], re.MULTILINE)
            yield classes[-1] if classes else source, source


def pack(cluster, plugin, fuller, emptier):
    cluster.enable(plugin)


def same_label(cluster, plugin, fuller, emptier):
    cluster.enable(plugin)
    cluster.label_run(f"{fuller}-0", LABELS)


def zone_spread(cluster, plugin, fuller, emptier):
    cluster.enable(plugin)
    cluster.label_run(f"{emptier}-0", LABELS)


def measured_cpu(cluster, plugin, fuller, emptier):
    cluster.enable(plugin)
    for pod, cpu in ((fuller, "10m"), (emptier, "1")):
        cluster.apply(
            {
                "apiVersion": "metrics.k8s.io/v1beta1",
                "kind": "PodMetrics",
                "metadata": {"namespace": "team-a", "name": pod},
                "containers": [{"usage": {"cpu": cpu}}],
            }
        )


LABELS = {"app": "web", "repo": "web", "dataset": "sales"}
SCENES = {
    "Pack": pack,
    "SameRepo": same_label,
    "ScoreTemplate": same_label,
    "ZoneSpread": zone_spread,
    "MeasuredCpu": measured_cpu,
}
SCORERS = sorted(set(scorers()))


def test_each_scorer_has_a_scene():
    assert {name for name, _ in SCORERS} == set(SCENES)


@pytest.mark.parametrize(("fuller", "emptier"), [("py-0", "py-1"), ("py-1", "py-0")])
@pytest.mark.parametrize("loads", [(3, 1), (3, 2)], ids=str)
@pytest.mark.parametrize(("name", "source"), SCORERS, ids=[name for name, _ in SCORERS])
def test_a_scorer_gets_its_pod_although_another_is_emptier(name, source, loads, fuller, emptier):
    namespace = {"__name__": __name__}
    exec(source, namespace)  # noqa: S102 - it is our own documentation
    cluster = Cluster()
    for pod, load in zip((fuller, emptier), loads, strict=True):
        cluster.pods(pod, runs=4, labels={"topology.kubernetes.io/zone": pod})
        cluster.running(*(f"{pod}-{number}" for number in range(load)), on=pod)
    SCENES[name](cluster, namespace[name], fuller, emptier)
    assert cluster.place("new", labels=LABELS).pod == fuller
