"""A team that keeps its Runtime Pods full, and deletes one Pod after the other, in a thread of its own."""

import threading
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import count

from embedded.bodies import RUNS_API, pod_body, run_body
from kruntimes_core.fake_cluster.invariants import Invariant, InvariantChecker
from kruntimes_core.model.metadata import RETIRED
from realcluster.client import PODS, RUNS, RUNTIMES, Answer, Client, KeptClient, Object
from realcluster.ledger import Ledger
from realcluster.workload import Workload, in_phase

_PODS, _CAPACITY = 2, 2
_OPEN_RUNS = _PODS * _CAPACITY + 2
"""More than fit, so that a scheduler that forgets a Run oversells a Pod at once."""
_STEP_SECONDS = 0.5
_RULES = (Invariant.OVERCOMMITTED, Invariant.BOUND_TWICE)
"""The other rules do not hold here, because Runs and Pods are deleted while binds are under way."""


class Team:
    """Acts as the users, the platform and the kubelet of one namespace."""

    def __init__(self, client: Client, namespace: str, ledger: Ledger) -> None:
        self.namespace = namespace
        self.ledger = ledger
        self.deletes = True
        """Whether it asks for the deletion of further Pods."""
        self.is_being_deleted = False
        """While this is set, the API server may refuse its requests."""
        self.between_steps = threading.Lock()
        self.stopped = threading.Event()
        self.working: Future[None] = Future()
        self._client = client
        self._work = Workload(client, namespace, ledger)
        self._numbers = count()
        self._ended_with_namespace: set[str] = set()

    def mark(self) -> int:
        """Return a number that is lower than those of all Runs and Pods that are created later."""
        return next(self._numbers)

    def placed(self) -> set[int]:
        """Return the numbers of all Runs that have ever had a Pod."""
        runs = (event.object for event in self.ledger.events if event.resource == "runs")
        return {_number(run) for run in runs if run.get("status", {}).get("assignedPod")}

    def has_placement_since(self, mark: int) -> bool:
        """Return whether a Run that was created after a mark has got a Pod."""
        return max(self.placed(), default=0) > mark

    def deletions(self) -> int:
        """Return how many Pods the guard has retired and then let go."""
        gone = (one.object for one in self.ledger.events if (one.resource, one.type) == ("pods", "DELETED"))
        return sum(map(is_retired, gone))

    def keep_working(self) -> None:
        while not self.stopped.wait(_STEP_SECONDS):
            with self.between_steps:
                pods = self._remove_terminating_pods()
                try:
                    self._renew_runs()
                    self._renew_pods(pods)
                except AssertionError:
                    if not self.is_being_deleted:
                        raise

    def check(self) -> None:
        """Check that no Pod was ever oversold, no Run bound twice, and no Pod deleted under a Run."""
        self.ledger.complete()
        checker, pod_of = InvariantChecker(), {}
        for event in sorted(self.ledger.events, key=lambda event: event.version):
            broken = [one for one in checker.take(event.seen) if one.invariant in _RULES]
            assert not broken, (broken, event)
            name, status = event.object["metadata"]["name"], event.object.get("status", {})
            if event.resource == "runs":
                active = event.type != "DELETED" and status.get("phase") == "Scheduled"
                pod_of[name] = status["assignedPod"] if active else None
            elif _is_terminating(event.object) and name not in self._ended_with_namespace:
                assert is_retired(event.object), f"{name} was deleted without the guard"
                assert name not in pod_of.values(), f"{name} was deleted with its Runs"

    def _remove_terminating_pods(self) -> list[Object]:
        """Return the other Pods."""
        pods = self._client.list(PODS, self.namespace).body["items"]
        if self.is_being_deleted:
            self._ended_with_namespace |= {pod["metadata"]["name"] for pod in pods}
        for pod in filter(_is_terminating, pods):
            self._client.delete(PODS, pod["metadata"]["name"], self.namespace, gracePeriodSeconds=0)
        return [pod for pod in pods if not _is_terminating(pod)]

    def _renew_runs(self) -> None:
        """End the oldest Run that has a Pod, and fill up the queue."""
        for name in in_phase(self.ledger.now, "Scheduled")[:1]:
            self._work.end([name])
            self._work.delete(name)
        for _ in range(_OPEN_RUNS - len(in_phase(self.ledger.now, "Pending", "Scheduled"))):
            _created(self._client.create(RUNS, run_body(f"run-{self.mark():05}"), self.namespace))

    def _renew_pods(self, pods: list[Object]) -> None:
        serving = [pod for pod in pods if not is_retired(pod)]
        if len(serving) < _PODS:
            self._add_pod()
        elif self.deletes and serving == pods:
            # The guard refuses while the Pod has Runs. If it cannot be reached, the next step asks again.
            self._client.delete(PODS, serving[0]["metadata"]["name"], self.namespace)

    def _add_pod(self) -> None:
        containers = [{"name": "runtime", "image": "none"}]
        runtime = {"apiVersion": RUNS_API, "kind": "Runtime", "metadata": {"name": "py"}}
        runtime_spec = {"template": {"spec": {"containers": containers}}}
        made = self._client.create(RUNTIMES, {**runtime, "spec": runtime_spec}, self.namespace)
        assert made.status in (201, 409), made
        pod = pod_body(
            name := f"runtime-py-{self.mark():05}",
            # The deletion of a namespace waits for the grace period of its Pods.
            spec={"nodeName": "node", "terminationGracePeriodSeconds": 1},
            labels={"runtime": "py", "app": "kruntimes-py"},
            annotations={"kruntimes.io/capacity.runs": str(_CAPACITY)},
        )
        _created(self._client.create(PODS, pod, self.namespace))
        self._work.beat(name)


@contextmanager
def working_team(client: Client, namespace: str) -> Iterator[Team]:
    """Let a team work until the block ends, and then check all that happened in its namespace."""
    with closing(Ledger(client, namespace)) as ledger, closing(KeptClient(client)) as kept:
        team = Team(kept, namespace, ledger)
        with ThreadPoolExecutor(1) as thread:
            team.working = thread.submit(team.keep_working)
            try:
                yield team
            finally:
                team.stopped.set()
        team.working.result()
        team.check()


def is_retired(pod: Object) -> bool:
    return RETIRED in pod["metadata"]["labels"]


def _is_terminating(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]


def _number(obj: Object) -> int:
    return int(obj["metadata"]["name"].rpartition("-")[2])


def _created(answer: Answer) -> None:
    assert answer.status == 201, answer
