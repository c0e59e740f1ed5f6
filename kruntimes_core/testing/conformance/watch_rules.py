"""Checks the watches of a plugin.

Each `keep` is called with sample objects. The values that it returns are then stored under the keys that the
hooks were seen to look up, so that the hooks are also checked with lookups that find something.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from kruntimes_core.framework.profile import Hook
from kruntimes_core.model.kept_values import (
    KeepFailure,
    KeptValues,
    Watched,
    checked_for_index,
    frozen_value,
    same_value,
)
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.watch import (
    CORE_WITHOUT_NAMESPACE,
    Watch,
    misspelt_resource,
    object_key,
    wrong_version,
)
from kruntimes_core.testing.conformance.cases import Case, Vocabulary
from kruntimes_core.testing.conformance.platform_samples import OLD_POD
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.trial import NO_RESULT, Trial, brief
from kruntimes_core.testing.conformance.watched_objects import (
    Sample,
    has_known_fields,
    is_namespaced,
    samples,
)

_Kept = list[tuple[Sample, Any]]
"""The samples of which `keep` kept something, each with its value."""
_MOST_OFFSETS = 64
"""Runs have hundreds of samples. Each goes to `keep`, but the hooks need not see them all."""
_LONGEST_ROW = 3
_KEEP_LESS_ADVICE = (
    "return only the fields that the hooks need: each change of the value wakes the Runs that read it"
)


def check_versions(trial: Trial) -> None:
    """Warn of a watch of a version or resource that the platform lacks. It would stop the whole profile."""
    for name, watch in trial.plugin.watches.items():
        problem = wrong_version(watch)
        if problem is not None:
            advice = f"leave version out of the watch {name}"
            trial.report.warn(Check.LOAD, trial.own.location_of(watch.keep), problem, advice)
            continue
        similar = misspelt_resource(watch)
        if similar is not None:
            problem = f"the platform has no resource {watch.resource}"
            trial.report.warn(Check.LOAD, trial.own.location_of(watch.keep), problem, f"write {similar}")


def check_keys(trial: Trial) -> None:
    """Warn if the keys that hooks look up lack a namespace, or have one although the objects have none."""
    for name, watch in trial.plugin.watches.items():
        keys = _keys_read(trial, name)
        if not keys or watch.index is not None:
            continue
        if is_namespaced(watch) and watch.namespace is None and not any("/" in key for key in keys):
            problem = f"a hook looks up {brief(keys[0])} in the watch {name}, where no key is a bare name"
            advice = f"write the key as namespace/name, such as ops/{keys[0]}, or watch one namespace"
        elif watch.resource in CORE_WITHOUT_NAMESPACE and all("/" in key for key in keys):
            problem = f"a hook looks up {brief(keys[0])} in the watch {name}, where no key has a namespace"
            advice = f"{watch.resource} are in no namespace: write the name alone"
        else:
            continue
        trial.report.warn(Check.OBJECTS, trial.own.location_of(watch.keep), problem, advice)


def with_objects(trial: Trial, cases: Sequence[Case], vocabulary: Vocabulary) -> Iterator[Case]:
    """Check each `keep`, and yield the cases again with a value for each key that the hooks looked up."""
    kept = {name: check_keep(trial, watch, vocabulary) for name, watch in trial.plugin.watches.items()}
    kept = {name: values for name, values in kept.items() if values}
    if not kept:
        return
    # The plain Run gets each value in turn. Then each Run gets the value that equals its label, because
    # filters often compare the two.
    offsets = min(max(map(len, kept.values())), _MOST_OFFSETS)
    plain = [(cases[1], offset, None) for offset in range(offsets)]
    others = [(case, case.number, next(iter(case.run.labels.values()), None)) for case in cases]
    for number, (case, offset, text) in enumerate([*plain, *others], len(cases)):
        chosen = {
            name: _choose(values, offset, text, trial.plugin.watches[name]) for name, values in kept.items()
        }
        about = " and ".join(sample.about for values in chosen.values() for sample, _ in values)
        snapshot = replace(case.snapshot, watched=_watched(trial, chosen))
        yield replace(case, number=number, snapshot=snapshot, about_objects=about)


def with_old_pods(trial: Trial, snapshot: Snapshot) -> Watched:
    """Return the snapshot's kept values, in which each watch of Pods has all of its Pods as old ones."""
    values = dict(snapshot.watched.values)
    for name, watch in trial.plugin.watches.items():
        if watch.resource != "pods" or watch.index is not None:
            continue
        for sample, value in check_keep(trial, watch, Vocabulary()):
            if sample.about == OLD_POD:
                kept = KeptValues(None)
                for pod in snapshot.pods.values():
                    kept = kept.replacing(f"{pod.namespace}/{pod.name}", value)
                values[trial.plugin.name, name] = kept
    return Watched(values)


def _choose(values: _Kept, offset: int, text: str | None, watch: Watch) -> _Kept:
    """Return what a lookup is to find: one value, or with an index a row of one or more."""
    equal = ((sample, value) for sample, value in values if text is not None and sample.text == text)
    others = 0 if watch.index is None else offset % _LONGEST_ROW
    first, *rest = (values[(offset + step) % len(values)] for step in range(1 + others))
    return [next(equal, first), *rest]


def _watched(trial: Trial, chosen: Mapping[str, _Kept]) -> Watched:
    """Build the kept values so that each key which the hooks have looked up finds the chosen ones."""
    values = {}
    for name, found in chosen.items():
        index = trial.plugin.watches[name].index
        sample, value = found[0]
        if index is None:
            by_key = dict.fromkeys([object_key(sample.decoded()), *_keys_read(trial, name)], value)
        else:
            # Hooks look up strings that the values have, so each such string gets objects of its own.
            by_key = {
                f"{row}/{number}": frozen_value({**member, index: row})
                for row in (value[index], *_keys_read(trial, name))
                for number, (_, member) in enumerate(found)
            }
        kept = KeptValues(index)
        for key, member in by_key.items():
            kept = kept.replacing(key, member)
        values[trial.plugin.name, name] = kept
    return Watched(values)


def _keys_read(trial: Trial, watch: str) -> list[str]:
    return [key for _, name, key in trial.reads if name == watch and isinstance(key, str)]


def check_keep(trial: Trial, watch: Watch, vocabulary: Vocabulary) -> _Kept:
    """Check `keep` with each sample, and return the samples that it keeps, each with its value."""
    plugin = replace(trial.plugin, hooks={"keep": Hook(watch.keep, ("obj",))})
    keep_trial = replace(trial, plugin=plugin, lenient=not has_known_fields(watch))
    kept = []
    for sample in samples(watch, vocabulary.fields, vocabulary.values):
        obj = sample.decoded()
        value = keep_trial.call_with("keep", [obj], {}, sample.about)
        if value is not NO_RESULT:
            checked = checked_for_index(value, watch.index)
            if type(checked) is KeepFailure:
                problem, _, advice = checked.problem.rpartition("; ")
                trial.report.fail(
                    Check.ANSWERS, keep_trial.location("keep"), f"keep {problem}", advice, sample.about
                )
            elif value is not None:
                kept.append((sample, value))
        if obj != sample.decoded():
            advice = "build a new value from the fields that the hooks need"
            trial.report.fail(Check.MUTATION, keep_trial.location("keep"), "keep changes its object", advice)
        elif value is not NO_RESULT:
            _check_stability(keep_trial, sample, value)
    return kept


def _check_stability(trial: Trial, sample: Sample, value: Any) -> None:
    """Check that `keep` returns only a part of the object, and the same for a copy or after a heartbeat."""
    again = trial.call_with("keep", [sample.decoded()], {}, sample.about)
    later = trial.call_with("keep", [sample.decoded(later=True)], {}, sample.about)
    location = trial.location("keep")
    if not same_value(value, again):
        if trial.report.passes(Check.PURITY):
            problem = f"keep returns {brief(value)}, then {brief(again)}, for equal objects"
            trial.report.fail(
                Check.DETERMINISM, location, problem, "compute it from the object alone", sample.about
            )
    elif value == sample.decoded():
        trial.report.warn(Check.REUSE, location, "keep returns the whole object", _KEEP_LESS_ADVICE)
    elif not same_value(value, later):
        problem = "what keep returns changes with each heartbeat or resourceVersion of the object"
        trial.report.warn(Check.REUSE, location, problem, _KEEP_LESS_ADVICE, sample.about)
