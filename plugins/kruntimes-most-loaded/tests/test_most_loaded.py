"""MostLoaded fills one Pod before it begins the next."""

import pytest

from kruntimes_core.testing import Cluster, InputError, PluginContract

pytest_plugins = ["kruntimes_core.testing.fixtures"]


def pack(cluster: Cluster, **weights: int) -> None:
    cluster.disable("LeastLoaded")
    cluster.enable("MostLoaded", arguments={"resources": weights})


def test_a_pod_is_filled_before_the_next(cluster: Cluster) -> None:
    pack(cluster)
    cluster.pods("py-0", "py-1", "py-2", runs=3)
    cluster.running("old", on="py-2")
    assert [cluster.place(name).pod for name in "abcd"] == ["py-2", "py-2", "py-0", "py-0"]


@pytest.mark.parametrize(
    ("weights", "scores"),
    [({}, [75, 100]), ({"runs": 9}, [100, 74]), ({"runs": 0}, [0, 100]), ({"runs": 0, "gpu": 0}, [0, 0])],
)
def test_resource_weights_decide_which_pod_is_fullest(
    cluster: Cluster, weights: dict[str, int], scores: list[int]
) -> None:
    pack(cluster, **weights)
    cluster.pods("py-0", "py-1", runs=4, capacity={"gpu": 2})
    cluster.running("a", "b", on="py-0")
    cluster.running("c", on="py-1", request={"gpu": 1})
    assert list(cluster.place("new").scores["MostLoaded"].values()) == scores


def test_a_difference_below_float_precision_still_decides(cluster: Cluster) -> None:
    pack(cluster)
    cluster.pods("py-0", capacity={"memory": 2**62})
    cluster.pods("py-1", capacity={"memory": 2**62 - 1})
    assert cluster.place("a", request={"memory": 1}).scores["MostLoaded"] == {"py-0": 99, "py-1": 100}


def test_a_capacity_need_not_be_whole(cluster: Cluster) -> None:
    pack(cluster, runs=0)
    cluster.pods("py-0", capacity={"cpu": 3})
    cluster.pods("py-1", capacity={"cpu": "1500m"})
    assert cluster.place("a", request={"cpu": 1}).scores["MostLoaded"] == {"py-0": 50, "py-1": 100}


def test_a_negative_weight_is_refused(cluster: Cluster) -> None:
    with pytest.raises(InputError, match=r"resources\.gpu"):
        pack(cluster, gpu=-1)


class TestContract(PluginContract):
    plugin = "MostLoaded"
    host_api = "1.0"
    strict = True
