"""Everything that calls a plugin, as work that the driver executes where it likes.

Work holds only values, so it can run on a different thread than the engine. The driver passes the result to
`Engine.finish`; until then the work stays unfinished.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Set
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, TypeVar

from kruntimes_core.engine.decisions import NONE_TURNED_DOWN, Decision, PodRejection
from kruntimes_core.engine.runs import Assumption, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, Group, check_key
from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import (
    ActivePlugin,
    CurrentCall,
    Hook,
    HookWrapper,
    InterruptedCallError,
    PluginError,
    Profile,
    Profiles,
    wrap_hooks,
)
from kruntimes_core.framework.runtime import (
    ROOM_HELD,
    HoldsView,
    InvalidRunResult,
    PlanOutcome,
    PluginFailure,
    PodScores,
    PreFilterState,
    Runner,
    ScheduleResult,
    Unschedulable,
    Verdict,
    best_pod,
    plugin_calls,
)
from kruntimes_core.model.kept_values import KeepFailure, frozen_value
from kruntimes_core.model.pod import Capacity
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.watch import Object, PackedObject

T = TypeVar("T")

# A batch ends after this many plugin calls, so that it takes little longer than one plan may.
_BATCH_CALLS = 1_000


class Runners:
    """One `Runner` for each profile, all of one worker.

    With `rebuild=True` the worker builds its own plugin instances instead of using the profile's.
    """

    def __init__(
        self,
        reuse: bool = True,
        rebuild: bool = False,
        current: CurrentCall | None = None,
        wrap: HookWrapper | None = None,
    ) -> None:
        """current: records which plugin is being built. wrap: see `wrap_hooks`."""
        self._wrap = wrap
        self._reuse = reuse
        self._rebuild = rebuild
        self._current = current or CurrentCall()
        self._runners: dict[str, tuple[Profile, Runner]] = {}

    def of(self, profile: Profile) -> Runner:
        """The runner of a profile. It replaces the runner of an earlier profile with the same name.

        Raises `PluginError` where an instance cannot be built.
        """
        known, runner = self._runners.get(profile.name, (None, None))
        if runner is None or known is not profile:
            own = profile
            if self._rebuild and profile.build is not None:
                own = replace(profile, plugins=profile.build(self._current))
            if self._wrap is not None:
                (own,) = wrap_hooks(Profiles((own,)), self._wrap, keep=True).all
            runner = Runner(own, self._reuse)
            self._runners[profile.name] = (profile, runner)
        return runner

    def plugins(self, profile: Profile) -> tuple[ActivePlugin, ...]:
        """The plugins of a profile, with the instances of this worker. Raises `PluginError`, as `of`."""
        return self.of(profile).profile.plugins


@dataclass(slots=True, eq=False)
class Cycle:
    """A scheduling cycle of one Run. Only the engine changes it, and only between two pieces of work."""

    entry: RunEntry
    token: int
    run: Run
    profile: Profile
    snapshot: Snapshot
    version: int
    """The version of the namespace when the snapshot was taken."""
    equivalence_class: EquivalenceClass | None = None
    """The class whose first Run this is, if it was taken from one."""
    before: PreFilterState | None = None
    """The prefilter state from the last plan of a waiting Run."""
    holds: HoldsView | None = None
    """The holds when the snapshot was taken; None unless the profile has `postfilter`."""
    holds_version: int = 0
    turned_down: Mapping[str, PodRejection] = NONE_TURNED_DOWN
    """Pods that refused the reservation in this cycle, by name."""
    overtaken: bool = False
    """Whether a plan found no Pod, but was outdated when it ended: a Pod found later is due to a change."""
    steps: Generator[PlanWork | CheckWork | ReserveWork, Any, None] | None = None
    """The generator that receives the result of each piece of work; None until the cycle begins."""

    @property
    def void(self) -> bool:
        """Whether the cycle is obsolete, because something else moved the Run to another stage."""
        return self.entry.token != self.token

    def begin(self, steps: Generator[PlanWork | CheckWork | ReserveWork, Any, None]) -> None:
        """Begin with the first of the steps."""
        self.steps = steps
        next(steps)

    def enter(self, stage: Stage) -> None:
        """Move the Run to a stage."""
        self.entry.enter(stage)
        self.token = self.entry.token

    def renew(self, profile: Profile, snapshot: Snapshot, version: int) -> None:
        """Go on with the Run, its profile and the namespace as they are now."""
        if profile is not self.profile:
            self.turned_down = NONE_TURNED_DOWN
        self.run = self.entry.run
        self.profile = profile
        self.snapshot = snapshot
        self.version = version

    def see(self, holds: HoldsView | None, version: int) -> None:
        """Go on with the holds as they are now."""
        self.holds = holds
        self.holds_version = version

    def changes_hold(self, outcome: Unschedulable) -> bool:
        """Whether a plan begins, moves or ends the Run's hold."""
        return self.holds is not None and outcome.hold is not self.holds.own

    @property
    def excluded(self) -> Mapping[str, PodRejection]:
        """For the record: the Pods that the Run may not use although the filters may let them pass."""
        if self.holds is None or not self.holds.barred:
            return self.turned_down
        plugin = self.profile.implementing("postfilter")[0].name
        held = {
            pod: PodRejection(plugin, Reject(ROOM_HELD, f"held for {hold.run.name}"))
            for pod, hold in self.holds.barred.items()
        }
        return {**held, **self.turned_down}

    def turn_down(self, plugin: str | None, rejects: Mapping[str, Reject]) -> None:
        """Exclude these Pods for the rest of the cycle. plugin: who rejected them; None for the host."""
        refused = {pod: PodRejection(plugin, reject) for pod, reject in rejects.items()}
        self.turned_down = {**self.turned_down, **refused}

    def decision(self, **what: Any) -> Decision:
        """The decision that this cycle came to."""
        return Decision(
            run=self.run,
            profile=self.profile,
            snapshot=self.snapshot,
            turned_down=self.excluded,
            **what,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueKeyWork:
    """Call `queue_key` for a Run. The result is ignored if the Run's `token` has changed meanwhile."""

    entry: RunEntry
    token: int
    run: Run
    profile: Profile
    owner: Profile
    """The profile whose instance of the plugin orders the queue."""
    plugin: ActivePlugin
    now: datetime
    last: Any
    """The greatest key of the Runs placed so far."""
    last_of_runtime: Any
    """The same among the Runs of its namespace and Runtime."""
    sample: Any
    """Another key of the plugin, or None: the new one must be comparable with it."""

    def execute(self, runners: Runners) -> Any:
        """The key, or `PluginFailure`."""

        def queue_key() -> Any:
            plugin = runners.plugins(self.owner)[self.owner.plugins.index(self.plugin)]
            with _named(self.plugin, "queue_key"):
                call = plugin_calls.positional(plugin.hooks["queue_key"], plugin_calls.QUEUE_KEY)
                key = call(self.run, self.now, self.last, self.last_of_runtime)
                check_key(self.plugin, key, self.sample, self.last)
                return key

        return _or_failure(queue_key)

    def decision(self, **what: Any) -> Decision:
        """The decision to record if the plugin fails."""
        return Decision(run=self.run, profile=self.profile, **what)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupKeyWork:
    """Call `group_key` for some groups of one profile."""

    profile: Profile
    groups: tuple[Group, ...]
    arguments: tuple[tuple[str, Mapping[str, int], Capacity], ...]
    """For each group."""

    def execute(self, runners: Runners) -> list[float | PluginError] | PluginFailure:
        """For each group its key, or why it has none."""

        def group_keys() -> list[float | PluginError]:
            plugin = runners.of(self.profile).profile.implementing("group_key")[0]
            call = plugin_calls.positional(plugin.hooks["group_key"], plugin_calls.GROUP_KEY)
            keys: list[float | PluginError] = []
            for arguments in self.arguments:
                try:
                    keys.append(plugin_calls.check_group_key(plugin, call(*arguments)))
                except BaseException as raised:  # noqa: BLE001 - whatever a plugin raises is its own error
                    keys.append(error := plugin_calls.plugin_error(plugin, "group_key", raised))
                    if error.overtime:
                        raise error from None
            return keys

        return _or_failure(group_keys)


@dataclass(slots=True, kw_only=True, eq=False)
class KeepWork:
    """Call the `keep` of one watch for some objects."""

    profile: Profile
    plugin: str
    watch: str
    objects: tuple[tuple[str, Object | None], ...]
    """Each with its key; None for one that is gone."""
    shared: bool
    """Whether other watches get the same objects, so that this one needs copies."""
    begun: bool = False
    values: list[Any] = field(default_factory=list)
    """One for each object so far. They are here, and not the result, so that a call that hangs loses none."""

    def execute(self, runners: Runners) -> PluginFailure | None:
        """None, or why it ended early."""

        def keep_all() -> None:
            plugin = next(one for one in runners.plugins(self.profile) if one.name == self.plugin)
            self.begun = True
            with _named(plugin, "keep"):
                keep = plugin.watches[self.watch].keep
                for _, obj in self.objects:
                    self.values.append(None if obj is None else _kept(keep, self._own(obj)))

        return _or_failure(keep_all)

    def _own(self, obj: Object) -> Object:
        if isinstance(obj, PackedObject):
            return obj.unpacked()
        return deepcopy(obj) if self.shared else obj


def _kept(keep: Callable[[Object], Any], obj: Object) -> Any:
    try:
        value = keep(obj)
        try:
            return frozen_value(value)
        except (TypeError, ValueError) as error:
            problem = f"returned {plugin_calls.safe_repr(value)[:60]}, but {error}; return a small JSON value"
            return KeepFailure(plugin_calls.one_line(problem))
    except (KeyboardInterrupt, InterruptedCallError):
        raise
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        return KeepFailure(plugin_calls.describe(error), plugin_calls.place_in_code(error, keep))


@dataclass(frozen=True, slots=True, kw_only=True)
class RunWork:
    """Work of a cycle, with the Run and the profile as they were when it was made."""

    cycle: Cycle
    run: Run
    profile: Profile


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanWork(RunWork):
    """Plan a Run on a snapshot: prefilter, filter, score, normalize."""

    snapshot: Snapshot
    excluded: Set[str] = frozenset()
    """Pods that turned the reservation down in this cycle."""
    holds: HoldsView | None = None

    def execute(self, runners: Runners) -> PlanOutcome:
        """The result of the plan."""
        return _or_failure(
            lambda: runners.of(self.profile).plan(self.run, self.snapshot, self.excluded, holds=self.holds)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckWork(RunWork):
    """Call prefilter and filter again for the chosen Pod: something changed since the snapshot."""

    snapshot: Snapshot
    pod_name: str

    def execute(self, runners: Runners) -> ScheduleResult | PluginFailure | None:
        """The Pod as it is now, or None if it does not pass any more."""
        return _or_failure(lambda: runners.of(self.profile).check(self.run, self.snapshot, self.pod_name))


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchRetryWork(RunWork):
    """Plan the first Runs of some classes on one snapshot, until one finds a Pod or changes a hold.

    Most Pod changes help no waiting Run. A retry then costs a few lookups in the result cache instead of a
    full cycle. The field `cycle` is the cycle of `next_plan` if there is one, else the first retry.
    """

    retries: tuple[Cycle, ...]
    """One cycle per class. A cycle begins only if its plan finds a Pod or a plugin fails."""
    next_plan: PlanWork | None = None
    """The plan of the Run that follows the classes in the queue."""

    def execute(self, runners: Runners) -> list[PlanOutcome]:
        """The results of the retries in order, then of `next_plan`; fewer if the batch ends early."""
        runner = runners.of(self.profile)
        outcomes: list[PlanOutcome] = []
        limit = runner.calls + _BATCH_CALLS
        for retry in self.retries:
            try:
                outcome = runner.plan(retry.run, retry.snapshot, before=retry.before, holds=retry.holds)
            except PluginError as error:
                return [*outcomes, PluginFailure(error)]
            outcomes.append(outcome)
            if not isinstance(outcome, Unschedulable) or runner.calls > limit or retry.changes_hold(outcome):
                return outcomes
        return outcomes if self.next_plan is None else [*outcomes, self.next_plan.execute(runners)]


@dataclass(frozen=True, slots=True)
class ReserveAnswer:
    """What the plugins' `reserve` returned: all None, or the first rejection or failure."""

    called: tuple[ActivePlugin, ...]
    turned_down: tuple[ActivePlugin, Reject] | None = None
    broken: PluginError | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReserveWork(RunWork):
    """Call the plugins' `reserve` in order, until one rejects or fails."""

    assumption: Assumption

    def execute(self, runners: Runners) -> ReserveAnswer:
        """Call the plugins, and collect their answers."""
        pod, states = self.assumption.pod, self.assumption.prefilter_state.states
        called: list[ActivePlugin] = []
        built = runners.plugins(self.profile)
        for place, plugin in enumerate(self.profile.plugins):
            if "reserve" not in plugin.hooks:
                continue
            called.append(plugin)
            try:
                with _named(plugin, "reserve"):
                    call = plugin_calls.positional(built[place].hooks["reserve"], plugin_calls.RESERVE)
                    reject = plugin_calls.check_rejection(
                        plugin, call(pod, states[place], self.run), "reserve"
                    )
            except PluginError as error:
                return ReserveAnswer(tuple(called), broken=error)
            if reject is not None:
                return ReserveAnswer(tuple(called), turned_down=(plugin, reject))
        return ReserveAnswer(tuple(called))

    def failed(self, error: PluginError) -> ReserveAnswer:
        """The answer if this work hangs: plugins up to the one that `error` names count as called.

        If `error` names no `reserve` call, none counts as called, so none gets an `unreserve`.
        """
        calling = self.profile.implementing("reserve")
        names = [plugin.name for plugin in calling] if error.hook == "reserve" else []
        called = calling[: names.index(error.plugin) + 1] if error.plugin in names else ()
        return ReserveAnswer(called, broken=error)


@dataclass(frozen=True, slots=True, kw_only=True)
class UnreserveWork:
    """Call one plugin's `unreserve`."""

    plugin: ActivePlugin
    assumption: Assumption
    bound: bool

    def execute(self, runners: Runners) -> PluginFailure | None:
        """None, or the failure; the reservation has ended either way."""
        made = self.assumption
        place = made.profile.plugins.index(self.plugin)
        state = made.prefilter_state.states[place]

        def unreserve() -> None:
            plugin = runners.plugins(made.profile)[place]
            with _named(self.plugin, "unreserve"):
                call = plugin_calls.positional(plugin.hooks["unreserve"], plugin_calls.UNRESERVE)
                call(made.pod, state, made.run, self.bound)

        return _or_failure(unreserve)


Work = (
    KeepWork
    | QueueKeyWork
    | GroupKeyWork
    | PlanWork
    | BatchRetryWork
    | CheckWork
    | ReserveWork
    | UnreserveWork
)
WorkResult = Any
"""Whatever the work's `execute` returned."""


# Evaluating a Run on a snapshot, without a cycle.


@dataclass(frozen=True, slots=True, kw_only=True)
class Evaluation:
    """What a profile's plugins answer for one Run on one snapshot."""

    best: str | None = None
    """The Pod that they choose."""
    invalid: InvalidRunResult | None = None
    """The plugin that says that the Run can never be placed; then there are no verdicts."""
    verdicts: Mapping[str, Verdict] = field(default_factory=dict)
    """Each Pod's first rejection, None if it is feasible."""
    scored: Mapping[str, PodScores] = field(default_factory=dict)
    """The scores of the feasible Pods."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EvaluationInput:
    """A Run, and the snapshot that it is evaluated on."""

    run: Run
    snapshot: Snapshot
    excluded: Set[str] = frozenset()
    """Pods that turned down a reservation."""
    verdicts: Mapping[str, Verdict] | None = None
    scores: Mapping[str, PodScores] | None = None
    """These two are what a decision kept, because a stateful plugin cannot be asked for it again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EvaluateWork:
    """Work for a driver: evaluate several inputs by one profile. It changes nothing in an engine."""

    profile: Profile
    inputs: tuple[EvaluationInput, ...]

    def execute(self, runners: Runners) -> tuple[Evaluation, ...] | PluginFailure:
        """One evaluation for each input, in order."""
        return _or_failure(
            lambda: tuple([_evaluate(runners.of(self.profile).profile, each) for each in self.inputs])
        )


def _evaluate(profile: Profile, given: EvaluationInput) -> Evaluation:
    """Evaluate with a new runner, so that an old snapshot does not disturb the cycles' result cache."""
    runner, run, snapshot = Runner(profile, records=True), given.run, given.snapshot
    verdicts, scored = given.verdicts, given.scores
    if verdicts is None:
        planned = runner.plan(run, snapshot, given.excluded)
        if isinstance(planned, InvalidRunResult):
            return Evaluation(invalid=planned)
        verdicts, scored = planned.verdicts or {}, planned.scores
    if scored is None:
        scored = runner.scores(run, snapshot, verdicts, given.excluded)
    return Evaluation(best=best_pod(scored), verdicts=verdicts, scored=scored)


@dataclass(frozen=True, slots=True, kw_only=True)
class AnswerWork:
    """Work for a driver: the next slice of an answer (`engine.answers`). It changes nothing in an engine."""

    profile: Profile
    advance: Callable[[Profile], object]
    """Called with the worker's instances of the profile's plugins."""

    def execute(self, runners: Runners) -> object:
        """What `advance` returns, or `PluginFailure`."""
        return _or_failure(lambda: self.advance(runners.of(self.profile).profile))


PluginWork = Work | EvaluateWork | AnswerWork
"""What runs the code of plugins: a step of a cycle, an evaluation, or a slice of an answer."""


def profile_of(work: PluginWork) -> Profile:
    """The profile whose instances a piece of work calls."""
    if isinstance(work, UnreserveWork):
        return work.assumption.profile
    return work.owner if isinstance(work, QueueKeyWork) else work.profile


def plugins_of(work: PluginWork) -> tuple[ActivePlugin, ...]:
    """The plugins that a piece of work may call."""
    if isinstance(work, UnreserveWork | QueueKeyWork):
        return (work.plugin,)
    if isinstance(work, KeepWork):
        # A watchdog finds a hook by its code on the stack. `keep` may have none, so its caller counts.
        hooks = {"keep": Hook(_kept, ())}
        return tuple(replace(one, hooks=hooks) for one in work.profile.plugins if one.name == work.plugin)
    return work.profile.plugins


# Inside.


@contextmanager
def _named(plugin: ActivePlugin, hook: str) -> Iterator[None]:
    """Turn any exception in the block into a `PluginError` that names the plugin."""
    try:
        yield
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        raise plugin_calls.plugin_error(plugin, hook, error) from None


def _or_failure(call: Callable[[], T]) -> T | PluginFailure:
    try:
        return call()
    except PluginError as error:
        return PluginFailure(error)
