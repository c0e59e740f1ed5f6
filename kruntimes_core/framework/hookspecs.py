"""The hooks. Their docstrings are the contract between the scheduler and every plugin.

An implementation declares only the parameters that it needs, and **the result of `prefilter`, `filter` or
`score` is reused until one of those arguments changes**. It must be a plain function: no defaults, no
`*args`, no keyword-only arguments, no coroutine, no generator, no pluggy wrapper, no `tryfirst` or `trylast`.
It must not change its arguments, talk to Kubernetes, or read a clock (the time is `now` or `snapshot.now`).

`prefilter` may raise `InvalidRun`. Any other exception from a hook is a plugin error. The cycle then ends,
the scheduler reserves and writes nothing, and it tries the Run again after a backoff.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

import pluggy

# The names of the next two imports can be imported from here too, as in earlier releases.
from kruntimes_core.framework.hook_results import InvalidRun, Nomination, Reject  # noqa: F401
from kruntimes_core.framework.host_api import HOST_APIS, NEWER_ARGUMENTS, NEWER_HOOKS, NEWER_USES  # noqa: F401
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.pod import Capacity, RuntimePod
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.selectors import Affinity, LabelSet
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.targets import Targets
from kruntimes_core.model.usage import Usage
from kruntimes_core.model.workspace import Workspace

PROJECT = "kruntimes"
"""The name of this project for pluggy, by which it finds the functions that are marked with `hookimpl`."""

hookspec = pluggy.HookspecMarker(PROJECT)
hookimpl = pluggy.HookimplMarker(PROJECT)


class SchedulerHooks:
    """The hooks that a plugin may implement. The first five choose a Pod, and most plugins need no others."""

    @hookspec
    def prefilter(
        self,
        request: Request,
        labels: LabelSet,
        affinity: Affinity,
        workspace: Workspace | None,
        targets: Targets,
        run: Run,
        snapshot: Snapshot,
        watched: Mapping[str, Mapping[str, Any]],
        namespace: str,
        runtime: str,
    ) -> Any:
        """Prepare this plugin's state for a Run, before any Pod is looked at.

        request: the Run's complete request, which always contains `runs`.
        labels: the Run's labels.
        affinity: the Run's compiled `spec.affinity`.
        workspace: the PersistentWorkspace that the Run refers to, or None. Its phase is `MISSING` if it does
        not exist, and `FORBIDDEN` if the scheduler may not read workspaces.
        targets: the active and assumed Runs of the namespace, by label set.
        run: the whole Run. A `prefilter` that takes it is called for each Run.
        snapshot: the Runtime's Pods, the namespace's targets and workspaces, and the time. A `prefilter` that
        takes it is called in every cycle.
        watched: for each name in the plugin's `watches`, the kept values by `name` or `namespace/name`, or
        by the `index` of the `Watch`. It can be read only during the call, and counts as changed only if a
        key that was read has changed.
        namespace, runtime: those of the Run. Unlike `run`, they let equal Runs share one call.

        Returns: None, or the state that the plugin's later hooks get. If states are hashable and equal by
        value, Runs with equal states share the results of these hooks. Even a `Reject` is only a state: to
        reject the Run, use `admit`.
        Raises: `InvalidRun(reason, message)` for a Run that can never be scheduled.
        """

    @hookspec
    def filter(
        self,
        pod: RuntimePod,
        state: Any,
        run: Run,
        snapshot: Snapshot,
        watched: Mapping[str, Mapping[str, Any]],
    ) -> Reject | None:
        """Decide whether a Run may be placed on a Pod.

        Called for each Pod of the Runtime, ready or not, in the configured order of plugins, until
        the first rejection.

        pod: the Pod, with its usage and targets.
        state: what this plugin's `prefilter` returned.
        Returns: None to accept the Pod, or `Reject(reason)` with a reason from the plugin's `reasons`.
        """

    @hookspec
    def score(
        self,
        pod: RuntimePod,
        state: Any,
        run: Run,
        snapshot: Snapshot,
        watched: Mapping[str, Mapping[str, Any]],
    ) -> Any:
        """Return a score for a feasible Pod. Higher is better, and no score rules a Pod out.

        pod: a Pod that passed every filter.
        state: what this plugin's `prefilter` returned.
        Returns: an int 0..100; if the same plugin has a `normalize`, any value that can be compared with the
        others.
        """

    @hookspec
    def normalize(self, scores: Sequence[Any], state: Any, run: Run, snapshot: Snapshot) -> Sequence[int]:
        """Scale this plugin's raw scores of all feasible Pods to 0..100, where higher is better.

        Called once in a plan, when all raw scores are known. A cycle may plan again, for example after a
        `reserve` rejected the best Pod. The scheduler may skip the call if it cannot change which Pod is
        chosen (see `normalize_keeps_best`).

        scores: the raw scores of the feasible Pods.
        Returns: one int 0..100 for each score, in the given order, as a sequence or a NumPy array.
        """

    @hookspec
    def reserve(self, pod: RuntimePod, state: Any, run: Run, dry_run: bool, now: datetime) -> Reject | None:
        """Reserve something of the plugin's own, from the choice of a Run's Pod to the end of its bind.

        Called in the configured order of plugins, after the scheduler has reserved capacity. `unreserve`
        follows at the bind, and no hook is called when the Run ends. Use `admit` to limit what Runs use while
        they last.

        pod: the chosen Pod, as it was when the Run was reserved on it.
        dry_run: True if no real bind will follow, as in a plan, a simulation or a dry run. Give the same
        result then, but change nothing outside of the plugin's instance. A plan or dry run on a live cluster
        skips both `reserve` and `unreserve` of a plugin if one of them does not take this parameter.
        now: the time, aware and UTC. A `reserve` that takes it may record when it was called, for use in
        `admit`, as a rate limit does. The plugin then need not declare `stateful`. Each rejection that
        follows from such records must have a `retry_at`, because nothing else wakes the Run. Explanations do
        not call such a plugin.
        Returns: None, or `Reject(reason)`. After a rejection the reservation ends, and the scheduler tries
        the next best Pod in the same cycle. If none is left, the Run backs off, at most until the earliest
        `retry_at`.
        """

    @hookspec
    def unreserve(self, pod: RuntimePod, state: Any, run: Run, bound: bool, dry_run: bool) -> None:
        """Release what `reserve` reserved.

        Called when the reservation ends, in reverse order of plugins, exactly once for each `reserve` that
        was called, even if that `reserve` rejected the Pod or raised. It must be idempotent. A plugin that
        has this hook but no `reserve` loads with a warning, because the hook would never be called.

        pod: the Pod for which `reserve` was called.
        bound: True when the Run is bound, and the snapshot shows it on its Pod; False when the bind was
        refused, the Run or its Pod went away, leadership was lost, or a plan ends. When the scheduler stops,
        it is True only if the API server has confirmed the bind.
        dry_run: the same value as for `reserve`.
        """

    # The remaining hooks decide between Runs that compete for the Pods.

    @hookspec
    def admit(
        self,
        state: Any,
        usage: Usage,
        watched: Mapping[str, Mapping[str, Any]],
        namespace: str,
        runtime: str,
        now: datetime,
    ) -> Reject | None:
        """Decide whether a Run may be placed now, regardless of the Pod. This is the hook for quotas.

        Called in each plan before the filters, in the configured order of plugins, until the first rejection.
        A Run that is rejected here gets no hold.

        state: what this plugin's `prefilter` returned.
        usage: what the Runs of the namespace use now. The scheduler notes what the plugin reads of it and of
        `watched`. It places the Run only if that is unchanged, and tries a rejected Run again if it changes.
        namespace, runtime: those of the Run.
        now: the time, aware and UTC. Its passing wakes no Run, so give a rejection that ends with time its
        `retry_at`. An explanation may call the hook with a time in the future.
        Returns: None to admit the Run, or `Reject(reason)` with a reason from the plugin's `reasons`.
        """

    @hookspec
    def queue_key(
        self,
        run: Run,
        now: datetime,
        last: Any,
        last_of_runtime: Any,
        group: str | None,
        last_of_group: Any,
        last_in_order: Any,
        overtaken: Sequence[Any],
        durations: Sequence[float],
        watched: Mapping[str, Mapping[str, Any]],
    ) -> Any:
        """Return a Run's sort key in the queue. Runs with smaller keys leave the queue first.

        Called once for each attempt that needs a Pod, when the attempt first becomes eligible, in order of
        arrival, on one thread; called again only if the Run's labels change. The Run keeps its key while it
        waits, and after wakeups and errors. At most one plugin may implement this hook, and it may keep
        state. Without such a plugin, Runs leave the queue in order of arrival.

        Most orders need only `run` and `now`. The other arguments are for
        [advanced plugins](../plugins/advanced.md#let-tenants-take-turns).

        run: the Run. now: the time, aware and UTC. last: the greatest key of the Runs placed so far, or None.
        last_of_runtime: the same among the Runs of this Run's namespace and Runtime, which share its Pods.
        The scheduler keeps it for at least the 8,192 Runtimes and groups that placed a Run most recently.
        group: the Run's group if a plugin orders groups, and else None. Keys count only within a group.
        last_of_group: the greatest key placed so far in that group; without groups, `last_of_runtime`.
        last_in_order: the same, but only among the Runs that overtook no waiting Run of their flow. A flow
        consists of a group's Runs with equal values of the plugin's `flow_labels`, in the order in which they
        got their keys. A Run does not count as waiting in backoff, or if at its last try it could never fit.
        overtaken: the keys of the waiting Runs that the Run with the key `last_of_group` overtook in its
        flow, in that order. It has only the first 1,000.
        durations: the durations in seconds of the Runtime's last 200 ended Runs, the oldest first.
        watched: as for `prefilter`. No Run of any profile gets a key or a Pod before the plugin's objects are
        listed. A later change does not alter the keys that were given.
        Returns: a key that can be compared with all other keys of this plugin. Two keys that cannot are
        ordered by their types, and reported as an error. If a call with a greatest key fails, it is repeated
        at once as if no Run had been placed, because an odd key of another Run may be the cause.
        """

    @hookspec
    def group_key(
        self,
        group: str,
        used: Mapping[str, int],
        capacity: Capacity,
        watched: Mapping[str, Mapping[str, Any]],
    ) -> float:
        """Return the sort key of a group in one Runtime's queue. A smaller key always goes first.

        The plugin's attribute `group_label` is the label whose value is a Run's group. Runs without it are in
        the group "". Called while Runs wait in the Runtime, for each group whose arguments have changed.
        Between equal keys, the charge decides (see `group_cost`). Within a group, Runs go by `queue_key` or
        in order of arrival. At most one plugin may implement this hook and `group_cost`. Their results are
        reused even if the plugin is `stateful`.

        used: the sum of the requests of the group's active and assumed Runs of this namespace and Runtime. It
        omits the resources that the group does not use.
        capacity: the sum of the capacities of the Runtime's Pods that are available and not drained. It is
        empty if there is no such Pod.
        watched: as for `prefilter`.
        Returns: an int, a float or a `Fraction`. Without this hook, all groups have the same key.
        """

    @hookspec
    def group_cost(
        self,
        group: str,
        used: Mapping[str, int],
        capacity: Capacity,
        watched: Mapping[str, Mapping[str, Any]],
    ) -> float:
        """Return the cost per second of what a group uses now, so that groups share a Runtime over time.

        While Runs wait in the Runtime, the scheduler adds up this cost as the group's charge, and the group
        with the smallest charge goes first. So a group whose use costs half as much gets twice the time.
        Called as `group_key` is, with the same arguments, but never for a group that uses nothing.

        Returns: a real number that is not negative. Without this hook, the cost is the greatest fraction that
        the group uses of any resource.
        """

    @hookspec
    def postfilter(
        self,
        run: Run,
        hold: Hold | None,
        holds: Sequence[Hold],
        candidates: Iterable[Hold],
        now: datetime,
        durations: Sequence[float],
        watched: Mapping[str, Mapping[str, Any]],
        replaceable: Sequence[Hold],
    ) -> Nomination | None:
        """Choose a Pod to hold for a Run that was admitted, but found no Pod.

        The scheduler [enforces the hold](../design/scheduling.md#holds): a Run that it keeps off the Pod
        waits with the reason `RoomHeld`. At most one plugin may implement this hook.

        Called in each plan that finds no Pod. After each change of a Pod or a hold, the first Runs of the
        queue are planned again, until every Pod has a Run that waits for it. A holder is planned again when
        its Pod changes, and after any change if the last call read `candidates`.

        hold: the Run's own hold, or None if it has none or its Pod can no longer be held.
        holds: the holds of the Runtime's other Runs.
        candidates: the holds that the Run could have now. There is one for each Pod that no other Run holds,
        that lacks capacity, and that would pass the filters if its Runs had ended. Unless the Run has a hold
        already, the Pods that an earlier Run waits for are left out. The earliest start comes first, and then
        the Pod that lacks least. They are computed only if they are read, and have no length or index.
        `needed_holds` selects those that would help the Run.
        durations: as for `queue_key`. watched: as for `prefilter`.
        replaceable: those of `holds` that the Run may pass because of its queue key, and so may take over,
        in the order of their Runs in the queue. It is empty if the Run has a hold, or may not begin one now.
        If the hook takes this parameter, these Pods can be `candidates` although they are held. Nominating
        one of them ends the other Run's hold.
        Returns: a `Nomination`, or None for no hold. A hold lasts only as long as each call nominates its
        Pod, and `can_start` is true for it.
        """


GROUP_HOOKS = ("group_key", "group_cost")
FLOW_ARGUMENTS = frozenset({"last_in_order", "overtaken"})
"""The arguments of `queue_key` for which the scheduler has to track flows."""
SINGLE_HOOKS = {("queue_key",): "order the queue", GROUP_HOOKS: "order groups", ("postfilter",): "hold Pods"}
"""The hooks that only one plugin may implement, each with the words that errors use for its job."""


def hook_names() -> tuple[str, ...]:
    """Return the names of all hooks, in the order in which the scheduler calls them for a Run."""
    before_scoring = ("queue_key", *GROUP_HOOKS, "prefilter", "admit", "filter", "postfilter")
    return (*before_scoring, "score", "normalize", "reserve", "unreserve")


def argument_names(hook: str) -> tuple[str, ...]:
    """Return the names of the parameters that an implementation of `hook` may take."""
    return tuple(inspect.signature(getattr(SchedulerHooks, hook)).parameters)[1:]
