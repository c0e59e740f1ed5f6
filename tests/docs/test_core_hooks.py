"""The examples for `normalize` and `targets` do what the page on writing says."""

import re
from fractions import Fraction

from kruntimes_core import LabelSelector, hookimpl
from kruntimes_core.testing import Cluster
from tests.docs.pages import page


def example(name: str) -> type:
    (block,) = (one for one in page("docs/plugins/writing.md").blocks if f"class {name}:" in one.text)
    namespace = {"__name__": "shown"}
    exec(block.text, namespace)  # noqa: S102 - it is our own documentation
    return namespace[name]


def test_pack_scales_its_scores() -> None:
    assert example("Pack")().normalize([0, Fraction(1, 2), Fraction(1, 3)]) == [0, 100, 66]


def test_pack_fills_one_pod_before_the_next() -> None:
    cluster = Cluster()
    cluster.enable(example("Pack"))
    cluster.pods("py-0", "py-1", runs=3)
    assert [cluster.place(name).pod for name in "abcd"] == ["py-0", "py-0", "py-0", "py-1"]


def test_the_selector_counts_the_runs_with_its_label() -> None:
    (shown,) = re.findall(r"`(targets\.count\(.+?)`", page("docs/plugins/writing.md").prose)
    counts = []

    class Counting:
        @hookimpl
        def prefilter(self, targets):
            counts.append(eval(shown, {"LabelSelector": LabelSelector, "targets": targets}))  # noqa: S307

    cluster = Cluster()
    cluster.pods("py-0", runs=4)
    cluster.running("a", "b", on="py-0", labels={"repo": "web"})
    cluster.running("c", on="py-0", labels={"repo": "db"})
    cluster.enable(Counting)
    cluster.place("new")
    assert counts[0] == 2
