"""Finds the values that several labels must have together to reach a part of a plugin's code.

Chance seldom satisfies `kind == "deploy" and env == "prod"`, and all combinations are too many to play. So
this search gives one key after the other a value that notes whether the plugin finds it equal to a text. If
it does, the value stays, and the search goes on with the other keys. It only proposes cases, and reports
nothing.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from typing import Any

from kruntimes_core.testing.conformance.cases import Combination, MetadataKey, Vocabulary, case_with
from kruntimes_core.testing.conformance.hook_rules import check_queue_keys
from kruntimes_core.testing.conformance.trial import Trial

_MOST_PROBES = 400
_MOST_COMBINATIONS = 24
_FILLER = "50"
"""The value of the other keys, for a rule that needs one of them to be present, or to be a number."""


class _NotingText(str):
    """The value of a label or an annotation, which counts the comparisons that it has satisfied."""

    matches = 0

    def __eq__(self, other: object) -> bool:
        # A Run's value always equals that of its Pod here, which says nothing about the plugin's texts.
        return other is self or self._noted(str.__eq__(self, other) is True)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__

    def startswith(self, *arguments: Any) -> bool:
        return self._noted(super().startswith(*arguments))

    def endswith(self, *arguments: Any) -> bool:
        return self._noted(super().endswith(*arguments))

    def lower(self) -> str:
        return self if self.islower() else super().lower()

    def strip(self, characters: str | None = None, /) -> str:
        stripped = super().strip(characters)
        return self if len(stripped) == len(self) else stripped

    def _noted(self, matched: bool) -> bool:
        self.matches += matched
        return matched


def with_combinations(trial: Trial, vocabulary: Vocabulary) -> Vocabulary:
    """Return the vocabulary with the combinations of values that the plugin's comparisons accept."""
    found: dict[Combination, None] = {}
    if len(vocabulary.keys) > 1:
        with trial.unreported() as unreported:
            for combination in _search(unreported, vocabulary):
                found[combination] = None
                if len(found) == _MOST_COMBINATIONS:
                    break
    return replace(vocabulary, combinations=tuple(found))


def _search(trial: Trial, vocabulary: Vocabulary) -> Iterator[Combination]:
    """Yield each combination in which the plugin has accepted the value that was added last."""
    names = {key.name for key in vocabulary.keys}
    words = [word for word in vocabulary.words if word not in names]
    queue: deque[dict[MetadataKey, str]] = deque([{}])
    tried: set[Combination] = set()
    seen_matches: set[tuple[MetadataKey, str, int]] = set()
    while queue:
        accepted = queue.popleft()
        free_keys = [key for key in vocabulary.keys if key not in accepted]
        for key, word, others in product(free_keys, words, ({}, dict.fromkeys(free_keys, _FILLER))):
            text = _NotingText(word)
            values = others | accepted | {key: word}
            combination = tuple(sorted(values.items()))
            if combination in tried:
                continue
            if len(tried) == _MOST_PROBES:
                return
            tried.add(combination)
            _call_hooks(trial, values | {key: text})
            if not text.matches:
                continue
            yield combination
            # A comparison that was not made before lies deeper in the code, so it is followed first.
            if (key, word, text.matches) in seen_matches:
                queue.append(accepted | {key: word})
            else:
                queue.appendleft(accepted | {key: word})
                seen_matches.add((key, word, text.matches))


def _call_hooks(trial: Trial, values: dict[MetadataKey, str]) -> None:
    """Call the hooks for a Run and a Pod that both have these labels and annotations."""
    case = case_with(values)
    check_queue_keys(trial, [case])
    (results,) = trial.play([case])
    # A `reserve` that takes `now` must not be called before the other checks have ended.
    if results.feasible and not trial.takes_now("reserve"):
        (pod,) = results.feasible
        trial.call("reserve", case, pod, state=results.state, dry_run=False)
        trial.call("unreserve", case, pod, state=results.state, dry_run=False, bound=False)
