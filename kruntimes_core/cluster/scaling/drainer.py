"""`drain`: keeps Runs off some Pods while a user's command replaces or deletes them.

1. It marks the selected Pods with its ID and drains them, in one write each. Until step 5, it does the same
   with every selected Pod that appears: a Deployment may first add Pods of the old template, and then delete
   them again.
2. It waits until the Pods are empty.
3. It runs the command.
4. It waits until the rollouts of the selected Runtimes are over.
5. It removes its mark. The Pod reopens unless an operator or another `drain` has drained it too.

Whatever stops it before step 3 leads to step 5. From step 3 on, reopening a Pod too early could end a Run. So
the first interruption only ends the command, and steps 4 and 5 follow. If step 4 times out or is interrupted,
the Pods that Kubernetes may still delete stay drained, and the user is told how to reopen them.

A Pod never gets the marks of both `drain` and `scale`, because each stops at the other's mark, and every
write is guarded by the version that was read.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from math import inf
from typing import Protocol

from kruntimes_core.cluster.scaling import emptying
from kruntimes_core.cluster.scaling.emptying import (
    Emptying,
    check_no_rollout_waits,
    check_ties,
    pause_after,
    undo_until,
)
from kruntimes_core.cluster.scaling.progress import (
    Progress,
    StoppedError,
    active_runs,
    all_pods,
    now,
    some,
)
from kruntimes_core.cluster.scaling.rollouts import NO_CHANGE_SECONDS, Rollouts
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.cluster.scaling.state import Key, Pod
from kruntimes_core.cluster.scaling.usage import PodRuns
from kruntimes_core.model.messages import InputError, counted, object_hint
from kruntimes_core.model.metadata import DRAIN_MARK, UNSCHEDULABLE
from kruntimes_core.model.run import Phase

_NEW_POD_SECONDS = 0.3
"""How often it looks for new Pods during a change. They must be drained before they become ready."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodSelection:
    """Which Pods to drain. The parts add up."""

    runtimes: Collection[str] = ()
    all_runtimes: bool = False
    pods: Collection[str] = ()
    """Names, with or without `NAMESPACE/`."""
    nodes: Collection[str] = ()

    def names(self, pod: Pod) -> bool:
        """Return whether the user has named this very Pod."""
        return pod.name in self.pods or f"{pod.namespace}/{pod.name}" in self.pods


class UserChange(Protocol):
    """The user's command."""

    async def run(self) -> str:
        """Run it to its end. Returns how it failed, or an empty string."""

    def interrupt(self) -> None:
        """Ask it to end soon."""


class Drainer:
    """One call of the command. Its methods raise `StoppedError`, `InputError` and `ApiFailure`."""

    def __init__(
        self, api: RuntimeApi, selection: PodSelection, progress: Progress, undo_command: str
    ) -> None:
        """undo_command: what the user can type to reopen the selected Pods."""
        self._api = api
        self._selection = selection
        self._progress = progress
        self._say = progress.say
        self._undo_command = undo_command
        self._id = secrets.token_hex(8)
        self._deadline = inf
        self._runtimes: set[Key] = set()
        """The Runtimes that are drained as a whole."""
        self._pods: tuple[Pod, ...] = ()
        """The last list of Runtime Pods, selected or not."""
        self._drained: dict[str, Pod] = {}
        """The Pods that this command may have drained and has not reopened, by UID."""
        self._changing = False
        """Whether the user's command is running."""
        self._rollouts: Rollouts | None = None

    async def describe(self, *, with_change: bool) -> None:
        """Say what `drain` would do, and write nothing."""
        usage = await self._look_before(with_change=with_change)
        for pod in self._selected:
            runs = active_runs(usage, [pod])
            self._say(f"would drain {pod.title}" + (f" and wait for {runs}" if runs else ""))
        if not self._selected:
            self._say("would drain no Pod")
        self._check_pods(usage)

    async def drain(self, timeout_seconds: float, change: UserChange | None) -> None:
        """Drain the Pods and wait until they are empty. With a change, make it, and reopen them."""
        self._deadline = now() + timeout_seconds
        try:
            usage = await self._until_empty(timeout_seconds, with_change=change is not None)
            if change is not None:
                await self._make(change, timeout_seconds, usage)
        except (Exception, asyncio.CancelledError):
            await undo_until(self._deadline, self._reopen, self._report_drained)
            raise
        if change is not None:
            await undo_until(self._deadline, self._reopen, self._report_drained)
            if self._drained:
                raise StoppedError("the change is made, but not all Pods could be reopened")
        elif self._selected:
            self._say(f"drained and empty: {all_pods(self._selected)}")
            self._say(f"to reopen them, run: {self._undo_command}")

    async def undo(self, timeout_seconds: float, *, dry_run: bool = False) -> None:
        """Reopen the selected Pods, whichever calls of `drain` have drained them."""
        await self._resolve(pods_must_exist=False)
        if not self._marked:
            self._say("none of these Pods is drained by kruntimes drain")
        elif dry_run:
            self._say(f"would undo the drain of {all_pods(self._marked)}")
        else:
            self._drained = {pod.uid: pod for pod in self._marked}
            await undo_until(now() + timeout_seconds, self._reopen_all, self._report_drained)
            if self._drained:
                raise StoppedError("not all Pods could be reopened")

    # The selection

    @property
    def _selected(self) -> list[Pod]:
        selection = self._selection
        return [
            pod
            for pod in self._pods
            if ((pod.is_replica or pod.retired) and pod.runtime in self._runtimes)
            or pod.node in selection.nodes
            or selection.names(pod)
        ]

    @property
    def _marked(self) -> list[Pod]:
        return [pod for pod in self._selected if DRAIN_MARK in pod.annotations]

    async def _resolve(self, *, pods_must_exist: bool) -> None:
        """Find the selected Runtimes and Pods. Raises `InputError` for an unknown name."""
        selection, namespace = self._selection, self._api.namespace
        if selection.runtimes or selection.all_runtimes:
            existing = await self._api.runtimes()
            names = [name for _, name in existing]
            if unknown := [name for name in selection.runtimes if name not in names]:
                hint = object_hint(unknown[0], names)
                if len(unknown) > 1:
                    hint = ": if a command begins here, put -- before it"
                raise InputError(f"there is no Runtime {unknown[0]} in the namespace {namespace}{hint}")
            self._runtimes = {
                key for key in existing if selection.all_runtimes or key[1] in selection.runtimes
            }
        self._pods = await self._api.pods()
        known = {name for pod in self._pods for name in (pod.name, f"{pod.namespace}/{pod.name}")}
        if pods_must_exist and (unknown := [name for name in selection.pods if name not in known]):
            hint = object_hint(unknown[0], [pod.title for pod in self._pods])
            raise InputError(f"there is no Runtime Pod {unknown[0]}{hint}")

    # Steps 1 and 2

    async def _look_before(self, *, with_change: bool) -> PodRuns:
        """Check names, permissions and rollouts before any write. Returns what is on the Pods."""
        await self._resolve(pods_must_exist=True)
        # No error, because a script may drain every node in turn.
        nodes = {pod.node for pod in self._pods}
        for node in self._selection.nodes:
            if node not in nodes:
                self._say(f"warning: no Runtime Pod is on the node {node}")
        await self._check_rollouts()
        if with_change and self._runtimes and self._api.deployments_forbidden is not None:
            raise self._api.deployments_forbidden
        return await self._api.usage()

    async def _check_rollouts(self) -> None:
        namespaces = {pod.namespace for pod in self._selected}
        deployments = await self._api.deployments()
        check_no_rollout_waits(
            one for key, one in deployments.items() if key[0] in namespaces and key not in self._runtimes
        )

    def _check_pods(self, usage: PodRuns) -> None:
        """Raise `StoppedError` if the selected Pods cannot become empty, or another command is at work."""
        selected = self._selected
        runtimes = {pod.runtime for pod in selected}
        if scaled := [pod for pod in self._pods if pod.scaled_by and pod.runtime in runtimes]:
            raise StoppedError(
                f"kruntimes scale has drained {all_pods(scaled)}: wait until it has finished, or run it again"
                " if it has crashed"
            )
        lasting = [
            f"{pod.title} has {what}"
            for pod in selected
            if not self._selection.names(pod) and (what := usage.lasting_on(pod))
        ]
        if lasting:
            raise StoppedError(
                f"{some(lasting)}, which will not end by itself: to go on all the same, add --pod for each"
                " such Pod. You must then cancel its functions, and a workspace is lost with its Pod"
            )
        # The scheduler lets tied Runs onto a retired Pod.
        check_ties(usage, [pod for pod in selected if not pod.retired], self._pods)

    async def _until_empty(self, timeout_seconds: float, *, with_change: bool) -> PodRuns:
        """Take steps 1 and 2. Returns the last list of Runs."""
        try:
            async with asyncio.timeout_at(self._deadline):
                self._check_pods(await self._look_before(with_change=with_change))
                if self._runtimes:
                    self._say("new Runs wait in the queue until the Pods are reopened")
                elif self._selected:
                    self._say("new Runs go to other Pods, or wait in the queue if none can take them")
                usage = await self._drain_and_wait()
                await self._check_rollouts()
                if with_change and self._runtimes:
                    runtimes, deployments = await self._api.runtimes(), await self._api.deployments()
                    self._rollouts = Rollouts(self._runtimes, runtimes, deployments)
                return usage
        except TimeoutError as error:
            raise self._progress.timed_out(timeout_seconds) from error

    async def _drain_and_wait(self) -> PodRuns:
        empty = Emptying(self._api.outages, self._progress)
        confirmed: set[str] = set()
        while True:
            began = now()
            # The Runs are read first, as the slowest list: the versions that guard the writes stay fresh.
            usage, self._pods = await self._api.usage(), await self._api.pods()
            self._check_pods(usage)
            for pod in self._selected:
                if self._id in pod.drained_by:
                    confirmed.add(pod.uid)
                elif pod.uid in confirmed and not pod.retired:
                    raise StoppedError(f"somebody has reopened {pod.title}: find out why, and try again")
            complete = await self._mark()
            empty.observe(self._selected, usage, began)
            if complete and empty.quiet:
                return usage
            await pause_after(began)

    async def _mark(self) -> bool:
        """Drain the selected Pods of the last list. Returns whether that list showed them all drained."""
        missing = [pod for pod in self._selected if self._id not in pod.drained_by and not pod.retired]
        for pod in missing:
            if pod.uid not in self._drained:
                self._drained[pod.uid] = pod
                self._say(f"draining {pod.title}")
            await self._api.annotate(pod, pod.with_drain(self._id))
        return not missing

    # Steps 3 and 4

    async def _make(self, change: UserChange, timeout_seconds: float, before: PodRuns) -> None:
        """Take steps 3 and 4. The first cancellation interrupts only the user's command."""
        making = asyncio.ensure_future(self._change_and_wait(change, timeout_seconds, before))
        try:
            await asyncio.shield(making)
        except asyncio.CancelledError:
            change.interrupt()
            self._say(
                "interrupted: the Pods reopen when the command and any rollout have ended. Interrupt again"
                f" to leave these drained: {all_pods(self._selected)}"
            )
            try:
                await making
            except StoppedError as error:
                self._say(str(error))
            raise

    async def _change_and_wait(self, change: UserChange, timeout_seconds: float, before: PodRuns) -> None:
        marking = asyncio.ensure_future(self._keep_drained())
        try:
            self._changing = True
            failure = await change.run()
            self._changing = False
            if failure:
                self._say(f"the command {failure}")
            self._deadline = now() + NO_CHANGE_SECONDS + timeout_seconds
            async with asyncio.timeout_at(self._deadline):
                # A command that failed may have changed something too.
                await self._wait_for_rollouts(marking)
                await self._check_nothing_ended(before)
        except TimeoutError as error:
            # Pods that appear from now on are not drained, and another change would delete them.
            advice = "let the rollout end, or repair or revert the change under another kruntimes drain"
            raise self._progress.timed_out(timeout_seconds, advice) from error
        finally:
            marking.cancel()
            await asyncio.gather(marking, return_exceptions=True)
        if failure:
            raise StoppedError(f"the command {failure}")
        self._report_no_effect()

    async def _keep_drained(self) -> None:
        while True:
            self._pods = await self._api.pods()
            if await self._mark():
                await asyncio.sleep(_NEW_POD_SECONDS)

    async def _wait_for_rollouts(self, marking: asyncio.Future[None]) -> None:
        rollouts, ended = self._rollouts, now()
        while rollouts is not None:
            if marking.done():
                marking.result()
            # In this order, a Deployment's reaction is never seen before the change of its Runtime.
            deployments, runtimes = await self._api.deployments(), await self._api.runtimes()
            since = max(ended, self._api.outages.caught_up_at)
            rollouts.observe(runtimes, deployments, await self._api.pods(), at=now(), since=since)
            if not rollouts.unfinished:
                return
            self._progress.wait_for(
                f"the rollout of {self._the_runtimes(rollouts.under_way)}"
                if rollouts.under_way
                else f"a change of {self._the_runtimes(rollouts.unfinished)}, up to {NO_CHANGE_SECONDS:g} s"
            )
            await asyncio.sleep(emptying.POLL_SECONDS)

    def _report_no_effect(self) -> None:
        """Say so if the command has succeeded without the effect for which the Pods were drained."""
        if (rollouts := self._rollouts) is None:
            if left := [pod for pod in self._selected if not pod.retired]:
                self._say(f"the command has not deleted {all_pods(left)}")
            return
        if unchanged := rollouts.unchanged:
            advice = ": a change that arrives later can end Runs, so a GitOps command must wait for its sync"
            self._say(
                f"nothing changed in {self._the_runtimes(unchanged)} within {NO_CHANGE_SECONDS:g} s"
                + (advice if len(unchanged) == len(self._runtimes) else "")
            )
        if ignored := rollouts.without_reaction:
            pods = [pod for pod in self._selected if pod.runtime in ignored]
            self._say(
                f"warning: the change of {self._the_runtimes(ignored)} caused no rollout within"
                f" {NO_CHANGE_SECONDS:g} s. If the platform's controller is down, it will replace or delete"
                f" these Pods later: {all_pods(pods)}"
            )

    async def _check_nothing_ended(self, before: PodRuns) -> None:
        """Raise `StoppedError` if a Run reached a Pod before it was drained, and that Pod is gone.

        This can happen if Pods appear while this command cannot reach the API server.
        """
        usage, self._pods = await self._api.usage(), await self._api.pods()
        earlier = {seen.run.uid for placed in before.placed.values() for seen in placed}
        existing = {(pod.namespace, pod.name) for pod in self._pods}
        drained = {(pod.namespace, pod.name) for pod in self._drained.values()}
        lost = [
            f"{seen.run.name} on {pod[1]}"
            for pod, placed in usage.placed.items()
            if pod not in existing
            for seen in placed
            if seen.run.uid not in earlier
            and seen.phase is not Phase.SUCCEEDED
            and (pod in drained or (seen.run.namespace, seen.run.runtime) in self._runtimes)
        ]
        if lost:
            raise StoppedError(
                f"{counted(len(lost), 'Run')} reached a Pod before it was drained, and may have ended with"
                f" it: check {', '.join(lost)}"
            )

    def _the_runtimes(self, keys: Collection[Key]) -> str:
        names = ["/".join(key) if self._api.namespace is None else key[1] for key in sorted(keys)]
        return f"Runtime{'s' * (len(names) > 1)} {some(names)}"

    # Step 5

    async def _reopen(self) -> None:
        """Remove this command's marks, except from Pods that Kubernetes may still delete."""
        if not self._drained:
            return
        at_risk = self._rollouts.unfinished if self._rollouts is not None else set()
        while True:
            ours = [pod for pod in await self._api.pods() if self._id in pod.annotations.get(DRAIN_MARK, "")]
            self._drained = {pod.uid: pod for pod in ours}
            safe = [] if self._changing else [pod for pod in ours if pod.runtime not in at_risk]
            if not safe:
                break
            await self._unmark(safe, every_drain=False)
        self._report_drained("Kubernetes may still delete them")

    async def _reopen_all(self) -> None:
        while marked := self._marked:
            await self._unmark(marked, every_drain=True)
            self._pods = await self._api.pods()
        self._drained = {}

    async def _unmark(self, pods: Iterable[Pod], *, every_drain: bool) -> None:
        for pod in pods:
            annotations = pod.without_drains(pod.drained_by if every_drain else [self._id])
            if not await self._api.annotate(pod, annotations):
                continue
            self._drained.pop(pod.uid, None)
            if annotations[DRAIN_MARK] is not None:
                self._say(f"{pod.title} stays drained by another kruntimes drain, whose --undo reopens it")
            elif annotations.get(UNSCHEDULABLE, "true") == "true":
                self._say(f"{pod.title} stays drained, because somebody else has drained it too")
            else:
                self._say(f"reopened {pod.title}")

    def _report_drained(self, why: str) -> None:
        if self._drained:
            self._say(f"still drained ({why}): {all_pods(self._drained.values())}")
            self._say(f"when kubectl rollout status shows no rollout, reopen them with: {self._undo_command}")
