"""Finds a rule that looks up the Run that it judges in a watch of Runs, and does not wait for it.

The scheduler may get a new Run before the plugin's watch does, and the lookup then finds nothing.
"""

from __future__ import annotations

from collections.abc import Sequence

from kruntimes_core.model.run import Phase
from kruntimes_core.model.watch import Watch
from kruntimes_core.testing.conformance.cases import Vocabulary
from kruntimes_core.testing.conformance.trial import NO_RESULT, CaseResults, Trial
from kruntimes_core.testing.conformance.watch_rules import check_keep
from kruntimes_core.testing.conformance.watched_objects import Sample, samples


def misses_late_runs(trial: Trial, played: Sequence[CaseResults], name: str, vocabulary: Vocabulary) -> bool:
    """Return whether the hooks look up their Run in the watch `name`, unless they wait until it is there."""
    watch = trial.plugin.watches[name]
    if watch.resource != "runs.kruntimes.io":
        return False
    keys = {key for _, watch_name, key in trial.reads if watch_name == name}
    looked_up = [results for results in played if keys & _keys_of_case(results)]
    if not looked_up or not _has_runs_under_their_own_keys(trial, watch, vocabulary):
        return False
    missing = [results for results in looked_up if not results.case.about_objects]
    if any(results.feasible or results.state is NO_RESULT for results in missing):
        return True
    # The rule waits, and would wait for ever for a Run that `keep` leaves out.
    kept = [sample for sample, _ in check_keep(trial, watch, Vocabulary())]
    return any(_is_pending(sample) and sample not in kept for sample in samples(watch, (), ()))


def _has_runs_under_their_own_keys(trial: Trial, watch: Watch, vocabulary: Vocabulary) -> bool:
    """Return False if the watch has an index of something else, such as the name of a Run's parent."""
    if watch.index is None:
        return True
    kept = check_keep(trial, watch, vocabulary)
    return any(value[watch.index] in _keys_of_sample(sample) for sample, value in kept)


def _keys_of_case(results: CaseResults) -> set[str]:
    run = results.case.run
    return {f"{run.namespace}/{run.name}", run.name, run.uid}


def _keys_of_sample(sample: Sample) -> set[str]:
    metadata = sample.decoded()["metadata"]
    return {f"{metadata['namespace']}/{metadata['name']}", metadata["name"], metadata["uid"]}


def _is_pending(sample: Sample) -> bool:
    return sample.decoded().get("status", {}).get("phase") in (None, Phase.PENDING)
