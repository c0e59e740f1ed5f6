"""Fixtures for the chart: each set of values, the image, and a real API server."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from deployment.chart import DEPLOY, NAMESPACE, Rendered, render, value_sets
from kruntimes_core.crds import crds
from programs import HELM
from realcluster.access import install_crds
from realcluster.fixtures import cluster, kubectl, namespace
from realcluster.leases import LEASE
from realcluster.servers import Cluster, running_cluster
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.image import Image
from tests.deploy.scratch import Builder

__all__ = ["cluster", "image", "kubectl", "namespace", "place", "rendered", "site"]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "values" in metafunc.fixturenames:
        sets = value_sets()
        metafunc.parametrize("values", list(sets.values()), ids=list(sets))


@pytest.fixture
def rendered(values: dict[str, object]) -> Rendered:
    """What the chart gives for one of the sets of values."""
    return render(values)


@pytest.fixture(scope="session")
def image(tmp_path_factory: pytest.TempPathFactory) -> Image:
    """The image of the scheduler, without the folders of its build; nobody may change it."""
    builder = Builder(DEPLOY.parent, tmp_path_factory.mktemp("image") / "root", {}, {})
    return builder.build(DEPLOY / "Dockerfile")


@pytest.fixture(scope="session")
def site(cluster: Cluster, kubectl: str) -> AdminKubectl:
    """An API server with all that the sets of values ask for."""
    site = AdminKubectl(cluster, kubectl)
    operator = Path(__file__).with_name("data") / "monitor.yaml"
    for crd in yaml.safe_load_all(operator.read_text()):
        site.install_crd(crd)
    site.have_namespace(NAMESPACE, restricted=True)
    for name in ("team-a", "team-b"):
        site.have_namespace(name, restricted=False)
    return site


@pytest.fixture
def place(site: AdminKubectl, namespace: str) -> str:
    """A namespace of the test's own, for restricted Pods alone, in a cluster without a leader."""
    site.have_namespace(namespace, restricted=True)
    # The Lease that an earlier test has left would make the chart refuse an installation.
    site.kubectl("delete", "leases", "--all-namespaces", f"--field-selector=metadata.name={LEASE}")
    return namespace


@pytest.fixture
def untouched(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster for one page alone, with CRDs: the deletion of a namespace never ends here."""
    folder = tmp_path / "cluster"
    folder.mkdir()
    with running_cluster(folder) as started:
        install_crds(started, crds())
        yield started


@pytest.fixture
def environment(kubectl: str, untouched: Cluster, tmp_path: Path) -> dict[str, str]:
    """The environment of a reader who has `helm` and `kubectl`, and a cluster."""
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "kubectl").symlink_to(kubectl)
    (programs / "helm").symlink_to(HELM.need())
    path = f"{programs}:{os.environ['PATH']}"
    return {**os.environ, "PATH": path, "KUBECONFIG": str(untouched.kubeconfig), "HOME": str(tmp_path)}
