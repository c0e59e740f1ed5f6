"""The oldest Kubernetes that the chart admits takes our manifests, and runs the scheduler and the guard."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from changes import guard_budgets, guard_policies, guard_site
from changes.stage import Outcome, play_all, running_stage, selected

from kruntimes_core.crds import crds
from programs import CONTROLLER_MANAGER, OLDEST_CONTROLLER_MANAGER, OLDEST_SERVER
from realcluster.access import install_crds
from realcluster.assets import ETCD, KUBE_APISERVER, KUBECTL
from realcluster.fixtures import need
from realcluster.servers import Cluster, running_cluster
from realcluster.workload import Workload
from tests.e2e.schedulers import Start
from tests.e2e.thousand_runs import place_a_thousand_runs

pytestmark = pytest.mark.xdist_group("oldest")
DEPLOY = Path(__file__).parents[2] / "deploy"
SEQUENCES = guard_budgets.SEQUENCES | guard_policies.SEQUENCES


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    need(ETCD)
    with ExitStack() as running:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(KUBE_APISERVER.variable, OLDEST_SERVER.need())
            started = running.enter_context(running_cluster(tmp_path_factory.mktemp("oldest")))
        install_crds(started, crds())
        yield started


def test_the_server_is_the_oldest_that_the_chart_allows_and_accepts_the_manifests(
    cluster: Cluster, kubectl: str
) -> None:
    def ask(*arguments: str) -> str:
        return subprocess.check_output([kubectl, f"--kubeconfig={cluster.kubeconfig}", *arguments], text=True)

    major, minor, _ = yaml.safe_load(ask("get", "--raw=/version"))["gitVersion"].lstrip("v").split(".", 2)
    chart = yaml.safe_load((DEPLOY / "chart" / "Chart.yaml").read_text())
    assert chart["kubeVersion"] == f">={major}.{minor}.0-0"
    applied = ask("apply", "--server-side", "--validate=strict", f"--kustomize={DEPLOY / 'manifests'}")
    assert "deployment.apps/" in applied


def test_a_thousand_runs_are_placed_on_twenty_pods(work: Workload, start: Start) -> None:
    place_a_thousand_runs(work, start)


@pytest.fixture(scope="module")
def outcomes(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Outcome]:
    need(ETCD, KUBECTL)
    folder, sequences = tmp_path_factory.mktemp("oldest-guard"), selected(request, SEQUENCES)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(KUBE_APISERVER.variable, OLDEST_SERVER.need())
        patch.setenv(CONTROLLER_MANAGER.variable, OLDEST_CONTROLLER_MANAGER.need())
        with running_stage(folder, guard_site.CONTROLLERS) as stage:
            return play_all(stage, folder, sequences, guard_site.play_guarded)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", SEQUENCES)
def test_a_change_with_the_guard_ends_no_run(outcomes: dict[str, Outcome], name: str) -> None:
    if outcomes[name].failure:
        pytest.fail(str(outcomes[name]), pytrace=False)
