"""A survey: every filter on every Pod, and the scores of the Pods that pass.

A plan, in contrast, stops filtering a Pod at its first rejection.

A survey pauses after each Pod, so that its driver can place Runs in between. It shares no cache with plans.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from kruntimes_core.engine.answers.changes import Situation
from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY, NONE_TURNED_DOWN, PodRejection
from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import ActivePlugin, PluginError, Profile
from kruntimes_core.framework.runtime import InvalidRunResult, PodScores, Runner, WaitingMessage, plugin_calls
from kruntimes_core.framework.runtime.prefilter import PreFilters, PreFilterState
from kruntimes_core.framework.runtime.waiting_message import choose_waiting_message
from kruntimes_core.model.pod import RuntimePod, shortage

T = TypeVar("T")
Pausing = Generator[None, None, T]
"""Computes a value, and yields wherever its driver may pause it."""

FilterAnswer = Reject | PluginError | None


@dataclass(slots=True)
class Survey:
    """What the plugins of a profile say about one situation."""

    filters: tuple[ActivePlugin, ...] = ()
    """All filters in order, also those that were not called."""
    without: frozenset[str] = frozenset()
    answers: dict[str, dict[str, FilterAnswer]] = field(default_factory=dict)
    """By Pod, and by filter in order."""
    rejected: dict[str, PodRejection] = field(default_factory=dict)
    """The rejection that counts for each Pod: of the first filter, else of a `reserve` or of the host."""
    scoring: Profile = field(default_factory=Profile)
    scores: Mapping[str, PodScores] = field(default_factory=dict)
    invalid: InvalidRunResult | None = None

    @property
    def best(self) -> str | None:
        """The Pod that a plan chooses."""
        return min(self.scores, key=lambda pod: (-self.scores[pod].total, pod), default=None)

    def waiting_message(self, runtime: str) -> WaitingMessage | None:
        """Why the Run waits; None if a Pod passes all filters."""
        places = {plugin.name: place for place, plugin in enumerate(self.filters)}
        kinds = []
        for answers in self.answers.values():
            plugin, reject = _first_no(answers)
            if not isinstance(reject, Reject):
                return None
            kinds.append((places[plugin], (reject.reason, reject.pinned_elsewhere, reject.retry_at)))
        return choose_waiting_message(self.filters, kinds, runtime)

    def funnel(self) -> Iterator[dict[str, Any]]:
        """For each filter, how many Pods pass it alone, and how many pass it and all before it."""
        left = set(self.answers)
        for plugin in self.filters:
            noes = {pod: no for pod, said in self.answers.items() if (no := said.get(plugin.name))}
            left -= noes.keys()
            reasons = Counter(no.reason if isinstance(no, Reject) else "PluginError" for no in noes.values())
            yield {
                "plugin": plugin.name,
                "alone": None if plugin.name in self.without else len(self.answers) - len(noes),
                "after": len(left),
                "reasons": dict(reasons.most_common()),
            }


class Surveyor:
    """Asks the plugins of one profile about situations. It never calls `reserve` or `queue_key`."""

    def __init__(self, profile: Profile) -> None:
        """profile: with the instances of the thread that runs the surveys."""
        self.profile = profile
        self._prefilters: dict[frozenset[str], PreFilters] = {}
        self._filters = [
            (place, plugin, plugin_calls.positional(plugin.hooks["filter"], plugin_calls.FILTER))
            for place, plugin in enumerate(profile.plugins)
            if "filter" in plugin.hooks
        ]

    def survey(
        self, situation: Situation, recorded: Mapping[str, PodRejection] = NONE_TURNED_DOWN
    ) -> Pausing[Survey]:
        """Ask every filter about every Pod. Raises `PluginError` where a plan would fail.

        recorded: by Pod, rejections of the last cycle that a survey cannot reproduce.
        """
        state = self.prefilter(situation)
        if isinstance(state, InvalidRunResult):
            return Survey(invalid=state)
        found = Survey(self.profile.implementing("filter"), situation.without)
        for name in sorted(situation.snapshot.pods):
            pod, kept = situation.snapshot.pods[name], recorded.get(name)
            found.answers[name] = answers = dict(self._answers(situation, state, pod, kept))
            plugin, no = _first_no(answers)
            if isinstance(no, PluginError):
                raise no
            if rejection := (PodRejection(plugin, no) if no else kept or _no_room(situation, pod)):
                found.rejected[name] = rejection
            yield
        found.scoring = self._only(situation, "score", "normalize")
        if len(found.rejected) < len(found.answers):
            runner = Runner(found.scoring, records=True)
            _, found.scores = runner.explain(situation.run, situation.snapshot, found.rejected.keys())
        return found

    def prefilter(self, situation: Situation) -> PreFilterState | InvalidRunResult:
        """The states of the plugins. Raises `PluginError`."""
        if situation.without not in self._prefilters:
            self._prefilters[situation.without] = PreFilters(self._only(situation, "filter", "reserve"))
        return self._prefilters[situation.without].run(situation.run, situation.snapshot)

    def passes(self, situation: Situation, state: PreFilterState, pod: RuntimePod) -> bool:
        """Whether one Pod has room, and passes all filters."""
        return pod.fits(situation.run.request) and not any(
            no for _, no in self._answers(situation, state, pod)
        )

    def _answers(
        self, situation: Situation, state: PreFilterState, pod: RuntimePod, kept: PodRejection | None = None
    ) -> Iterator[tuple[str, FilterAnswer]]:
        for place, plugin, call in self._filters:
            if plugin.name in situation.without:
                if kept is not None and kept.plugin == plugin.name:
                    yield plugin.name, kept.reject
                continue
            answer: FilterAnswer
            try:
                given = call(pod, state.states[place], situation.run, situation.snapshot)
                answer = plugin_calls.check_rejection(plugin, given)
            except BaseException as error:  # noqa: BLE001 - a filter may rely on those before it
                answer = in_time(plugin_calls.plugin_error(plugin, "filter", error))
            yield plugin.name, answer

    def _only(self, situation: Situation, *hooks: str) -> Profile:
        """The profile with `prefilter` and these hooks alone. Plugins keep their places."""

        def reduced(plugin: ActivePlugin) -> ActivePlugin:
            wanted = () if plugin.name in situation.without else ("prefilter", *hooks)
            return replace(
                plugin, hooks={name: hook for name, hook in plugin.hooks.items() if name in wanted}
            )

        return Profile(plugins=tuple(map(reduced, self.profile.plugins)))


def in_time(error: PluginError) -> PluginError:
    """Return the error, or raise it if the call timed out: no plugin may be called after that."""
    if error.overtime:
        raise error
    return error


def _first_no(answers: Mapping[str, FilterAnswer]) -> tuple[str, FilterAnswer]:
    return next(((plugin, no) for plugin, no in answers.items() if no is not None), ("", None))


def _no_room(situation: Situation, pod: RuntimePod) -> PodRejection | None:
    """The host's own check, which counts where no filter knows capacity."""
    lack = shortage(pod, situation.run.request)
    return PodRejection(None, Reject(INSUFFICIENT_CAPACITY, lack)) if lack else None
