"""`scale` and `drain` on the embedded API server, with the simulated Runtimes of `dev`, in virtual time.

That server has no Deployments, so a test says what one shows. `tests/e2e` has Kubernetes' own controllers.
"""

import asyncio
import json
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
from virtual.transport import FaultyTransport

from kruntimes_core.cluster.client.transport import Call, NotSentError, Response
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.scaling.choice import Goal
from kruntimes_core.cluster.scaling.drainer import Drainer, PodSelection
from kruntimes_core.cluster.scaling.progress import Progress, StoppedError
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.cluster.scaling.scaler import Scaler
from kruntimes_core.cluster.scaling.state import CLAIM, DRAIN_MARK, SCALE_MARK
from kruntimes_core.fake_cluster.runtimes.behaviour import Behaviour
from kruntimes_core.model.metadata import DELETION_COST, UNSCHEDULABLE
from tests.fake_cluster.runtimes.scene import NAMESPACE, RuntimeCluster, passes, phases, play_runtimes

ALL = ["py-0", "py-1", "py-2", "py-3"]
LAG_SECONDS = 2.5
FUNCTION = {"function": {"handler": "main.handle"}}


class Deployment:
    """The Deployment of a Runtime. It follows `replicas` at once, and a test sets the rest."""

    def __init__(self, site, runtime="py", *, rolling=False, refused=False):
        self.site, self.runtime, self.rolling, self.refused = site, runtime, rolling, refused
        self.generation, self.observed, self.template = 1, True, {"runtimed": "1"}

    def body(self):
        replicas = self.site.get("runtimes", self.runtime)["spec"]["replicas"]
        reason = "FailedCreate" if self.refused else "FailedDelete"  # the guard causes the second
        selector = {"runtime": self.runtime, "app": f"kruntimes-{self.runtime}"}
        return {
            "metadata": {"namespace": NAMESPACE, "uid": self.runtime, "generation": self.generation},
            "spec": {"replicas": replicas, "selector": {"matchLabels": selector}, "template": self.template},
            "status": {
                "observedGeneration": self.generation - (not self.observed),
                "replicas": replicas,
                "updatedReplicas": 0 if self.rolling else replicas,
                "conditions": [
                    {"type": "ReplicaFailure", "status": "True", "reason": reason, "message": "no\nquota"}
                ],
            },
        }


class Client:
    """What one call of a command has: a connection of its own, and its output."""

    def __init__(self, site, namespace=NAMESPACE):
        self.lines = []
        self.transport = FaultyTransport(site.api)
        self.progress = Progress(self.lines.append)
        self.api = RuntimeApi(self.transport, site.clock, namespace, self.progress)

    @property
    def writes(self):
        return sum(call.method != "GET" for _, _, call in self.transport.calls)

    def seeing(self, *deployments):
        async def serve(call):
            if not call.path.endswith("/deployments"):
                return None
            page = {"metadata": {"resourceVersion": "1"}, "items": [one.body() for one in deployments]}
            return Response(200, json.dumps(page).encode())

        self.transport.faults.append(serve)
        return self

    def forbidding(self, method, plural):
        async def forbid(call):
            return Response(403) if call.method == method and plural in call.path.split("/") else None

        self.transport.faults.insert(0, forbid)
        return self

    def before_write(self, number, act):
        async def fault(call):
            if call.method != "GET" and self.writes == number:
                await act(call)

        self.transport.faults.append(fault)

    def outage(self, seconds, status=None):
        """From now on, calls get no response, or this status."""
        until = loop_time() + seconds

        async def fail(_):
            if loop_time() < until and status is None:
                raise NotSentError("connection refused")
            return Response(status) if loop_time() < until else None

        self.transport.faults.insert(0, fail)


class Command(Client):
    """One call of `scale`."""

    def __init__(self, site, replicas=0, *pods, runtime="py", partial=False, add=0):
        super().__init__(site)
        self.scaler = Scaler(self.api, Goal(runtime, replicas, pods, partial, add=add), self.progress)

    def start(self, timeout=600):
        return asyncio.create_task(self.scaler.scale(timeout))

    async def crash_before_write(self, number):
        """Simulate a crash of the command: from this write on, none of its requests arrives."""

        async def fault(_: Call) -> None:
            if self.writes >= number:
                raise NotSentError("crashed")

        self.transport.faults.append(fault)
        with pytest.raises(StoppedError, match="waiting for the API server"):
            await self.start(timeout=20)


class Drain(Client):
    """One call of `drain`, of the Runtime py unless something else is selected."""

    def __init__(self, site, namespace=NAMESPACE, **selection):
        super().__init__(site, namespace)
        selected = PodSelection(**selection or {"runtimes": ["py"]})
        self.drainer = Drainer(self.api, selected, self.progress, "UNDO")

    def start(self, change=None, timeout=600):
        return asyncio.create_task(self.drainer.drain(timeout, change))

    async def undo(self, **options):
        await self.drainer.undo(600, **options)


class Change:
    """A command that does something at once, and then takes some time to exit."""

    def __init__(self, act=lambda: None, seconds=0, failure="", context_change=lambda: None):
        self.act, self.seconds, self.failure = act, seconds, failure
        self.context_change = context_change
        self.started = asyncio.Event()
        self.interrupted = False

    async def run(self):
        self.started.set()
        self.act()
        await passes(self.seconds)
        return self.failure

    def interrupt(self):
        self.interrupted = True


def drained(site):
    return [name for name in site.names("pods") if UNSCHEDULABLE in annotations(site, name)]


def call_of(site, name, sandbox):
    """Create a waiting Run whose required affinity ties it to the Pod of another Run."""
    site.change("runs", sandbox, metadata={"labels": {"sandbox": sandbox}})
    term = {"labelSelector": {"matchLabels": {"sandbox": sandbox}}, "topologyKey": "kruntimes.io/runtime-pod"}
    site.run(name, affinity={"runAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


def with_quota(site, pods):
    async def refuse(call):
        full = call.method == "POST" and call.path.endswith("/pods") and len(site.names("pods")) >= pods
        return Response(403) if full else None

    site.transport.faults.append(refuse)


def keep_pending(site, names):
    async def refuse(call):
        return Response(500) if call.path.split("/")[-2:] in ([name, "status"] for name in names) else None

    site.transport.faults.append(refuse)


def stranger(site):
    """Create a Pod of another application, which also has the label `runtime`."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "web-1"}
    metadata = {"name": "web", "labels": {"runtime": "py", "app": "web"}, "ownerReferences": [owner]}
    spec = {"nodeName": "worker-0", "containers": [{"name": "web", "image": "web"}]}
    site.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


def annotations(site: RuntimeCluster, pod: str) -> dict[str, str]:
    found = site.get("pods", pod)["metadata"]["annotations"]
    return {key: found[key] for key in (UNSCHEDULABLE, DELETION_COST, SCALE_MARK, DRAIN_MARK) if key in found}


def annotate(site: RuntimeCluster, pod: str, changes: dict[str, str | None]) -> None:
    site.change("pods", pod, metadata={"annotations": changes})


def place(site: RuntimeCluster, run: str, pod: str, **spec: Any) -> None:
    site.run(run, **spec)
    site.bind(run, pod)


def assert_clean(site: RuntimeCluster, *sizes: int) -> None:
    """The Runtime has one of these sizes, and no trace of a command."""
    runtime, pods = site.get("runtimes", "py"), site.names("pods")
    assert len(pods) == runtime["spec"]["replicas"]
    assert len(pods) in sizes
    assert CLAIM not in runtime["metadata"].get("annotations", {})
    assert [annotations(site, pod) for pod in pods] == [{}] * len(pods)


def on_four_pods(
    scene: Callable[[RuntimeCluster], Coroutine[Any, Any, None]], run_seconds: float = 10
) -> None:
    async def whole(site: RuntimeCluster) -> None:
        site.runtime("py", 4)
        await passes(2)
        await scene(site)

    play_runtimes(whole, Behaviour(run=(run_seconds, run_seconds)))


def under_load(scene: Callable[[RuntimeCluster], Coroutine[Any, Any, Any]], *sizes: int) -> None:
    """Every open Pod always has a Run, and the controller lags. So a wrong deletion always ends a Run."""

    async def feed(site: RuntimeCluster) -> None:
        for number in range(1000):
            for name in site.names("pods"):
                pod = site.get("pods", name)
                started = pod["status"].get("phase") == "Running"
                closed = "deletionTimestamp" in pod["metadata"] or UNSCHEDULABLE in annotations(site, name)
                if started and not closed:
                    place(site, f"run-{number}-{name}", name)
            await passes(2)

    async def loaded(site: RuntimeCluster) -> None:
        site.transport.lag_seconds["runtimes"] = LAG_SECONDS
        feeding = asyncio.create_task(feed(site))
        await passes(0.3)
        await scene(site)
        await passes(LAG_SECONDS + 2)
        assert not feeding.done()
        feeding.cancel()
        await passes(5)
        assert set(phases(site)) == {"Succeeded"}, "not every Run has Succeeded"
        assert_clean(site, *sizes)

    on_four_pods(loaded, run_seconds=4)


def stop_the_controllers(site):
    async def refuse(_):
        return Response(500)

    site.transport.faults.append(refuse)
    for plural in ("runtimes", "pods"):
        site.transport.stream_of(plural).silence()
