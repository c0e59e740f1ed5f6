"""The API server for a benchmark with a long queue."""

from collections.abc import Iterator

import pytest

from kruntimes_core.crds import crds
from realcluster.access import install_crds
from realcluster.assets import ETCD, KUBE_APISERVER
from realcluster.fixtures import need
from realcluster.servers import Cluster, running_cluster
from timed import TIMED


@pytest.fixture
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A server of its own for the long queue, which would slow down later tests. The short one needs none."""
    if not TIMED:
        yield request.getfixturevalue("cluster")
        return
    need(ETCD, KUBE_APISERVER)
    with running_cluster(tmp_path_factory.mktemp("long-queue")) as started:
        install_crds(started, crds())
        yield started
