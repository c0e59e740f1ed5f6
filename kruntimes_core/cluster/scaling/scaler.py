"""Changes `replicas` of a Runtime so that Kubernetes deletes only Pods that are drained and empty.

To scale down, a command takes these steps. Each has its own ID, and all that it remembers is in the cluster.

1. It claims the Runtime with the annotation `draining ID`, in place of any other such claim.
2. It drains the chosen Pods and marks them with its ID and their earlier annotations, in one write each.
3. It waits until consistent lists have shown them empty for `QUIET_SECONDS`, since a bind may be in flight.
4. It gives them the lowest deletion cost, and the ReplicaSet controller `QUIET_SECONDS` to see that.
5. It lists again, then lowers `replicas` and changes its claim to `removing ID`, in one write.
6. It waits until the Pods are being deleted, and removes the claim.

No Run ends as long as the Pods of step 5 stay drained until they are deleted. Three rules ensure that:

- Every write is guarded by the version that it was decided from. So step 5 succeeds only while the command
  has the claim, however late the request arrives, and a late write to a Pod cannot undo a newer mark.
- A Pod is reopened only if its mark was read first, and then a Runtime without the claim of that ID. An ID
  claims only once, so its command can never reach step 5 afterwards.
- Nobody replaces a claim `removing`, or changes `replicas`, until its Pods are gone. If they stay although
  the Runtime has no surplus Pod for `SETTLE_SECONDS`, no deletion is in flight, and they are reopened.

These cases follow from the rules:

- **Two commands.** The later one takes the claim and the Pods that it needs. The earlier one stops.
- **A crash.** It leaves drained Pods, which is safe. The next command treats it as an earlier command.
- **Ctrl-C, the timeout, an error.** The command removes its claim `draining` first, which defeats a write of
  step 5 that is still in flight, and then reopens its Pods, with or without a deletion cost. If it finds
  `removing`, it is too late to undo, and the Pods stay drained until Kubernetes deletes them.
- **A Pod that an operator had drained.** Reopening restores the earlier annotations, so it stays drained.

The rules cannot cover others who write `replicas` or the annotations, a Pod that turns unready between the
last list and the deletion, or a scheduler or ReplicaSet controller that lags by more than the waits.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Collection, Iterable, Sequence

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.scaling.choice import StoppedError, check_named, check_removable, choose
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.cluster.scaling.state import DRAINING, REMOVING, Pod, PodRuns, State
from kruntimes_core.model.metadata import UNSCHEDULABLE

QUIET_SECONDS = 3.0
SETTLE_SECONDS = 15.0
_POLL_SECONDS = 1.0
_UNDO_SECONDS = 25.0
"""Less than the 30 s that a Pod has after SIGTERM by default."""
_MOST_NAMES = 5


class Scaler:
    """One call of the command. say: gets each line of progress."""

    def __init__(
        self, api: RuntimeApi, replicas: int, named: Collection[str], say: Callable[[str], None]
    ) -> None:
        """named: Pods that must be among those that go."""
        self._api = api
        self._replicas = replicas
        self._named = named
        self._say = say
        self._id = secrets.token_hex(8)
        self._may_release: set[str] = set()
        """The IDs whose claims the undoing removes: its own, and one that it has set out to replace."""
        self._waiting_for = "the API server"

    async def describe(self) -> None:
        """Say what `scale` would do, and write nothing. Raises as `scale` does."""
        state = await self._api.state()
        if state.runtime.stage == REMOVING and state.claimed:
            self._say(f"would first wait for Kubernetes to delete {_names(state.claimed)}")
            return
        check_named(state, self._replicas, self._named)
        chosen: list[Pod] = []
        if self._replicas < state.runtime.replicas:
            usage = await self._api.usage()
            chosen = choose(state, usage, self._replicas, self._named)
            for pod in chosen:
                runs = _runs(usage, [pod])
                self._say(f"would drain {pod.name}" + (f" and wait for {runs}" if runs else ""))
        if left := [pod for pod in state.pods if pod.marked_by and pod not in chosen]:
            self._say(f"would undo the drain of {_names(left)}")
        self._say(self._result(state.runtime.replicas, "would be scaled"))

    async def scale(self, timeout_seconds: float) -> None:
        """Raises `StoppedError`, `InputError`, `ApiFailure`. Then, or if cancelled, it undoes its drains."""
        try:
            async with asyncio.timeout(timeout_seconds):
                await self._scale()
        except TimeoutError as error:
            await self._undo()
            raise StoppedError(
                f"timed out after {timeout_seconds:g} s of waiting for {self._waiting_for}: raise --timeout"
            ) from error
        except (Exception, asyncio.CancelledError):
            await self._undo()
            raise

    async def _scale(self) -> None:
        while True:
            state = await self._after_removal()
            runtime = state.runtime
            check_named(state, self._replicas, self._named)
            self._may_release = {self._id, runtime.claimed_by}
            if self._replicas < runtime.replicas:
                chosen = choose(state, await self._api.usage(), self._replicas, self._named)
                if await self._api.update(runtime, f"{DRAINING} {self._id}"):
                    await self._remove(chosen, runtime.replicas)
                    break
            elif (runtime.replicas, runtime.stage) == (self._replicas, "") or await self._api.update(
                runtime, None, self._replicas
            ):
                break
        await self._reopen_abandoned()
        self._say(self._result(runtime.replicas, "scaled"))

    async def _remove(self, chosen: Sequence[Pod], replicas_before: int) -> None:
        """Steps 2 to 6. Each round decides anew from what it reads, so a refused write is simply repeated."""
        for pod in chosen:
            self._say(f"draining {pod.name}")
        drain = _Drain()
        while True:
            began = _now()
            # The Runs are read first, as the slowest list: the versions that guard the writes stay fresh.
            usage = await self._api.usage()
            state = await self._api.state()
            pods = self._still_chosen(state, chosen, replicas_before)
            check_removable(state, usage, pods, self._named)
            if all(pod.marked_by == self._id for pod in pods):
                drain.observe(pods, usage, began)
            if runs := _runs(usage, pods):
                self._wait_for(runs)
            else:
                self._waiting_for = f"{_names(pods)} to stay empty"
            if drain.finished and not state.abandoned:
                if await self._api.update(state.runtime, f"{REMOVING} {self._id}", self._replicas):
                    break
                continue
            for pod in pods:
                await self._api.annotate(pod, pod.draining(self._id, goes_first=drain.quiet))
            await self._reopen([pod for pod in state.abandoned if pod not in pods])
            # A long list of Runs must not keep the API server busy all the time.
            await asyncio.sleep(max(_POLL_SECONDS, min(_now() - began, 10 * _POLL_SECONDS)))
        left = {pod.uid for pod in (await self._after_removal()).pods}
        if stayed := [pod for pod in chosen if pod.uid in left]:
            raise StoppedError(
                f"replicas was lowered, but Kubernetes kept {_names(stayed)}:"
                " check whether another Pod failed, or something else writes replicas"
            )

    def _still_chosen(self, state: State, chosen: Sequence[Pod], replicas_before: int) -> list[Pod]:
        """The current versions of the chosen Pods. Raises `StoppedError` if somebody else has interfered."""
        if state.runtime.claimed_by != self._id:
            raise StoppedError(f"another command has taken over the scaling of {self._api.name}")
        if state.runtime.replicas != replicas_before:
            raise StoppedError(f"something else has set replicas to {state.runtime.replicas}")
        current = {pod.uid: pod for pod in state.pods}
        for pod in chosen:
            if pod.uid not in current:
                raise StoppedError(f"{pod.name} has ended meanwhile: run the command again")
            if current[pod.uid].marked_by == self._id and not current[pod.uid].drained:
                raise StoppedError(f"somebody has reopened {pod.name}: choose another Pod with --pod")
        return [current[pod.uid] for pod in chosen]

    async def _after_removal(self) -> State:
        """Step 6, for the claim of any command. Returns a state without a claim `removing`."""
        no_surplus_since: dict[str, float] = {}
        while (state := await self._api.state()).runtime.stage == REMOVING:
            command = state.runtime.claimed_by
            if len(state.pods) > state.runtime.replicas:
                no_surplus_since.pop(command, None)
            settled = _now() - no_surplus_since.setdefault(command, _now()) >= SETTLE_SECONDS
            if state.claimed and not settled:
                self._wait_for(f"Kubernetes to delete {_names(state.claimed)}")
                await asyncio.sleep(_POLL_SECONDS)
            # The Pods were read before the Runtime, so they may be from before this claim's marks.
            elif (again := await self._api.state()).runtime == state.runtime and (
                settled or not again.claimed
            ):
                await self._api.update(state.runtime, None)
        return state

    async def _undo(self) -> None:
        if not self._may_release:
            return
        try:
            async with asyncio.timeout(_UNDO_SECONDS):
                state = await self._api.state()
                while state.runtime.stage == DRAINING and state.runtime.claimed_by in self._may_release:
                    await self._api.update(state.runtime, None)
                    state = await self._api.state()
                if state.runtime.stage == REMOVING and state.claimed:
                    self._say(
                        f"replicas is already lowered, so Kubernetes will delete {_names(state.claimed)}"
                    )
                await self._reopen_abandoned()
        except (ApiFailure, TimeoutError) as error:
            why = str(error) or "the API server is too slow"
            self._say(f"Pods may still be drained until the command is run again: {why}")

    async def _reopen_abandoned(self) -> None:
        while pods := (await self._api.state()).abandoned:
            await self._reopen(pods)

    async def _reopen(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            restored = pod.restored()
            if await self._api.annotate(pod, restored):
                stays = restored[UNSCHEDULABLE] == "true"
                self._say(f"{pod.name} stays drained, as it was before" if stays else f"reopened {pod.name}")

    def _wait_for(self, what: str) -> None:
        if what != self._waiting_for:
            self._waiting_for = what
            self._say(f"waiting for {what}")

    def _result(self, before: int, scaled: str) -> str:
        if before == self._replicas:
            return f"Runtime {self._api.name} already has replicas: {before}"
        return f"Runtime {self._api.name} {scaled} from {before} to {self._replicas}"


class _Drain:
    """The waits of steps 3 and 4, judged from lists that began after the Pods were drained."""

    def __init__(self) -> None:
        self.quiet = False
        """Whether the Pods have been empty for long enough to get the deletion cost."""
        self.finished = False
        """Whether they have also had the cost for long enough."""
        self._seen: set[str] = set()
        self._drained_at: float | None = None
        self._empty_since: float | None = None
        self._cost_since: float | None = None
        self._binds_are_late = False
        self._late_arrivals = 0

    def observe(self, pods: Sequence[Pod], usage: PodRuns, began: float) -> None:
        """began: when the reading began. Raises `StoppedError` if the scheduler ignores the drain."""
        # Ended Runs count too: a short one can come and go between two lists.
        arrived = [run for pod in pods for run in usage.placed_on(pod) if run.uid not in self._seen]
        self._seen.update(run.uid for run in arrived)
        self._late_arrivals += bool(arrived) and self._binds_are_late
        if self._late_arrivals > 1:
            raise StoppedError(
                f"Runs keep arriving on the drained Pod {arrived[0].pod}: the scheduler ignores"
                f" {UNSCHEDULABLE}, as the Go scheduler does, or is far behind"
            )
        if self._drained_at is None:
            self._drained_at = began
        self._binds_are_late = began - self._drained_at >= QUIET_SECONDS

        if any(usage.active_on(pod) for pod in pods):
            self._empty_since = None
        elif arrived or self._empty_since is None:
            self._empty_since = _now()
        self.quiet = self._empty_since is not None and began - self._empty_since >= QUIET_SECONDS

        if not (self.quiet and all(pod.goes_first for pod in pods)):
            self._cost_since = None
        elif self._cost_since is None:
            self._cost_since = _now()
        self.finished = self._cost_since is not None and began - self._cost_since >= QUIET_SECONDS


def _now() -> float:
    return asyncio.get_running_loop().time()


def _names(pods: Iterable[Pod]) -> str:
    return _some([pod.name for pod in pods])


def _runs(usage: PodRuns, pods: Iterable[Pod]) -> str:
    """The active Runs of some Pods in words; empty if there are none."""
    names = [f"{run.name} on {pod.name}" for pod in pods for run in usage.active_on(pod)]
    return f"{'the Run' if len(names) == 1 else 'the Runs'} {_some(names)}" if names else ""


def _some(names: Sequence[str]) -> str:
    more = len(names) - _MOST_NAMES
    return ", ".join(names[:_MOST_NAMES]) + (f" and {more} more" if more > 0 else "")
