"""A filter cannot tell its view from the Run, and Runs get equal keys only if it cannot tell them apart."""

import copy
import dataclasses
import json
import pickle
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from enum import StrEnum

import pytest

from kruntimes_core import LabelSelector, LabelSet, Reject, Run
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.framework.runtime.run_reads import RunReads
from kruntimes_core.testing.builders import make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin

RUN = dataclasses.replace(make_run("r"), labels={"pool": "a", "job": "1"}, annotations={"note": "x"})
CHANGES = {
    "name": {"name": "other", "uid": "other"},
    "pool": {"labels": {"pool": "b", "job": "1"}},
    "job": {"labels": {"pool": "a", "job": "2"}},
    "no labels": {"labels": {}},
    "note": {"annotations": {"note": "y"}},
    "timeout": {"timeout": timedelta(seconds=5)},
}
POOL = {"pool", "no labels"}
LABELS = {"pool", "job", "no labels"}
EVERYTHING = set(CHANGES)


class Key(StrEnum):
    POOL = "pool"


def in_a_thread(run):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(lambda: run.labels["pool"]).result()


def matched(run):
    match run:
        case Run(labels={"pool": pool}):
            return pool
    return None


# Each use of a Run, with the changes after which the other Run must have another key.
USES = {
    "isinstance": (lambda run: (isinstance(run, Run), isinstance(run.labels, LabelSet)), set()),
    "get": (lambda run: (run.labels.get("pool"), run.labels.get("missing", 7)), POOL),
    "item": (lambda run: run.labels["pool"], POOL),
    "in": (lambda run: "pool" in run.labels, POOL),
    "enum": (lambda run: run.labels.get(Key.POOL), POOL),
    "selector": (lambda run: run.labels.satisfies(LabelSelector.parse("pool=a")), POOL),
    "matches": (lambda run: LabelSelector.parse("pool").matches(run.labels), POOL),
    "format": (lambda run: "{pool}".format_map(run.labels), POOL),
    "thread": (in_a_thread, POOL),
    "bool": (lambda run: bool(run.labels), {"no labels"}),
    "annotation": (lambda run: (run.annotations or {}).get("note"), {"note"}),
    "property": (lambda run: run.longest_stay, {"timeout"}),
    "match": (matched, LABELS),
    "no key": (lambda run: run.labels.get(None), LABELS),
    "many keys": (lambda run: [run.labels.get(f"key-{number}") for number in range(33)], LABELS),
    "len": (lambda run: len(run.labels), LABELS),
    "dict": (lambda run: json.dumps(dict(run.labels)), LABELS),
    "items": (lambda run: run.labels.items() <= {"pool": "a", "job": "1"}.items(), LABELS),
    "equal": (lambda run: (run.labels == RUN.labels, RUN.labels == run.labels), LABELS),
    "equal to a dict": (lambda run: run.labels == {"pool": "a", "job": "1"}, LABELS),
    "hash of labels": (lambda run: {RUN.labels: 1}[run.labels], LABELS),
    "repr of labels": (lambda run: repr(run.labels), LABELS),
    "copy of labels": (lambda run: copy.deepcopy(run.labels), LABELS),
    "name": (lambda run: run.name, EVERYTHING),
    "uid": (lambda run: run.uid, EVERYTHING),
    "equal Run": (lambda run: (run == RUN, RUN == run, hash(run)), EVERYTHING),  # noqa: SIM300
    "repr": (repr, EVERYTHING),
    "asdict": (dataclasses.asdict, EVERYTHING),
    "replace": (lambda run: dataclasses.replace(run, attempt=2), EVERYTHING),
    "pickle": (lambda run: pickle.loads(pickle.dumps(run)), EVERYTHING),  # noqa: S301
    "copy": (lambda run: type(copy.copy(run)), EVERYTHING),
}


@pytest.mark.parametrize("case", USES)
def test_a_view_gives_what_the_run_gives_and_the_key_has_just_what_was_read(case):
    use, telling_apart = USES[case]
    reads = RunReads()

    assert use(reads.view(RUN, "Rule")) == use(RUN)

    others = {name: dataclasses.replace(RUN, **{"uid": name} | change) for name, change in CHANGES.items()}
    assert {name for name, other in others.items() if reads.key(other) != reads.key(RUN)} == telling_apart


def test_a_match_that_the_labels_have_cached_is_a_read_too():
    selector = LabelSelector.parse("pool=a")
    RUN.labels.satisfies(selector)
    reads = RunReads()

    reads.view(RUN, "Rule").labels.satisfies(selector)

    assert reads.key(dataclasses.replace(RUN, labels={})) != reads.key(RUN)


def plan(**hooks):
    plugin = fake_plugin("Rule", reasons=["No"], **hooks)
    return Runner(Profile(plugins=(plugin,))).plan(RUN, make_snapshot(make_pod("a")))


def test_the_outcome_says_which_plugin_has_read_the_name():
    assert plan(filter=lambda run: Reject("No", run.name)).split_by == ("Rule", "name")
    assert plan(filter=lambda run: Reject("No", run.labels["pool"])).split_by is None


@pytest.mark.parametrize(
    ("mistake", "problem"),
    [
        (lambda run: run.metadata, "no attribute 'metadata'; use an attribute such as run.labels"),
        (lambda run: run["pool"], "'Run' object is not subscriptable"),
        (lambda run: run.labels.pool, "'LabelSet' object has no attribute 'pool'"),
        (lambda run: run.annotations.pool, "'FrozenMap' object has no attribute 'pool'"),
        (lambda run: run.labels["zone"], "KeyError: 'zone'"),
        (lambda run: setattr(run, "attempt", 2), "cannot assign to field 'attempt'"),
    ],
)
def test_a_mistake_is_described_as_with_a_real_run(mistake, problem):
    with pytest.raises(PluginError, match=problem):
        plan(filter=mistake)
