"""An added scorer decides if no weight is stated. Otherwise a scorer without a weight has the weight 1."""

import pytest
import yaml

from kruntimes_core import LabelSelector, hookimpl
from kruntimes_core.framework.configuration import (
    build_profiles,
    describe_plugins,
    effective_document,
    load_configuration,
)
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.framework.profile import CurrentCall
from kruntimes_core.testing import Cluster, make_affinity


class Slight:
    """Prefers py-1 by one point."""

    on_by_default = False

    @hookimpl
    def score(self, pod):
        return 51 if pod.name == "py-1" else 50


class Declaring(Slight):
    default_weight = 1


@pytest.fixture(scope="module")
def registry():
    registry = PluginRegistry()
    registry.register("Slight", Slight)
    registry.register("Declaring", Declaring)
    return registry


@pytest.mark.parametrize(
    ("plugins", "weights"),
    [
        ("{}", [1, 1]),
        ("{enabled: [PrioritySort]}", [1, 1]),
        ("{enabled: [Slight]}", [101, 1, 101]),
        ("{enabled: [Slight, MostLoaded]}", [101, 1, 101, 101]),
        ("{enabled: [Slight], disabled: [LeastLoaded]}", [1, 1]),
        ("{enabled: [{name: Slight, weight: 1}]}", [1, 1, 1]),
        ("{enabled: [Slight, {name: LeastLoaded, weight: 2}]}", [1, 2, 1]),
        ("{enabled: [Slight, Declaring]}", [1, 1, 1, 1]),
    ],
)
def test_all_commands_and_a_pinned_configuration_have_the_same_weights(registry, plugins, weights):
    given = load_configuration(f"plugins: {plugins}", "c.yaml")
    pinned = load_configuration(yaml.safe_dump(effective_document(given, registry)), "pinned.yaml")
    for configuration in (given, pinned):
        (profile,) = build_profiles(configuration, registry).all
        for built in (profile.plugins, profile.build(CurrentCall())):
            assert [plugin.weight for plugin in built if "score" in plugin.hooks] == weights
        assert [
            state.weight for state in describe_plugins(configuration, registry) if state.weight
        ] == weights


def test_a_scorer_of_one_profile_changes_no_weight_of_another(registry):
    text = "profiles: [{name: batch, runtimes: [torch], plugins: {enabled: [Slight]}}]"
    profiles = build_profiles(load_configuration(text, "c.yaml"), registry).all
    weights = [[plugin.weight for plugin in profile.implementing("score")] for profile in profiles]
    assert weights == [[1, 1], [101, 1, 101]]


def test_one_point_decides_and_the_load_breaks_ties():
    cluster = Cluster()
    cluster.enable(Slight)
    cluster.pods("py-0", "py-1", "py-2")
    assert [cluster.place(name).pod for name in "abcd"] == ["py-1", "py-1", "py-0", "py-2"]


def test_a_preferred_affinity_counts_as_much_as_the_added_scorer():
    cluster = Cluster()
    cluster.enable(Slight)
    cluster.pods("py-0", "py-1")
    cluster.running("cache", on="py-0", labels={"app": "cache"})
    near = make_affinity(preferred=[(1, LabelSelector.of({"app": "cache"}))])
    assert cluster.place("a", affinity=near).pod == "py-0"


def test_most_loaded_alone_packs():
    cluster = Cluster()
    cluster.enable("MostLoaded")
    cluster.pods("py-0", "py-1", "py-2", runs=50)
    assert {cluster.place(name).pod for name in "abcd"} == {"py-0"}


def test_the_kit_returns_to_the_plain_weights_with_a_stated_one():
    cluster = Cluster()
    cluster.enable(Slight)
    cluster.enable("LeastLoaded", weight=1)
    cluster.pods("py-0", "py-1")
    assert [cluster.place(name).pod for name in "ab"] == ["py-1", "py-0"]
