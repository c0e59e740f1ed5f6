"""A site with the guard: changes are made plainly, and `settle` checks that they did no harm."""

import asyncio
import time
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from changes import stage
from changes.guard import Guard, running_guard
from changes.site import EXAMPLES, Site
from changes.standin import DEPLOYMENTS, LONG, REPLICA_SETS
from embedded.bodies import run_body
from kruntimes_core.model.metadata import RETIRED, UNSCHEDULABLE
from realcluster.client import PODS, RUNS, RUNTIMES, Object, Resource
from realcluster.servers import Cluster

CONTROLLERS = f"{stage.CONTROLLERS},disruption,garbagecollector,namespace"
BUDGETS = Resource("policy", "v1", "poddisruptionbudgets")
REFUSED_BY_BUDGET = "disruption budget"
_SETTLING_SECONDS = 200
_UNREACHABLE = "failed calling webhook"
_PROMISE = "guard will delete it"


async def play_guarded(
    cluster: Cluster,
    folder: Path,
    sequences: Mapping[str, stage.Steps],
    at_once: int,
    report: Callable[[str, stage.Outcome], object],
) -> None:
    """Install the guard, and run the sequences as `stage.play_sequences` does."""
    async with running_guard(cluster, folder) as guard:
        await stage.play_sequences(cluster, folder, sequences, at_once, report, partial(GuardedSite, guard))


def example_budget(limit: Object | None = None) -> Object:
    """Return the spec of the supplied disruption budget for the Runtime `py`, with its own limit or this."""
    spec = yaml.safe_load((EXAMPLES / "disruption-budget.yaml").read_text())["spec"]
    if limit:
        del spec["maxUnavailable"]
    return {**spec, **(limit or {})}


class GuardedSite(Site):
    """Fails its sequence as soon as a deletion ends a Run, unless `may_lose_runs` is set."""

    def __init__(self, guard: Guard, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.guard = guard
        self.may_lose_runs = False
        self.kubectl_lines: list[str] = []
        """What kubectl has printed so far, also if it is still running."""
        self._doomed: set[str] = set()
        """The Pods that somebody has deleted or evicted, as far as that person can tell."""
        self._unfinished: dict[asyncio.Task[None], str] = {}
        guard.listeners.append(self.note)
        self.cleanup.callback(guard.listeners.remove, self.note)
        self.spawn(self._observe())

    async def _observe(self) -> None:
        known: dict[str, str] = {}
        while True:
            retired = self.retired()
            now = {name: "retired" if name in retired else "created" for name in self.pods()}
            for name, state in (dict.fromkeys(known, "deleted") | now).items():
                if known.get(name) != state:
                    self.note(f"  {name} is {state}")
            known = now
            assert self.may_lose_runs or not self.platform.lost, f"Runs were ended: {self.platform.lost}"
            await asyncio.sleep(0.2)

    # What there is

    def retired(self) -> list[str]:
        return [name for name in self.pods() if RETIRED in self.platform.pods[name]["metadata"]["labels"]]

    def serving(self, image: str = "") -> list[str]:
        """Return the ready Pods that are not retired, or those of them that have this image."""
        return [
            name
            for name in sorted({*self.pods(ready=True)} - {*self.retired()})
            if image in ("", self.platform.pods[name]["spec"]["containers"][0]["image"])
        ]

    def drained(self) -> list[str]:
        """Leave out the retired Pods, for which a command is not responsible."""
        return sorted({*super().drained()} - {*self.retired()})

    # What users and the cluster do

    def begin(self, work: Any, what: str) -> None:
        """Do something in the background. It must end before the site has settled."""
        self.note(what)
        self._unfinished[task := self.spawn(work)] = what
        task.add_done_callback(self._unfinished.pop)

    async def long_run(self, name: str, seconds: float) -> None:
        await self.api.create(RUNS, run_body(name := LONG + name))
        await self._until_placed(name)
        await asyncio.sleep(seconds)
        await self.platform.end(name)

    async def open_sandbox(self, name: str) -> str:
        """Start a Run that `close_sandbox` ends, and return its Pod."""
        await self.api.create(RUNS, run_body(LONG + name, labels={"sandbox": name}))
        await self._until_placed(LONG + name)
        return self.platform.running[LONG + name]

    async def close_sandbox(self, name: str, calls: int) -> None:
        """Make the calls one after the other, each with required affinity to the sandbox, and then end it."""
        term = {
            "labelSelector": {"matchLabels": {"sandbox": name}},
            "topologyKey": "kruntimes.io/runtime-pod",
        }
        affinity = {"runAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
        for number in range(calls):
            await self.api.create(
                RUNS, run_body(call := f"call-{name}-{number}", spec={"affinity": affinity})
            )
            await self._until_placed(call)
            assert self.platform.running[call] == self.platform.running[LONG + name], f"{call} is misplaced"
            await self.until(partial(self.platform.succeeded.__contains__, call), f"the end of {call}")
        await self.platform.end(LONG + name)

    async def _until_placed(self, run: str) -> None:
        await self.until(lambda: run in self.platform.running, f"a Pod for {run}")
        self.note(f"  {run} is on {self.platform.running[run]}")

    async def set_budget(self, spec: Object) -> Object:
        """Replace the disruption budget of the Runtime's Pods, and return its first status."""
        self.note(f"a budget with {spec}")
        await self.remove_budget()
        spec = {"selector": {"matchLabels": {"app": "kruntimes-py"}}, **spec}
        await self.api.create(BUDGETS, {"metadata": {"name": "py"}, "spec": spec})
        while not (status := (await self.api.get(BUDGETS, "py"))["status"]).get("conditions"):
            await asyncio.sleep(0.2)
        return dict(status)

    async def until_budget_allows(self, disruptions: int) -> None:
        while (status := (await self.api.get(BUDGETS, "py"))["status"])["disruptionsAllowed"] != disruptions:
            self.note(str(status))
            await asyncio.sleep(1)
        self.note(str(status))

    async def remove_budget(self) -> None:
        await self.api.send("DELETE", BUDGETS.path(self.api.namespace, "py"))

    async def evict_once(self, pod: str) -> str:
        """Ask for an eviction, and return the message of the refusal, or "" if the Pod is deleted."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        code, message = await self.api.post_once(PODS.path(self.api.namespace, pod, "eviction"), eviction)
        refusal = "" if code in (201, 404) else message
        self.note(f"  eviction of {pod}: {code} {refusal}")
        # Tools that drain nodes give up after any other code.
        assert not refusal or code == 429 or _UNREACHABLE in refusal, refusal
        return refusal

    async def evict(self, pod: str) -> None:
        """Repeat an eviction until it succeeds, as a node autoscaler does."""
        while await self.evict_once(pod):
            await asyncio.sleep(3)
        self._doomed.add(pod)

    async def delete_pod(self, pod: str) -> bool:
        """Run `kubectl delete pod` until it reaches the guard, and return whether it succeeded."""
        code, output = await self.kubectl_despite_outages("delete", "pod", pod, "--ignore-not-found")
        assert code == 0 or _PROMISE in output, output
        self._doomed.add(pod)
        return code == 0

    async def drain_node(self, pod: str) -> None:
        """Run `kubectl drain` for the node of a Pod, until it reaches the guard."""
        if pod in self.platform.pods:
            code, output = await self.kubectl_despite_outages("drain", await self.node_of(pod))
            assert code == 0, output
            self._doomed.add(pod)

    async def kubectl_despite_outages(self, *words: str) -> tuple[int, str]:
        while True:
            process = await asyncio.create_subprocess_exec(
                *self.kubectl(*words)[1:], stdin=DEVNULL, stdout=PIPE, stderr=STDOUT
            )
            assert process.stdout is not None
            output = ""
            try:
                async for line in process.stdout:
                    output += line.decode()
                    self.kubectl_lines.append(line.decode())
                await process.wait()
            finally:
                if process.returncode is None:
                    process.kill()
                code = await process.wait()
            lines = "".join(f"\n        {line}" for line in dict.fromkeys(output.splitlines()))
            self.note(f"$ kubectl {' '.join(words)}: exit code {code}{lines}")
            if code == 0 or _UNREACHABLE not in output:
                return code, output
            await asyncio.sleep(5)

    # The checks

    @asynccontextmanager
    async def available(self, at_least: int) -> AsyncIterator[None]:
        """Fail the sequence if, within the block, a Pod stops taking Runs and fewer than `at_least` remain.

        It follows every version of every Pod, so it also finds a shortage that lasts only for a moment.
        """
        taking: set[str] = set()

        async def follow() -> None:
            async for kind, pod in self.api.events(PODS):
                name = pod["metadata"]["name"]
                if kind != "DELETED" and _takes_runs(pod):
                    taking.add(name)
                elif name in taking:
                    taking.remove(name)
                    assert len(taking) >= at_least, f"only {len(taking)} of {at_least} Pods take Runs"

        self.note(f"at least {at_least} Pods must take Runs")
        following = self.spawn(follow())
        await self.until(lambda: len(taking) >= max(at_least, 1), "enough Pods that take Runs")
        yield
        following.cancel()

    async def end_long_runs_and_settle(self) -> None:
        for run in [*self.platform.running]:
            await self.platform.end(run)
        await self.settle()

    async def settle(self) -> None:
        """Wait until the Runtime has exactly the Pods that it asks for, and then until all Runs succeed."""
        self.note("no more changes")
        deadline = time.monotonic() + _SETTLING_SECONDS
        while problem := await self._what_is_left():
            assert time.monotonic() < deadline, f"the changes did not end: {problem}"
            began = time.monotonic()
            await self._wake_replica_sets()
            await asyncio.sleep(1)
            # Deletions wait while the guard is down. On a busy machine, its restarts take most of the time.
            if not any(replica.ready for replica in self.guard.replicas):
                deadline += time.monotonic() - began
        # The stream of Runs stops only now, because a change must be able to end beside it.
        pods, self._submitting = self.pods(), False
        while runs := await self._runs_without_success():
            assert time.monotonic() < deadline, f"these Runs did not succeed: {runs}"
            await asyncio.sleep(1)
        assert not self.platform.lost, f"Runs were ended: {self.platform.lost}"
        assert self.serving() == self.pods() == pods, "the Pods changed although nobody asked for it"

    async def _what_is_left(self) -> str:
        spec = (await self.api.get(RUNTIMES, "py"))["spec"]
        deployed = (await self.api.get(DEPLOYMENTS, "runtime-py"))["spec"]
        image, replicas = _image_and_size(spec)
        replica_sets = [one["spec"] for one in (await self.api.get(REPLICA_SETS))["items"]]
        problems = {
            "unfinished": [*self._unfinished.values()],
            "not deployed": _image_and_size(deployed) != (image, replicas),
            # Under a quota, an old ReplicaSet can still want a Pod that it does not have.
            "wanted by old ReplicaSets": sum(one["replicas"] for one in replica_sets) - replicas,
            "not deleted": self._doomed & {*self.pods()},
            "left over": {*self.pods()} - {*self.serving(image)},
            "drained": self.drained(),
            "missing Pods": replicas - len(self.serving(image)),
        }
        return "; ".join(f"{what}: {found}" for what, found in problems.items() if found)

    async def _runs_without_success(self) -> set[str]:
        return {
            run["metadata"]["name"] for run in (await self.api.get(RUNS))["items"]
        } - self.platform.succeeded


def _takes_runs(pod: Object) -> bool:
    metadata, conditions = pod["metadata"], pod["status"].get("conditions", [])
    ready = any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)
    return ready and "deletionTimestamp" not in metadata and UNSCHEDULABLE not in metadata["annotations"]


def _image_and_size(spec: Object) -> tuple[str, int]:
    return spec["template"]["spec"]["containers"][0]["image"], spec["replicas"]
