"""Calls `score` and `normalize`, and chooses the best of the Pods that passed every filter.

A Pod's total is the sum of its normalized scores, each multiplied by its plugin's weight. The highest total
wins, and a tie goes to the smallest name.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any

from kruntimes_core.framework.profile import ActivePlugin, Profile
from kruntimes_core.framework.runtime import plugin_calls
from kruntimes_core.framework.runtime.plan_results import PodScores
from kruntimes_core.framework.runtime.pod_set import bits_of, members
from kruntimes_core.framework.runtime.result_cache import HookCache, PlanInputs, PodResults

# The most raw scores of one scorer that are cached, over all states and Pods: about 120 MB if all differ.
KEPT_RESULTS = 250_000
# Empty levels are kept, because a score often comes back. They are dropped once they outnumber the used
# levels by more than this.
_SPARE_LEVELS = 16

_UNKNOWN = object()
"""The placeholder for a raw score that is not known yet. A plugin can return None, but never this."""

_by_raw = attrgetter("raw")


class _Level:
    """A level: the set of the Pods that have one raw score. It is empty if `pods` is 0."""

    __slots__ = ("pods", "raw")

    def __init__(self, raw: Any) -> None:
        self.raw = raw
        self.pods = 0


class CachedScores(PodResults):
    """One scorer's cached raw scores for one state, and a level (a set of Pods) for each distinct score.

    If only one scorer distinguishes the feasible Pods, and normalizing keeps the best raw score best, then
    the winners are in the highest level that has a feasible Pod. The other levels need not be visited.
    """

    __slots__ = ("_at", "_levels", "_live", "_ordered", "raw")

    most = KEPT_RESULTS

    def __init__(self) -> None:
        super().__init__()
        self.raw: list[Any] = []
        """The raw score at each position. It is out of date if the Pod is due."""
        self._levels: dict[Any, _Level] | None = {}
        """The level for each raw score. It is None once a score could not be hashed."""
        self._at: list[_Level | None] = []
        """The level of the Pod at each position."""
        self._live = 0
        """How many levels have Pods."""
        self._ordered: list[_Level] | None = None
        """The levels from the worst to the best, or None until they are needed."""

    @property
    def comparable(self) -> bool:
        """Whether the Pods are sorted into levels, which requires all raw scores to be hashable."""
        return self._levels is not None

    @staticmethod
    def check(plugin: ActivePlugin, results: list[Any]) -> list[Any]:
        """See `PodResults.check`."""
        return plugin_calls.check_scores(plugin, results)

    def knows(self, position: int, result: Any) -> bool:
        """See `PodResults.knows`."""
        return position < self.size and self.raw[position] is result

    def grow(self, size: int) -> None:
        """See `PodResults.grow`."""
        self.raw.extend([_UNKNOWN] * (size - self.size))
        self._at.extend([None] * (size - self.size))
        self.size = size

    def learn(self, positions: Sequence[int], taken: int, results: list[Any]) -> None:
        """Store the raw scores, and move the Pods to their new levels.

        If hashing or comparing a score raises `TypeError`, levels are no longer used. Any other exception
        discards all stored scores, and is raised again.
        """
        raw = self.raw
        changed = []
        for position, result in zip(positions, results, strict=True):
            if result is not raw[position]:
                raw[position] = result
                changed.append(position)
        if changed and self._levels is not None:
            try:
                self._regroup(self._levels, changed)
            except TypeError:
                self._levels = self._ordered = None
            except BaseException:
                self.__init__()  # type: ignore[misc]
                raise

    def tells_apart(self, among: int) -> bool:
        """Return whether the Pods in the set `among`, which is not empty, differ in their raw scores."""
        if self._live == 1:
            return False
        level = self._at[among.bit_length() - 1]
        return level is None or level.pods & among != among

    def best(self, among: int) -> int:
        """Return the Pods with the highest raw score in the set `among`, which is not empty.

        An exception from comparing their scores is passed on.
        """
        ordered = self._in_order()
        # Search the levels from the best down, unless there are far more levels than Pods in `among`.
        if ordered is not None and len(ordered) <= 4 * among.bit_count():
            for level in reversed(ordered):
                if common := level.pods & among:
                    return common
        positions = members(among)
        best = max([self.raw[position] for position in positions])
        return bits_of([position for position in positions if self.raw[position] == best])

    def _regroup(self, levels: dict[Any, _Level], changed: list[int]) -> None:
        """Move the Pods at the `changed` positions to the levels for their scores, and drop spare levels."""
        found: dict[int, _Level] = {}  # by identity: plugins often give one object, which is slow to hash
        for position in changed:
            raw = self.raw[position]
            level = found.get(id(raw))
            if level is None:
                level = found[id(raw)] = levels.get(raw) or self._new_level(levels, raw)
            before = self._at[position]
            if level is before:
                continue
            bit = 1 << position
            if before is not None:
                before.pods ^= bit
                self._live -= not before.pods
            self._live += not level.pods
            level.pods |= bit
            self._at[position] = level
        if len(levels) > 2 * self._live + _SPARE_LEVELS:
            self._levels = {raw: level for raw, level in levels.items() if level.pods}
            self._ordered = None

    def _new_level(self, levels: dict[Any, _Level], raw: Any) -> _Level:
        level = levels[raw] = _Level(raw)
        if self._ordered is not None:
            try:
                insort(self._ordered, level, key=_by_raw)
            except Exception:  # noqa: BLE001 - a plugin's comparison: see `_in_order`
                self._ordered = None
        return level

    def _in_order(self) -> list[_Level] | None:
        """Return the levels from the worst to the best, or None if there are none to sort or sorting fails.

        That is not an error, because only the scores of the Run's feasible Pods must be comparable.
        """
        if self._ordered is None and self._levels is not None:
            try:
                self._ordered = sorted(self._levels.values(), key=_by_raw)
            except Exception:  # noqa: BLE001 - then only the feasible Pods are compared
                return None
        return self._ordered


class ScoreTable(Mapping[str, PodScores]):
    """The scores of Pods by name. They are stored in columns to save memory, because the journal may keep a
    table for each of its decisions.
    """

    __slots__ = ("_names", "_normalized", "_raw", "_totals")

    def __init__(
        self, names: list[str], raw: list[list[Any]], normalized: list[list[int]], totals: list[int]
    ) -> None:
        """`names` is sorted. `raw` and `normalized` have a column for each scorer, in that order of Pods."""
        self._names, self._raw, self._normalized, self._totals = names, raw, normalized, totals

    @property
    def best(self) -> str:
        """The name of the Pod with the highest total. A tie goes to the smallest name."""
        return self._names[self._totals.index(max(self._totals))]

    def __getitem__(self, name: str) -> PodScores:
        row = bisect_left(self._names, name)
        if self._names[row : row + 1] != [name]:
            raise KeyError(name)
        raw, normalized = (tuple([one[row] for one in columns]) for columns in (self._raw, self._normalized))
        return PodScores(raw, normalized, self._totals[row])

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)


class Scorers:
    """The scorers of one profile."""

    def __init__(self, profile: Profile, reuse: bool = True) -> None:
        scorers = profile.implementing("score")
        self.caches = tuple(HookCache(profile, plugin, "score", CachedScores, reuse) for plugin in scorers)
        self.stateful = any(plugin.stateful for plugin in scorers)
        # Whether raw scores are enough to find a scorer's best Pods: every `normalize` keeps equal scores
        # equal, and gives its highest value only to the best raw score.
        self._by_raw = reuse and all(
            cache.plugin.normalize_keeps_best or "normalize" not in cache.plugin.hooks
            for cache in self.caches
        )

    def best(self, inputs: PlanInputs, scores: Sequence[CachedScores], feasible: int) -> int:
        """Return the position of the best Pod in the set `feasible`, which is not empty.

        `scores` has the cached results of each scorer for this Run, and is updated first. `normalize` is
        skipped if it cannot change the choice. Raises `PluginError`.
        """
        self._update(inputs, scores, feasible)
        if self._by_raw and all(results.comparable for results in scores):
            telling = [place for place, results in enumerate(scores) if results.tells_apart(feasible)]
            if not telling:
                return inputs.pods.first_by_name(feasible)
            if len(telling) == 1:
                return inputs.pods.first_by_name(self._best_raw(telling[0], scores, feasible))
        order = inputs.pods.ordered_by_name(feasible)
        _, totals = self._normalize(inputs, scores, order)
        return order[totals.index(max(totals))]

    def table(self, inputs: PlanInputs, scores: Sequence[CachedScores], feasible: int) -> ScoreTable:
        """Return all scores of the Pods in the set `feasible`, which is not empty. Raises `PluginError`."""
        self._update(inputs, scores, feasible)
        order = inputs.pods.ordered_by_name(feasible)
        normalized, totals = self._normalize(inputs, scores, order)
        raw = [[results.raw[position] for position in order] for results in scores]
        return ScoreTable([inputs.pods.pod(position).name for position in order], raw, normalized, totals)

    def _update(self, inputs: PlanInputs, scores: Sequence[CachedScores], feasible: int) -> None:
        for cache, results in zip(self.caches, scores, strict=True):
            cache.update(results, inputs, feasible)

    def _best_raw(self, place: int, scores: Sequence[CachedScores], among: int) -> int:
        """Return the Pods in `among` with the best raw score of the scorer at index `place`.

        Raises `PluginError` for that scorer if its scores cannot be compared.
        """
        try:
            return scores[place].best(among)
        except BaseException as error:  # noqa: BLE001 - as above
            raise plugin_calls.plugin_error(self.caches[place].plugin, "score", error) from None

    def _normalize(
        self, inputs: PlanInputs, scores: Sequence[CachedScores], order: Sequence[int]
    ) -> tuple[list[list[int]], list[int]]:
        """Return each scorer's normalized scores, and the weighted totals, for the positions in `order`."""
        normalized = []
        totals = [0] * len(order)
        for cache, results in zip(self.caches, scores, strict=True):
            values = _normalized(cache, inputs, [results.raw[position] for position in order])
            weight = cache.plugin.weight
            totals = [total + value * weight for total, value in zip(totals, values, strict=True)]
            normalized.append(values)
        return normalized, totals


def _normalized(scorer: HookCache[CachedScores], inputs: PlanInputs, raw: list[Any]) -> list[int]:
    plugin = scorer.plugin
    hook = plugin.hooks.get("normalize")
    if hook is None:
        return raw
    state = inputs.state.states[scorer.place]
    try:
        normalize = plugin_calls.positional(hook, plugin_calls.NORMALIZE)
        result = normalize(tuple(raw), state, inputs.run, inputs.snapshot)
        return plugin_calls.check_normalized_scores(plugin, result, len(raw))
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        raise plugin_calls.plugin_error(plugin, "normalize", error) from None
