"""The guard on the embedded API server, in virtual time.

That server calls no webhooks, so the tests send the admission requests themselves.
"""

import asyncio
import json
from functools import wraps
from inspect import signature
from random import Random

from virtual.transport import FaultyTransport

from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.clock import loop_time
from kruntimes_core.cluster.guard.guard import Guard
from kruntimes_core.model.metadata import RETIRED
from tests.cluster.scaling.scene import on_four_pods, place
from tests.fake_cluster.runtimes.scene import NAMESPACE, passes

REPLICA_SET = "system:serviceaccount:kube-system:replicaset-controller"
RUN_SECONDS = 60


def conflict(kind):
    """The response to an eviction whose precondition fails (kind `Pod`), or that met another conflict."""
    body = {"kind": "Status", "code": 409, "reason": "Conflict", "details": {"kind": kind, "name": "py-0"}}
    return Response(409, json.dumps(body).encode())


def is_dry_run(call):
    return "dryRun" in dict(call.query)


class Replica:
    """One running guard, with its own connection."""

    def __init__(self, site, **options):
        self.site, self.transport = site, FaultyTransport(site.api)
        self.eviction = conflict("Pod")
        self.transport.faults.append(self._what_the_server_lacks)
        self.guard = Guard(self.transport, site.clock, site.log, Random(1), **options)
        self.task = asyncio.create_task(self.guard.run())

    async def _what_the_server_lacks(self, call):
        if is_dry_run(call):
            return Response(200, b"{}")
        return self.eviction if call.path.endswith("/eviction") else None

    @property
    def writes(self):
        calls = [call for _, _, call in self.transport.calls if not is_dry_run(call)]
        return [call.method for call in calls if call.method in ("PATCH", "DELETE")]

    @property
    def charges(self):
        """The bodies of its evictions."""
        return [json.loads(call.body) for _, _, call in self.transport.calls if call.method == "POST"]

    def metric(self, name, **labels):
        samples = (sample for family in self.guard.collect() for sample in family.samples)
        return next(
            one.value for one in samples if (one.name, one.labels) == (f"kruntimes_guard_{name}", labels)
        )

    async def delete(self, pod, user="operator", **fields):
        return await self._ask(pod, user, oldObject=self.site.get("pods", pod), **fields)

    async def evict(self, pod, **options):
        return await self._ask(pod, "operator", subResource="eviction", object={"deleteOptions": options})

    async def check(self, pod, user="operator"):
        """Call the open webhook."""
        request = {"namespace": NAMESPACE, "name": pod, "userInfo": {"username": user}}
        return await self.guard.admission.check(request)

    async def _ask(self, pod, user, **fields):
        began, request = loop_time(), {"namespace": NAMESPACE, "name": pod, "userInfo": {"username": user}}
        refusal = await self.guard.admission.review({**request, **fields})
        self.answered_after = loop_time() - began
        return refusal


async def make_busy(site, pod="py-0", run="long"):
    place(site, run, pod)
    await passes(1)


def is_alive(site, pod):
    return pod in site.names("pods") and "deletionTimestamp" not in site.get("pods", pod)["metadata"]


def retired(site):
    return [pod for pod in site.names("pods") if RETIRED in site.get("pods", pod)["metadata"]["labels"]]


def with_guard(test):
    """Run a test with four Pods and a guard that has listed them. It gets the site and the guard first."""

    @wraps(test)
    def play(**arguments):
        async def scene(site):
            guard = Replica(site)
            await asyncio.sleep(1)
            await test(site, guard, **arguments)
            assert not guard.task.done() or guard.task.cancelled()

        on_four_pods(scene, run_seconds=RUN_SECONDS)

    play.__signature__ = signature(test).replace(parameters=list(signature(test).parameters.values())[2:])
    return play
