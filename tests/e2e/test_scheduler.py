"""A thousand Runs on twenty Pods: the scheduler as its own process, with RBAC, on a real kube-apiserver."""

from realcluster.workload import Workload
from tests.e2e.schedulers import Start
from tests.e2e.thousand_runs import place_a_thousand_runs


def test_a_thousand_runs_are_placed_on_twenty_pods(work: Workload, start: Start) -> None:
    place_a_thousand_runs(work, start)
