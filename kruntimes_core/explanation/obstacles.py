"""Finds what can keep a Run waiting for long, although it would start if enough Runs ended.

A replay shows one moment, in which any Run may end and no Run arrives. It therefore finds that waiting helps
almost every Run. This module looks for the signs that the real wait is long: Runs that do not end, later Runs
that keep passing, and a long queue whose pace is unknown. docs/reference/explanations.md lists these cases.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from statistics import fmean

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY
from kruntimes_core.explanation.backlog import Backlog
from kruntimes_core.explanation.changes import FreeLimit, Situation, carried
from kruntimes_core.explanation.question import DELETION_DUE_SECONDS, Question, age_order, on_pods
from kruntimes_core.explanation.survey import Survey, Surveyor, in_time
from kruntimes_core.explanation.targets_elsewhere import TargetsElsewhere, awaited, targets_elsewhere
from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.framework.plugin_registry import CAPACITY
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import Held, HoldsView, InvalidRunResult, Unschedulable
from kruntimes_core.model.active_runs import Stay, never_ends
from kruntimes_core.model.hold import queued_resources
from kruntimes_core.model.metadata import DRAIN_MARK, SCALE_MARK, is_retired
from kruntimes_core.model.pausing import Pausing
from kruntimes_core.model.pod import RuntimePod, Unavailability, fits, offers_capacity
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import named_workspace
from kruntimes_core.model.ties import is_tied
from kruntimes_core.model.usage import added

_SOON = timedelta(minutes=10)
"""A Run that is only told to wait should start within this time, unless its estimate says otherwise."""
_LONG_RUN_SECONDS = 300
"""A task counts as staying once it has lasted this long, and twice as long as any recent Run."""
_PATIENCE_SECONDS = 60
"""Being passed is normal for this long, because a lull soon lets most large Runs start."""
_MANY_PASSING = 20
"""If so many later Runs have passed or are about to, no lull is in sight."""
_COMMANDS = {SCALE_MARK: "scale", DRAIN_MARK: "drain"}


@dataclass(frozen=True, slots=True)
class MissingHold:
    """Why a Run that needs a hold has none. If no field but `plugin` is set, the plugin just declines."""

    plugin: str
    until: datetime | None = None
    """The plugin gives no hold before this time."""
    holders: tuple[tuple[str, str], ...] = ()
    """The Pods and Runs of the present holds, if the Run would get a hold without them."""
    behind: bool = False
    """The plugin would give the Run a hold, but Runs ahead of it wait for the same Pods."""


@dataclass(slots=True)
class Obstacles:
    """What stands in the way of a waiting Run.

    A staying Run is an active Run that is not expected to end soon. If the waiting Run cannot start while
    they stay, these Runs are divided among `functions`, `unstarted`, `deleted` and `long_runs`.
    """

    drains: dict[str, list[str]] = field(default_factory=dict)
    """The Pods that `scale` or `drain` has drained, by the name of the command."""
    undoable: list[str] = field(default_factory=list)
    """The Pods that `drain --undo` would reopen."""
    tied_to: list[str] = field(default_factory=list)
    """The Pods to which the Run is tied, if it only lacks capacity on each of them."""
    lacking: dict[str, frozenset[str]] = field(default_factory=dict)
    """The resources of which too little is free, for each Pod that is large enough but too full."""
    elsewhere: list[TargetsElsewhere] = field(default_factory=list)
    """The required affinity terms whose targets are all on other Runtimes."""
    retired: list[str] = field(default_factory=list)
    """The Pods that the guard has retired, and has not deleted yet."""
    conflicts: list[Allocation] = field(default_factory=list)
    """The Runs that its anti-affinity excludes, on Pods that are large enough."""
    functions: list[str] = field(default_factory=list)
    """The staying Runs that are functions without a timeout."""
    unstarted: list[tuple[str, str, float]] = field(default_factory=list)
    """The staying Runs that should have started, as (name, Pod, seconds since the bind), the oldest first."""
    deleted: list[tuple[str, float]] = field(default_factory=list)
    """The staying Runs that a finalizer keeps, as (name, seconds since the deletion), the oldest first."""
    long_runs: list[str] = field(default_factory=list)
    """All other staying Runs."""
    passing: int = 0
    """The number of later, smaller Runs that run or would start before it; 0 unless they keep passing it."""
    passed_because_of: str | None = None
    """The plugin that orders the queue, if it keeps putting later Runs of any size before this one."""
    queue_plugin: str | None = None
    later_ahead: int = 0
    """How many of the Runs that go before it arrived later, so that `queue_plugin` has put them there."""
    missing_hold: MissingHold | None = None
    holds_enabled: bool = False
    long_queue: bool = False
    """There is no estimate, and the Runs ahead will probably take long."""
    later_first: int = 0
    """How many of the Runs that start before it in a replay are behind it in the queue."""

    def draining(self, pod: str) -> str | None:
        """Return the name of the command that has drained a Pod, or None."""
        return next((command for command, pods in self.drains.items() if pod in pods), None)

    @property
    def staying(self) -> bool:
        """Whether Runs that stay on their Pods are in the way."""
        return bool(self.functions or self.unstarted or self.deleted or self.long_runs)

    @property
    def blocked(self) -> bool:
        """Whether the Run would probably not start soon even if no Run were ahead of it."""
        return bool(self.staying or self.passing or self.passed_because_of)

    @property
    def long_wait(self) -> bool:
        """Whether the advice to wait needs a warning."""
        return self.blocked or self.long_queue


class ObstacleSearch:
    """One search for the `Obstacles` of a Run whose outcome is Waiting."""

    def __init__(
        self, question: Question, surveyor: Surveyor, situation: Situation, survey: Survey, backlog: Backlog
    ) -> None:
        self._question = question
        self._surveyor = surveyor
        self._situation = situation
        self._survey = survey
        self._backlog = backlog
        self._run, self._now = situation.run, situation.snapshot.now
        longest = max(situation.snapshot.durations, default=0)
        self._long_run_seconds = max(_LONG_RUN_SECONDS, 2 * longest)
        self._found = Obstacles(holds_enabled=bool(surveyor.profile.implementing("postfilter")))
        self._allocations: Sequence[Allocation] = ()
        self._runs_on: dict[str, list[Allocation]] = {}
        self._pods: list[RuntimePod] = []
        """The Pods on which the Run could start if the Runs there ended."""
        self._refusing: list[RuntimePod] = []
        """The Pods with Runs that another rule rejects. That rule may depend on those Runs."""
        self._rejected = False
        """Whether a rule other than capacity rejects a Pod."""

    def obstacles(self, started: Sequence[Allocation], first: Sequence[str] | None) -> Pausing[Obstacles]:
        """Return the obstacles. A plugin that fails meanwhile only makes the result less complete.

        started: the Runs that a what-if has placed.
        first: the Runs that start before this one if it only waits, as a replay found them, or else None.
        """
        self._allocations = (*self._question.allocations, *started)
        for one in on_pods(self._allocations, self._run.namespace, self._survey.results):
            self._runs_on.setdefault(one.pod_name, []).append(one)
        yield
        for name in self._survey.results:
            self._look_at(self._situation.snapshot.pods[name])
            yield
        if self._rejected:
            self._found.elsewhere = yield from targets_elsewhere(self._situation, self._allocations)
        earlier, later = yield from self._by_place(set(first or ()))
        yield from self._count_later_ahead(None if first is None else set(first))
        self._found.later_first = len(later)
        try:
            if self._pods or self._refusing or self._found.elsewhere:
                yield from self._find_staying(earlier)
            if self._pods:
                yield from self._find_passing(later)
                self._found.long_queue = self._queue_is_long(len(earlier))
        except PluginError as error:
            in_time(error)
        return self._found

    def _note_drain(self, pod: RuntimePod) -> None:
        """Record whether a Pod is retired, which command drained it, and whether that can be undone."""
        if pod.unavailable is not Unavailability.TERMINATING:
            if is_retired(pod.labels):
                self._found.retired.append(pod.name)
            elif pod.drained and DRAIN_MARK in pod.annotations:
                self._found.undoable.append(pod.name)
        for mark, command in _COMMANDS.items():
            if pod.drained and mark in pod.annotations:
                self._found.drains.setdefault(command, []).append(pod.name)

    def _look_at(self, pod: RuntimePod) -> None:
        """Record a Pod's drain and its conflicting Runs, and whether the Run could start there."""
        self._note_drain(pod)
        results = self._survey.results[pod.name]
        limit = self._survey.admission.rejection
        rules = (one for one in self._survey.filters if CAPACITY not in one.provides)
        rejected = any(results.get(one.name) and not (limit and limit[0].name == one.name) for one in rules)
        self._rejected |= rejected
        if not self._is_open(pod) or not fits(pod.capacity, {}, self._run.request):
            return
        if lacking := frozenset(name for name, asked in self._run.request.items() if asked > pod.free(name)):
            self._found.lacking[pod.name] = lacking
        conflicts = list(filter(self._excludes, self._runs_on.get(pod.name, ()))) if rejected else []
        self._found.conflicts += conflicts
        if conflicts or not rejected:
            self._pods.append(pod)
        elif pod.name in self._runs_on:
            self._refusing.append(pod)
        if not (rejected or limit or pod.fits(self._run.request)):
            workspace = named_workspace(self._situation.snapshot, self._run.workspace)
            bound = workspace is not None and workspace.bound_pod == pod.name
            if is_tied(self._run, pod.targets, has_workspace=bound):
                self._found.tied_to.append(pod.name)

    def _is_open(self, pod: RuntimePod) -> bool:
        """Return whether the Pod takes such a Run at all. For a retired Pod, only the filter knows that."""
        if not is_retired(pod.labels):
            return offers_capacity(pod)
        results = self._survey.results[pod.name]
        found = (results.get(one.name) for one in self._survey.filters if CAPACITY in one.provides)
        return all(no.reason == INSUFFICIENT_CAPACITY for no in found if isinstance(no, Reject))

    def _excludes(self, other: Allocation | Run) -> bool:
        """Return whether the waiting Run's required anti-affinity excludes the other Run."""
        return any(other.labels.satisfies(term.selector) for term in self._run.affinity.required_anti)

    def _by_place(self, names: set[str]) -> Pausing[tuple[list[Run], list[Run]]]:
        """Return the waiting Runs with these names: those ahead of the Run or with a hold, and the others."""
        own = self._backlog.own
        holders = {one.hold.run.uid for one in self._backlog.standing.holds}
        earlier: list[Run] = []
        later: list[Run] = []
        if not names:
            return earlier, later
        for line in self._backlog.lines:
            for place, waiter in line:
                if waiter.run.name in names:
                    ahead = own is None or place < own[0] or waiter.run.uid in holders
                    (earlier if ahead else later).append(waiter.run)
                yield
        return earlier, later

    def _count_later_ahead(self, first: set[str] | None) -> Pausing[None]:
        """Record how many Runs the queue's plugin has put before the Run, although they arrived after it.

        first: see `obstacles`.
        """
        if self._question.queue_plugin is None or self._backlog.own is None:
            return
        own_place, own = self._backlog.own
        tenant_of = ProfileDependencies.of(self._surveyor.profile).group_of
        capacities = {pod.capacity for pod in self._pods}
        for line in self._backlog.lines:
            yield
            _, head = line[0]
            if tenant_of(head.run) != tenant_of(own.run):
                continue  # The order between tenants comes from their shares, and not from this plugin.
            # Without a replay, assume that Runs compete if they wait for one plugin and fit the same Pods.
            fits_same_pods = any(fits(capacity, {}, head.run.request) for capacity in capacities)
            line_competes = head.blocked_by == own.blocked_by and fits_same_pods
            for place, other in line:
                competes = line_competes if first is None else other.run.name in first
                in_backoff = other.due is not None
                if competes and place < own_place and other.arrival > own.arrival and not in_backoff:
                    self._found.later_ahead += 1
                yield

    # Runs that stay

    def _find_staying(self, earlier: Sequence[Run]) -> Pausing[None]:
        """Record the Runs that stay, if they keep the Run off every Pod or use up its limit."""
        staying = (yield from self._staying_on_pods(earlier)) or (yield from self._staying_at_limit())
        unstarted = self._question.unstarted
        found = self._found
        targets = awaited(found.elsewhere)
        staying |= {name: one.stay for name, one in targets.items() if one.stay and self._stays(one)}
        # Whatever else is true of a deleted Run, only its finalizer matters now.
        for name in staying.keys() & self._question.deleted.keys():
            found.deleted.append((name, self._question.deleted[name]))
            del staying[name]
        found.deleted.sort(key=lambda deletion: (-deletion[1], deletion[0]))
        for name in sorted(staying.keys() - unstarted.keys()):
            (found.functions if never_ends(staying[name]) else found.long_runs).append(name)
        if staying and unstarted:
            for pod, runs in self._runs_on.items():
                names = {one.run_name for one in runs} & staying.keys() & unstarted.keys()
                found.unstarted += [(name, pod, unstarted[name]) for name in names]
        found.unstarted.sort(key=lambda one: (-one[2], one[0]))

    def _stays(self, allocation: Allocation) -> bool:
        """Return whether an active Run is not expected to end soon."""
        if (stay := allocation.stay) is None:
            return False
        if allocation.run_name in self._question.deleted:  # No timeout ends it, because runtimed ignores it.
            return self._question.deleted[allocation.run_name] >= DELETION_DUE_SECONDS
        if allocation.run_name in self._question.unstarted:  # Its timeout counts only from its start.
            return True
        age = self._now - stay.started
        if stay.longest_stay is not None and stay.longest_stay - age <= _SOON:
            return False
        serving = stay.function and (stay.timeout or timedelta.max) > age + _SOON
        return serving or age.total_seconds() > self._long_run_seconds

    def _staying_on_pods(self, earlier: Sequence[Run]) -> Pausing[dict[str, Stay | Run]]:
        """Return the staying Runs in its way by name, or none if it could start beside them on some Pod.

        The functions among the `earlier` Runs count too, each on the first Pod where it fits.
        """
        coming = list(filter(never_ends, earlier))
        found: dict[str, Stay | Run] = {}
        for pod in self._pods:
            staying = list(filter(self._stays, self._runs_on.get(pod.name, ())))
            usage: Mapping[str, int] = {}
            for one in staying:
                usage = added(usage, one.request)
            while coming and fits(pod.capacity, usage, coming[-1].request):
                function = coming.pop()
                found[function.name], usage = function, added(usage, function.request)
            asked = self._run.request
            lacking = {name for name in asked if usage.get(name, 0) + asked[name] > pod.capacity[name]}
            in_way = [one for one in staying if self._excludes(one) or not lacking.isdisjoint(one.request)]
            if not in_way and not lacking:
                return {}
            found.update({one.run_name: one.stay for one in in_way if one.stay})
            yield
        runs = [one for pod in self._refusing for one in self._runs_on[pod.name]]
        if not found and not any(map(self._stays, runs)):
            return found
        if (yield from self._accepting_after([one for one in runs if not self._stays(one)])):
            return {}
        freed = yield from self._accepting_after(runs)
        return found | {
            one.run_name: one.stay for one in runs if one.pod_name in freed and one.stay and self._stays(one)
        }

    def _accepting_after(self, ending: Sequence[Allocation]) -> Pausing[set[str]]:
        """Return the names of the refusing Pods that would take the Run if these Runs ended."""
        snapshot = replace(self._situation.snapshot, pods=self._situation.snapshot.pods.detached())
        names = set()
        for one in ending:
            snapshot = carried(snapshot, one, -1)
            yield
        for pod in self._refusing:
            if self._surveyor.runner(self._situation.without).check(self._run, snapshot, pod.name):
                names.add(pod.name)
            yield
        return names

    def _staying_at_limit(self) -> Pausing[dict[str, Stay | Run]]:
        """Return the staying Runs that count against the limit, or none if they leave enough of it."""
        counting = self._counting_against_limit()
        found: dict[str, Stay | Run] = {
            one.run_name: one.stay for one in counting if one.stay and self._stays(one)
        }
        if not found:
            return {}
        snapshot = replace(self._situation.snapshot, pods=self._situation.snapshot.pods.detached())
        for one in counting:
            snapshot = snapshot if one.run_name in found else carried(snapshot, one, -1)
            yield
        after = replace(self._situation, snapshot=snapshot)
        if isinstance(state := self._surveyor.prefilter(after), InvalidRunResult):
            return {}
        return found if self._surveyor.admission(after, state).rejection else {}

    def _counting_against_limit(self) -> list[Allocation]:
        """Return the active Runs that count against the limit, if a limit blocks the waiting Run."""
        admission = self._survey.admission
        if admission.rejection is None or not admission.reads:
            return []
        limit = FreeLimit((), tuple(admission.reads))
        namespace = self._run.namespace
        return [one for one in self._allocations if one.namespace == namespace and limit.covers(one)]

    # Runs that pass

    def _find_passing(self, later: Sequence[Run]) -> Pausing[None]:
        """Record why a large Run has no hold, and the later Runs that keep passing it for that reason."""
        run = self._run
        at_limit = self._survey.admission.rejection is not None
        if self._backlog.standing.pod_held_for(run):
            return
        if not at_limit:
            for pod in self._pods:
                if pod.fits(run.request) or queued_resources(pod, run.request):
                    return
                yield
        if self._found.holds_enabled and not at_limit:
            self._found.missing_hold = missing = yield from self._missing_hold()
            if missing is None or missing.until or missing.holders or missing.behind:
                return  # The Run will get a hold in its turn.
        # What has passed an equal Run ahead of this one will pass this one too.
        oldest = age_order(run, self._backlog.own[1].arrival if self._backlog.own else 0)
        for line in self._backlog.lines:
            if (first := line[0][1]).run.request == run.request:
                oldest = min(oldest, age_order(first.run, first.arrival))
            yield
        rivals = self._counting_against_limit() if at_limit else self._runs_on_pods()
        passed = [one for one in rivals if self._question.age_orders.get(one.run_name, oldest) > oldest]
        others: list[Allocation | Run] = [*passed, *later]
        passing = sum(not fits(one.request, {}, run.request) for one in others)
        waited = (self._now - oldest[0]).total_seconds()
        # A lull is seldom long enough for a Run that needs most of a Pod.
        most_of_pod = not at_limit and all(self._how_many_fit(pod) == 1 for pod in self._pods)
        if most_of_pod or passing >= _MANY_PASSING or waited >= _PATIENCE_SECONDS:
            self._found.passing = passing

    def _runs_on_pods(self) -> list[Allocation]:
        return [one for pod in self._pods for one in self._runs_on.get(pod.name, ())]

    def _missing_hold(self) -> Pausing[MissingHold | None]:
        """Return why the Run has no hold, or None if no reason is found.

        This calls `postfilter` as if the Run were first in the queue: once without the other Runs' holds, and
        then with them.
        """
        plugin = self._surveyor.profile.implementing("postfilter")[0].name
        if plugin in self._situation.without or (alone := self._plan({})) is None:
            return None
        if not (alone.postfilter and alone.postfilter.hold):
            return MissingHold(plugin, until=None if alone.retry_by else alone.retry_at)
        yield
        held = {one.hold.pod.name: one for one in self._backlog.standing.holds}
        beside = self._plan(held) if held else alone
        if beside and beside.postfilter and beside.postfilter.hold:
            return MissingHold(plugin, behind=True) if self._backlog.lines else None
        return MissingHold(plugin, holders=tuple((pod, held[pod].hold.run.name) for pod in sorted(held)))

    def _plan(self, held: Mapping[str, Held]) -> Unschedulable | None:
        """Plan the Run with these holds. Return the result if it is unschedulable, and otherwise None."""
        view = HoldsView(run=self._run, group=None, order=(), version=0, held=held, may_hold=None)
        snapshot = replace(self._situation.snapshot, pods=self._situation.snapshot.pods.detached())
        result = self._surveyor.runner(self._situation.without).plan(self._run, snapshot, holds=view)
        return result if isinstance(result, Unschedulable) else None

    # The queue

    def _queue_is_long(self, earlier: int) -> bool:
        """Return whether there is no estimate, and the Runs ahead will probably take several minutes."""
        if self._question.expected_start_seconds is not None:
            return False
        equal = [one.stay for one in self._runs_on_pods() if one.stay and one.request == self._run.request]
        ages = [(self._now - stay.started).total_seconds() for stay in equal]
        # Runs of this size may be longer than the others. On average, a running Run is half way through.
        duration = max(fmean(self._situation.snapshot.durations or [0]), 2 * fmean(ages or [0]))
        rounds = max(earlier, self._question.ahead or 0) // sum(map(self._how_many_fit, self._pods))
        # This guess is rough, so it has a margin.
        return rounds * duration > _SOON.total_seconds() / 2

    def _how_many_fit(self, pod: RuntimePod) -> int:
        """Return how many Runs with the waiting Run's request would fit on the Pod if it were idle."""
        return min(pod.capacity[name] // amount for name, amount in self._run.request.items())
