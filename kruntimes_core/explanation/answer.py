"""Computes the answer document for a question: calls the plugins and searches for changes that help.

The steps store their results in `_Findings`. They put the competing Runs in order, survey the Pods, and
derive the decision that a cycle would make now. For a waiting Run, they then search for suggestions, look for
signs of a long wait, and count the missing Pods. `Answer._document` turns the findings into the document.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.decisions import (
    HOST,
    INSUFFICIENT_CAPACITY,
    PLUGIN_ERROR,
    WRITE_FAILED,
    Decision,
    Outcome,
    Tier,
    Uid,
    decision_document,
    plugin_document,
    tier_of,
)
from kruntimes_core.explanation.advice import Facts, action_label
from kruntimes_core.explanation.answer_format import (
    AnswerDocument,
    BasisDocument,
    HelpDocument,
    PastDecisionDocument,
    PodGroupDocument,
    SurveyedCandidateDocument,
)
from kruntimes_core.explanation.answer_reading import waiting_helps
from kruntimes_core.explanation.backlog import Backlog, backlog_of
from kruntimes_core.explanation.candidates import candidate_groups, surveyed_candidates, with_errors
from kruntimes_core.explanation.changes import (
    AddPod,
    Change,
    Job,
    Situation,
    StartTargets,
    WaitUntil,
    WithoutPlugin,
)
from kruntimes_core.explanation.competition import RunStandings
from kruntimes_core.explanation.missing_pods import all_heartbeats_stale, count_missing_pods, waiting_now
from kruntimes_core.explanation.obstacles import Obstacles, ObstacleSearch
from kruntimes_core.explanation.question import QUEUED, WAITS, BasisSource, Question, seconds_since_deletion
from kruntimes_core.explanation.queue_document import selector_text
from kruntimes_core.explanation.queue_format import MissingPodsDocument
from kruntimes_core.explanation.replay import QueueTooLongError, Replay, Replays
from kruntimes_core.explanation.slices import Sliced
from kruntimes_core.explanation.suggestions import HelpSearch, Suggestion
from kruntimes_core.explanation.summary import explanation, help_notes, summary, watched_cause
from kruntimes_core.explanation.survey import (
    Survey,
    Surveyor,
    in_time,
    stateful_plugins,
    unasked_blockers,
)
from kruntimes_core.explanation.what_if import WhatIf, check_known
from kruntimes_core.framework.plugin_registry import CAPACITY
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import BASE_COMPLETION, waiting_text
from kruntimes_core.model.kept_values import Watched
from kruntimes_core.model.messages import InputError, counted, object_hint, similar_object
from kruntimes_core.model.metadata import is_retired
from kruntimes_core.model.pausing import Pausing
from kruntimes_core.model.pod import Unavailability
from kruntimes_core.model.run import DISCARDED_AFFINITY, Phase
from kruntimes_core.model.times import format_time

ANSWER_API_VERSION = "kruntimes.io/answer/v1"
MOST_CANDIDATES = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class AnswerOptions:
    """What a user can choose about an answer.

    pod: list only this Pod among the candidates.
    all_pods: list every Pod, and not only the best `MOST_CANDIDATES`.
    what_if: changes that the answer assumes.
    """

    pod: str | None = None
    all_pods: bool = False
    what_if: WhatIf = field(default_factory=WhatIf)


@dataclass(slots=True)
class _Findings:
    """The intermediate results of one answer, which its steps fill in."""

    decision: Decision
    situation: Situation
    survey: Survey = field(default_factory=Survey)
    candidates: list[SurveyedCandidateDocument] = field(default_factory=list)
    groups: list[PodGroupDocument] = field(default_factory=list)
    suggestions: list[Suggestion] = field(default_factory=list)
    complete: bool = True
    new_pod_fits: bool = False
    """See `Facts`."""
    outdated: bool = False
    """See `Facts`."""
    crowded: bool = False
    """Whether a replay was given up, because too many Runs go first."""
    backlog: Backlog = field(default_factory=Backlog)
    first: list[Allocation] = field(default_factory=list)
    """The Runs that start before this one in a what-if. `situation` has them on their Pods already."""
    missing_pods: MissingPodsDocument | None = None
    obstacles: Obstacles = field(default_factory=Obstacles)


class Answer(Sliced[AnswerDocument]):
    """The computation of one answer document.

    It calls no stateful plugin, and no plugin that has failed for the Run.
    """

    def __init__(
        self, question: Question, options: AnswerOptions, uid: Uid = str, assumed: WhatIf | None = None
    ) -> None:
        """Check the options against the question, and apply their what-if. No plugin is called yet.

        assumed: changes that are part of the question already, because a whole plan was made with them.

        Raises `InputError` if `options` mentions a Pod or plugin that the Run's Runtime does not have, or has
        a what-if for a Run that is invalid or whose affinity the engine has discarded.
        """
        self._question = question
        self._options = options
        self._uid = uid
        self._changes = options.what_if.changes
        self._assumed = (*(assumed.changes if assumed else ()), *self._changes)
        for pod in (options.pod, *(added.like for added in options.what_if.pods)):
            if mismatch := question.runtime_mismatch(pod):
                raise InputError(mismatch)
        options.what_if.check([question.profile], question.situation.snapshot.pods)
        changed = question.situation.after(*self._changes)
        if options.pod is not None:
            check_known(options.pod, changed.snapshot.pods, f"the Runtime {changed.run.runtime} has no Pod")
        self._stateful = [name for name in stateful_plugins(question.profile) if name not in changed.without]
        self._watched = changed.snapshot.watched.without(changed.without)
        self._lacking = list(dict.fromkeys(one.plugin for one in self._watched.all_missing))
        """The plugins whose watched objects are missing. Such a plugin blocks every Run of its profile."""
        self._unasked = unasked_blockers(question.profile, self._stateful).difference(self._lacking)
        changed = _with_watched(changed, self._watched)
        self._situation = changed.after(*map(WithoutPlugin, self._stateful))
        if self._changes and not self._asks_plugins:
            invalid = question.seen.invalid
            why = (
                invalid.message if invalid else "an affinity this large is kept only while the Run is Pending"
            )
            raise InputError(f"cannot try changes on the Run {changed.run.name}: {why}")

    def without_plugins(self, problem: str) -> AnswerDocument:
        """Return a document made from the engine's records alone, ignoring the options.

        problem: why the plugins could not be called. It becomes the only note of `help`.
        """
        plain = Answer(self._question, AnswerOptions(), self._uid)
        document = plain._document(_Findings(self._question.decision, plain._situation, complete=False))
        document["help"]["notes"] = [f"the plugins could not be asked: {problem}"]
        return document

    # Asking the plugins

    def _compute(self, instances: Profile) -> Pausing[AnswerDocument]:
        found = _Findings(self._question.decision, self._situation)
        if self._asks_plugins:
            replays = Replays(Surveyor(instances), lambda: self.hurried)
            yield from self._line_up(replays, found)
            errors = yield from self._survey(replays.surveyor, found)
            found.decision = self._decide(found, errors)
            if found.decision.outcome in WAITS:
                yield from self._search(replays, found, errors)
            if (
                found.decision.outcome is Outcome.WAITING
                and found.decision.reason != QUEUED
                and not (self._lacking or found.outdated)
            ):
                yield from self._find_obstacles(replays.surveyor, found)
                yield from self._count_pods(Replays(replays.surveyor, replays.hurried), found)
            chosen = found.decision.pod.name if found.decision.pod is not None else None
            found.survey = with_errors(found.survey, chosen, errors)
            found.candidates = yield from surveyed_candidates(found.survey, chosen)
            found.groups = yield from candidate_groups(found.candidates)
        return self._document(found)

    @property
    def _asks_plugins(self) -> bool:
        """Whether to call the plugins, rather than make the answer from the engine's records alone."""
        seen = self._question.seen
        made = self._question.decision
        if seen.invalid is not None or self._situation.run.affinity is DISCARDED_AFFINITY:
            return False
        if self._changes or self._options.pod:
            return True
        if made.outcome is Outcome.SCHEDULED:
            return seen.active or made.snapshot is not None
        return made.outcome not in (Outcome.CANCELLED, Outcome.IGNORED)

    @property
    def _on_record(self) -> bool:
        """Whether there is no what-if, and the recorded decision was made with the present profile."""
        return not self._changes and self._question.decision.profile is self._question.profile

    def _line_up(self, replays: Replays, found: _Findings) -> Pausing[None]:
        """Store in `found` the Runs that compete with this one, and the holds that it must respect.

        In a what-if, the Runs that would start before this one are placed first.
        """
        question = self._question
        run = found.situation.run
        found.backlog = yield from backlog_of(question.waiters, question.standing, self._unasked, run.uid)
        if self._options.what_if.without:
            found.backlog = found.backlog.after_reload()
        if self._changes and found.backlog.lines:
            yield from self._let_others_go_first(replays, found)
        group = ProfileDependencies.of(replays.surveyor.runner(found.situation.without).profile).group_of(run)
        found.situation = replace(found.situation, holds=found.backlog.holds_against(run, group))

    def _let_others_go_first(self, replays: Replays, found: _Findings) -> Pausing[None]:
        """Replay the queue under a what-if until this Run finds a Pod, or no other Run does.

        Updates the snapshot and the backlog in `found`, and records the Runs that were placed.
        """
        replay = Replay.of(replays, found.situation, found.backlog)
        try:
            yield from replay.settle()
        except QueueTooLongError:
            found.complete = False
            found.crowded = True
        except PluginError as error:  # The survey will get the same error, and report it.
            in_time(error)
        found.situation = replace(found.situation, snapshot=replay.snapshot)
        found.first, found.backlog = replay.placed, replay.rest()

    def _find_obstacles(self, surveyor: Surveyor, found: _Findings) -> Pausing[None]:
        """Store in `found` what can keep the Run waiting for long."""
        waits = (one for one in found.suggestions if all(change.job is Job.WAIT for change in one.changes))
        search = ObstacleSearch(self._question, surveyor, found.situation, found.survey, found.backlog)
        found.obstacles = yield from search.obstacles(found.first, next((one.first for one in waits), None))
        if not self._assumed:  # A what-if may change the order of the queue.
            found.obstacles.passed_because_of = self._question.passed_because_of
            found.obstacles.queue_plugin = self._question.queue_plugin

    def _count_pods(self, replays: Replays, found: _Findings) -> Pausing[None]:
        """Store in `found` how many more Pods would place the Runtime's waiting Runs."""
        now = found.situation
        stays = found.decision.plugin in self._unasked
        backlog = found.backlog if stays else found.backlog.including(now.run)
        waiting = (yield from waiting_now(self._question.waiters, now.snapshot)) - len(found.first)
        found.missing_pods = yield from count_missing_pods(
            replays, now.snapshot, now.without, backlog, waiting
        )

    def _survey(self, surveyor: Surveyor, found: _Findings) -> Pausing[list[PluginError]]:
        """Store a survey of the Pods in `found`, and return the errors of the plugins that failed.

        Plugins whose watched objects are missing are left out. When a plugin fails, the survey starts again
        without it.
        """
        error = found.decision.error
        errors = [error] if error and error.plugin not in self._options.what_if.without else []
        recorded = {} if self._changes else self._question.recorded
        start = _with_watched(found.situation, self._watched.without(self._lacking))
        start = start.after(*map(WithoutPlugin, self._lacking))
        for _ in range(len(surveyor.profile.plugins) + 1):
            found.situation = start.after(*(WithoutPlugin(one.plugin) for one in errors))
            try:
                found.survey = yield from surveyor.survey(found.situation, recorded)
                break
            except PluginError as failure:
                errors.append(in_time(failure))
        if self._on_record:
            found.survey.complete_from(found.decision)
        return errors

    def _decide(self, found: _Findings, errors: list[PluginError]) -> Decision:
        """Return the decision that the document shows.

        For a waiting Run or a what-if, this is derived from the survey, as a cycle would decide now.
        Otherwise it is the recorded decision. The recorded decision also stays if the survey finds a Pod but
        cannot repeat what a stateful plugin or `reserve` did.
        """
        made = self._question.decision
        run = found.situation.run
        snapshot = found.situation.snapshot
        survey = found.survey
        open_now = bool(self._changes) or made.outcome is Outcome.WAITING
        new = Decision(run=run, snapshot=snapshot, outcome=Outcome.WAITING, reason=QUEUED)
        if open_now and (missing := self._watched.missing):
            text = waiting_text(missing.completion, run.runtime)
            snapshot = replace(snapshot, watched=self._watched)
            return replace(new, snapshot=snapshot, reason=missing.reason, message=text, plugin=missing.plugin)
        if (no := survey.invalid) and (open_now or made.outcome is Outcome.FAILED):
            return replace(
                new, outcome=Outcome.FAILED, reason=no.reason, message=no.message, plugin=no.plugin
            )
        if not open_now:
            return made
        if errors:
            first = errors[0]
            return replace(
                new, outcome=Outcome.BACKOFF, reason=PLUGIN_ERROR, error=first, plugin=first.plugin
            )
        if message := survey.waiting_message(run.runtime):
            said = replace(new, reason=message.reason, message=message.text, plugin=message.plugin)
            return replace(said, permanent=message.permanent)
        if not self._changes and (self._stateful or made.turned_down):
            return made
        if survey.best is None:
            return replace(
                new, reason=INSUFFICIENT_CAPACITY, message=waiting_text(BASE_COMPLETION, run.runtime)
            )
        if not self._changes or found.crowded:
            return new if self._changes else self._queued_or_outdated(found, new)
        return replace(new, outcome=Outcome.SCHEDULED, reason="Assigned", pod=snapshot.pods[survey.best])

    def _queued_or_outdated(self, found: _Findings, queued: Decision) -> Decision:
        """Return `queued`, unless the Run still waits for a rejection that its plugin no longer gives."""
        now = Counter((no.plugin, no.reject.reason) for no in found.survey.rejected.values())
        for (name, reason), number in self._question.rejections.items():
            if number > now[name, reason]:
                plugin = next(one for one in self._question.profile.plugins if one.name == name)
                found.outdated, text = True, waiting_text(plugin.reasons[reason], queued.run.runtime)
                return replace(queued, reason=reason, message=text, plugin=name)
        return queued

    def _search(self, replays: Replays, found: _Findings, errors: list[PluginError]) -> Pausing[None]:
        """Store in `found` the sets of changes that would place the Run.

        Each set begins by disabling the plugins that fail or lack objects, and by waiting out a retry delay.
        Nothing is searched if the Run waits because of a failed write, or if a broken plugin checks capacity
        and so cannot be disabled.
        """
        made = found.decision
        plugins = replays.surveyor.profile.plugins
        dispensable = {plugin.name for plugin in plugins if CAPACITY not in plugin.provides}
        broken = dict.fromkeys([*self._lacking, *(error.plugin for error in errors)])
        if made.reason == WRITE_FAILED.reason or not dispensable.issuperset(broken):
            return
        first: list[Change] = [*map(WithoutPlugin, broken)]
        if made.until is not None and made.error is None:
            first.append(WaitUntil(made.until))
        question = self._question
        recorded = {} if self._changes else question.recorded
        # Runs that end can lift a rejection for capacity, but nothing is known to lift the others.
        refused = {pod: no.reject.retry_at for pod, no in recorded.items() if no.plugin in dispensable}
        situation = replace(found.situation, refused=refused).after(*first)
        allocations = (*question.allocations, *found.first)
        backlog = found.backlog.after_reload() if broken else found.backlog
        search = HelpSearch(replays, backlog, situation, found.survey, allocations, question.ended)
        suggestions = yield from search.suggestions()
        whole = (replace(one, changes=(*first, *one.changes)) for one in suggestions)
        found.suggestions = [one for one in whole if one.changes]
        found.complete &= search.complete
        found.crowded |= search.crowded
        found.new_pod_fits = search.gave_up_on_new_pods

    # The document

    def _document(self, found: _Findings) -> AnswerDocument:
        """Build the document from the findings. The sentences come last, because they read the other keys."""
        question = self._question
        made = found.decision
        tier = {QUEUED: None, WRITE_FAILED.reason: Tier.ERROR}.get(made.reason, tier_of(made))
        document: AnswerDocument = {
            "apiVersion": ANSWER_API_VERSION,
            "now": format_time(question.now),
            "summary": "",
            "explanation": {"sentences": [], "actions": []},
            **decision_document(made, lambda uid: self._uid(uid) or None, tier is Tier.NEVER),
            "phase": question.seen.phase.name.title(),
            "tier": tier.value if tier else None,
            "plugin": made.plugin or (HOST if tier or made.until else None),
            "error": made.error.with_place if made.error else None,
            "since": format_time(question.since) if question.since else None,
            "ahead": None if self._changes else question.ahead,
            "expectedStartSeconds": None,
            "request": dict(sorted(found.situation.run.request.items())),
            "whatIf": [change.document() for change in self._assumed],
            "help": self._help(found),
            "missingPods": found.missing_pods,
            **(RunStandings() if self._changes else question.competition).document(question.now),
            "pods": len(found.situation.snapshot.pods),
            "funnel": list(found.survey.funnel()),
            "groups": found.groups,
            "candidates": self._listed(found.candidates),
            "history": list(self._history()),
            "basis": self._basis(found),
        }
        if question.pod_problem and not self._changes:
            document["reason"], document["tier"] = question.pod_problem, Tier.ERROR.value
            document["plugin"] = HOST
        if not self._assumed and waiting_helps(document) and not found.obstacles.blocked:
            document["expectedStartSeconds"] = question.expected_start_seconds
        for suggestion in document["help"]["suggestions"]:
            suggestion["action"] = action_label(document, suggestion)
        document["explanation"] = explanation(document, self._facts(found))
        document["summary"] = summary(document["explanation"])
        document["help"]["notes"] = [
            *self._foreign_pods(),
            *self._missing(found),
            *self._first(found),
            *help_notes(document),
        ]
        return document

    def _help(self, found: _Findings) -> HelpDocument:
        """Return the key `help`, still without its notes and the suggestions' actions."""
        reserving = {plugin.name for plugin in self._question.profile.implementing("reserve")}
        left_out = {*self._stateful, *reserving} - set(self._options.what_if.without)
        # The record of a placement has the results of all plugins.
        all_shown = self._on_record and found.decision.outcome is Outcome.SCHEDULED
        return {
            "suggestions": [one.document() for one in found.suggestions],
            "leftOut": [] if all_shown else sorted(left_out),
            "complete": found.complete,
            "queueTooLong": found.crowded,
            "notes": [],
        }

    def _first(self, found: _Findings) -> Iterator[str]:
        """Yield a note about the Runs that would start before this one in a what-if, if there are any."""
        if found.first:
            others = f" and {counted(len(found.first) - 1, 'other Run')}" if found.first[1:] else ""
            yield f"{found.first[0].run_name}{others} would start before it"

    def _foreign_pods(self) -> Iterator[str]:
        """Return a note for each added Pod that copies a Pod of another Runtime than the Run's.

        This is no error, because a whole plan may add Pods to any Runtime.
        """
        models = dict.fromkeys(change.like for change in self._assumed if isinstance(change, AddPod))
        return filter(None, map(self._question.runtime_mismatch, models))

    def _facts(self, found: _Findings) -> Facts:
        """Return what the sentences need besides the document."""
        question = self._question
        runtime = found.situation.run.runtime
        pods = found.situation.snapshot.pods
        staying = (pod for pod in pods.values() if pod.unavailable is not Unavailability.TERMINATING)
        replicas = sum(pod.name not in question.ended and not is_retired(pod.labels) for pod in staying)
        changes = (change for suggestion in found.suggestions for change in suggestion.changes)
        targets = next((change.selectors for change in changes if isinstance(change, StartTargets)), ())
        if found.decision.outcome is not Outcome.WAITING or found.outdated:
            return Facts(
                replicas,
                stale_heartbeats=question.stale_heartbeats,
                outdated=found.outdated,
                missing_targets=targets,
                deleted_seconds=None
                if self._changes
                else seconds_since_deletion(question.seen, question.now),
            )
        rejecting = next((one for one in question.profile.plugins if one.name == found.decision.plugin), None)
        admit = rejecting.hooks.get("admit") if rejecting else None
        never = tier_of(found.decision) is Tier.NEVER
        return Facts(
            replicas,
            None if pods else similar_object(runtime, question.runtimes),
            watched_cause(rejecting, found.survey.watch_reads) if rejecting else None,
            admit is not None and "usage" in admit.names,
            found.new_pod_fits,
            limits_tenants=rejecting is not None and rejecting.group_label is not None,
            larger_runtimes=question.larger_runtimes(found.situation.run) if never else None,
            obstacles=found.obstacles,
            deleted_uids={name: self._uid(uid) for name, uid in question.deleted_uids.items()},
            stale_heartbeats=question.stale_heartbeats,
            missing_targets=targets,
            all_stale=all_heartbeats_stale(pods.values()),
            advertised=frozenset().union(*{pod.capacity for pod in pods.values()}),
        )

    def _missing(self, found: _Findings) -> Iterator[str]:
        """Yield notes about a Runtime without Pods, and about affinity targets that do not exist."""
        run = found.situation.run
        snapshot = found.situation.snapshot
        runtimes = self._question.runtimes
        if found.decision.outcome is not Outcome.WAITING:
            return
        if runtimes and not snapshot.pods:
            yield f"no Pod has the Runtime {run.runtime}{object_hint(run.runtime, sorted(runtimes))}"
        for selector in (term.selector for term in run.affinity.required):
            if not snapshot.targets.matching(selector) and not run.labels.satisfies(selector):
                yield f"no active Run matches {selector_text(selector)}: start one, or check the labels"

    def _listed(self, candidates: list[SurveyedCandidateDocument]) -> list[SurveyedCandidateDocument]:
        """Return the candidates that the options ask for: one Pod, all Pods, or the best ones."""
        if self._options.pod is not None:
            return [one for one in candidates if one["pod"] == self._options.pod]
        return candidates if self._options.all_pods else candidates[:MOST_CANDIDATES]

    def _history(self) -> Iterator[PastDecisionDocument]:
        """Yield the Run's past decisions, each with the time for which it was valid."""
        history = self._question.history
        seen = self._question.seen
        last_until = self._question.now if seen.active or seen.phase is Phase.PENDING else None
        for (at, outcome, reason, pod, woken_by), later in zip(history, [*history[1:], None], strict=False):
            until = later[0] if later else last_until
            yield {
                "at": format_time(at),
                "outcome": outcome.value,
                "reason": reason,
                "pod": pod,
                "wokenBy": woken_by and str(woken_by),
                "seconds": max(round((until - at).total_seconds(), 3), 0.0) if until else None,
            }

    def _basis(self, found: _Findings) -> BasisDocument:
        question = self._question
        return {
            "source": question.source.value,
            "at": format_time(found.situation.snapshot.now),
            "profile": question.profile.name,
            "plugins": [plugin_document(plugin) for plugin in question.profile.plugins],
            "notes": list(self._basis_notes(found)),
        }

    def _basis_notes(self, found: _Findings) -> Iterator[str]:
        """Yield notes about what the answer cannot show, and about failed writes and missing permissions."""
        question = self._question
        made = self._question.decision
        if made.outcome is Outcome.SCHEDULED and made.snapshot is None:
            why = "its record is no longer kept" if question.tried else "placed before this scheduler began"
            shown = ": the Pods are shown as they are now, without this Run" if found.candidates else ""
            yield (why if question.source is BasisSource.HOST else "placed before this plan") + shown
        elif made.outcome is Outcome.SCHEDULED and made.profile is not question.profile:
            yield "placed before the configuration was reloaded: filters and scores are the present ones"
        if made.outcome is Outcome.SCHEDULED and (
            failing := found.situation.without - self._situation.without - set(self._lacking)
        ):
            yield f"not shown, because of an error in this explanation: {', '.join(sorted(failing))}"
        if found.candidates:
            for missing in self._watched.all_missing:
                if missing.plugin != made.plugin or missing is not self._watched.missing:
                    yield f"one plugin was not asked, because the scheduler waits for {missing.completion}"
        if question.write_failure and made.reason != WRITE_FAILED.reason:
            yield f"the last write of its status failed: {question.write_failure}"
        if found.situation.run.workspace and found.situation.snapshot.workspaces_forbidden:
            yield "an operator must let the scheduler list and watch persistentworkspaces"
        if self._situation.run.affinity is DISCARDED_AFFINITY:
            yield "no plugin was asked: an affinity this large is kept only while the Run is Pending"


def _with_watched(situation: Situation, watched: Watched) -> Situation:
    if watched is situation.snapshot.watched:
        return situation
    return replace(situation, snapshot=replace(situation.snapshot, watched=watched))
