"""The Runs and Pods with which a plugin is checked: ordinary ones, and odd ones that the API allows.

Pods are idle, full, overcommitted, unavailable, retired or without a Node, or have a capacity of 2.5 or
2^63-1. They are new or old, or lack a creation time. Runs lack labels, a creation time, their workspace or
any Pods, or have a name of 253 characters.

A hook that reads the label `priority` shows its mistakes only if that label is there. So the objects carry
the keys that the hooks were seen to look up or to search by a prefix, with odd values and with the texts of
the plugin's own code and arguments. If a hook reads `namespace`, `runtime` or `node`, these texts are tried
as such names too.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from fractions import Fraction
from itertools import cycle
from random import Random
from typing import Any

from kruntimes_core.model.active_runs import ActiveRun
from kruntimes_core.model.fields import is_dns_1035_label, is_label_value, is_qualified_name
from kruntimes_core.model.frozen import FrozenMap
from kruntimes_core.model.kept_values import KeptDict
from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import Capacity, RuntimePod, Unavailability
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.selectors import LabelSelector, LabelSet, Operator, Requirement
from kruntimes_core.model.snapshot import Snapshot
from kruntimes_core.model.workspace import WorkspacePhase
from kruntimes_core.testing.builders import (
    NOW,
    make_affinity,
    make_pod,
    make_run,
    make_snapshot,
    make_workspace,
    matching,
)
from kruntimes_core.testing.conformance.platform_samples import OLD_AGE, pod_samples
from kruntimes_core.testing.conformance.watched_objects import Texts

_LARGEST = 2**63 - 1
_ODD_VALUES = ("1", "0", "50", "high", "true", "", "1.5", "nan", "9" * 63)
_MISSING_WORKSPACE = make_workspace(
    "missing", uid="", runtime="", phase=WorkspacePhase.MISSING, bound_pod=None
)
_MOST_KEYS = 8
_MOST_WORDS = 16
_MIXTURES = 12
_RANDOM_PODS = 3
_STAYS = ((None, False), (timedelta(hours=1), False), (None, True))
"""The timeout of a Run on a Pod, and whether it is a function."""

_Variant = tuple[str, dict[str, Any]]
"""A description of what is special about an object, and the arguments for its builder."""


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The keys that a plugin looks up, and the texts that it may compare values with."""

    labels: tuple[str, ...] = ()
    annotations: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    words: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    """The names to try for namespaces, Runtimes and nodes."""
    fields: tuple[str, ...] = ()
    """The keys for the labels, annotations and data of watched objects."""

    @property
    def values(self) -> list[str]:
        """The values with which each key is tried."""
        return list(dict.fromkeys([*_ODD_VALUES, *self.words]))

    @classmethod
    def of(cls, keys: Collection[tuple[type, str]], texts: Sequence[str], attributes: set[str]) -> Vocabulary:
        """Build the vocabulary from what was observed in the calls of a plugin.

        keys: the keys that it looked up, each with the type of the mapping.
        texts: the strings in its code and its arguments.
        attributes: the names of the attributes that its code reads.
        """
        # A hook that scans keys for a prefix, such as `acme.io/`, makes no lookup that we could observe.
        searched = [f"{text}x" for text in texts if "/" in text and text[-1] in "/.-"]
        keys = [*keys, *((kind, key) for key in searched for kind in (LabelSet, FrozenMap))]
        legal = [
            (kind, key) for kind, key in keys if is_qualified_name(key) and key not in ("runtime", "runs")
        ]

        def looked_up_in(*kinds: type) -> tuple[str, ...]:
            return _first_distinct(_MOST_KEYS, (key for kind, key in legal if kind in kinds))

        # Annotations and usage are both a plain FrozenMap, so its keys are tried as both.
        resources = looked_up_in(Request, Capacity, FrozenMap)
        words = _first_distinct(_MOST_WORDS, (text for text in texts if text and is_label_value(text)))
        names = _valid_names(texts) if attributes & {"namespace", "runtime", "node"} else ()
        labels = looked_up_in(LabelSet)
        annotations = looked_up_in(FrozenMap)
        # A `keep` may return all labels, in which a hook then looks.
        fields = looked_up_in(Texts, FrozenMap, KeptDict)
        return cls(labels, annotations, resources, words if legal else (), names, fields)


def _valid_names(texts: Iterable[str]) -> tuple[str, ...]:
    """Select the texts that are valid names. A prefix such as `spot-`, or a suffix, is completed first."""
    completed = (re.sub("^(?=-)|(?<=-)$", "x", text) for text in texts)
    return _first_distinct(_MOST_WORDS, filter(is_dns_1035_label, completed))


def _first_distinct(number: int, texts: Iterable[str]) -> tuple[str, ...]:
    # An interned string is the same object as a hook's constant, and its copy is not: that exposes `is`.
    return tuple(map(sys.intern, dict.fromkeys(texts)))[:number]


@dataclass(frozen=True, slots=True)
class Case:
    """One Run with the Pods that it may choose from.

    For the example in a finding, `about` describes the Run, and `about_pods` describes each Pod by its name.
    """

    number: int
    run: Run
    pods: tuple[RuntimePod, ...]
    snapshot: Snapshot
    about: str
    about_pods: Mapping[str, str]
    about_objects: str = ""
    """A description of the objects that the plugin's watches have kept values of, if there are any."""

    @property
    def arguments(self) -> dict[str, Any]:
        """The arguments of hooks that follow from the Run and the snapshot."""
        run = self.run
        snapshot = self.snapshot
        workspace = snapshot.workspaces.get(run.workspace, _MISSING_WORKSPACE) if run.workspace else None
        return {
            "run": run,
            "namespace": run.namespace,
            "runtime": run.runtime,
            "request": run.request,
            "labels": run.labels,
            "affinity": run.affinity,
            "workspace": workspace,
            "targets": snapshot.targets,
            "snapshot": snapshot,
            "now": snapshot.now,
        }

    def later(self, delay: timedelta) -> Case:
        """Return the same case at a later time."""
        return replace(self, snapshot=replace(self.snapshot, now=self.snapshot.now + delay))

    def example(self, pod: RuntimePod | None = None) -> str:
        """Describe the Run, the given Pod and the watched objects, as the example of a finding."""
        parts = (f"a Run {self.about}", pod and f"a Pod {self.about_pods[pod.name]}", self.about_objects)
        return "; ".join(part for part in parts if part)


def make_cases(vocabulary: Vocabulary) -> list[Case]:
    """Build the cases for a plugin, the plainest first. Equal vocabularies give equal cases."""
    rng = Random(0)  # noqa: S311 - test data
    marked = list(_metadata_variants(vocabulary, rng))
    runs = list(_run_variants(vocabulary))
    pods = _build_pods(*_pod_variants(vocabulary), *marked)
    rising_loads = _build_pods(*(_busy_variant(number, 200) for number in (0, 1, 2, 3, 100, 101, 199)))
    pairs = [
        (runs[0], pods[:1]),
        (runs[0], pods),
        (runs[0], rising_loads),
        (("whose Runtime has no Pods", {}), []),
    ]
    for about, fields in marked:
        busy = {"capacity": {"runs": 8}, "usage": {"runs": 3}, "targets": [fields.get("labels", {})] * 3}
        alike = _build_pods((about, fields), (f"{about} and 3 such Runs", fields | busy))
        pairs.append(((about, fields), [pods[0], *alike, *rng.sample(pods, _RANDOM_PODS)]))
    pairs += [(run, [*pods[:4], *rng.sample(pods, _RANDOM_PODS)]) for run in runs[1:]]
    for name in vocabulary.names:
        scope = {"namespace": name, "runtime": name}
        about = f"on the node {name!r}"
        on_node = [
            (f"{about} {load}", fields | scope | {"node": name})
            for load, fields in (_busy_variant(0, 2), _busy_variant(1, 2))
        ]
        pairs.append(((f"whose namespace and Runtime are {name!r}", scope), _build_pods(*on_node)))
    return [_build_case(number, *pair) for number, pair in enumerate(pairs)]


def _build_pods(*variants: _Variant) -> list[tuple[str, RuntimePod]]:
    """Build the Pod of each variant, and pair it with its description."""
    return [
        (about, make_pod(**{"node": "node-1", "runs": active_runs(fields.get("usage", {})), **fields}))
        for about, fields in variants
    ]


def active_runs(usage: Mapping[str, int]) -> list[ActiveRun]:
    """Return one Run for each slot in `usage`. The first also requests the other resources."""
    slots = usage.get("runs", 0)
    started = NOW - timedelta(minutes=1)
    requests = [Request({**usage, "runs": 1}), *[Request({"runs": 1})] * (slots - 1)] if slots else []
    return [
        ActiveRun(request=request, started=started, longest_stay=timeout, function=function)
        for request, (timeout, function) in zip(requests, cycle(_STAYS))
    ]


def _build_case(number: int, run: _Variant, variants: Sequence[tuple[str, RuntimePod]]) -> Case:
    """Build a case from a Run and its Pods. The time moves on by five hours with each `number`."""
    elapsed = timedelta(hours=5 * number)
    # Names and UIDs repeat from case to case, as those of Pods that change do. Each Pod keeps its age.
    pods = [
        replace(
            pod,
            name=pod.name.replace("py-0", f"py-{index}"),
            uid=f"uid-py-{index}",
            created=pod.created and pod.created + elapsed,
        )
        for index, (_, pod) in enumerate(variants)
    ]
    phases = (WorkspacePhase.PENDING, WorkspacePhase.LOST, WorkspacePhase.UNKNOWN)
    unbound = [make_workspace(phase.name.lower(), phase=phase, bound_pod=None) for phase in phases]
    now = NOW + elapsed
    about_pods = {pod.name: about for pod, (about, _) in zip(pods, variants, strict=True)}
    fields: dict[str, Any] = {"name": f"run-{number}", "created": now} | run[1]
    built = make_run(**fields)
    workspaces = [
        workspace
        for workspace in (make_workspace("bound"), *unbound)
        if workspace.namespace == built.namespace
    ]
    snapshot = make_snapshot(
        *pods, namespace=built.namespace, runtime=built.runtime, workspaces=workspaces, now=now
    )
    usage = snapshot.usage
    for pod in pods:  # all Runs on one of these Pods have the same labels
        if pod.targets:
            usage = usage.changed_by(next(iter(pod.targets)), pod.usage, 1)
    return Case(number, built, tuple(pods), replace(snapshot, usage=usage), run[0], about_pods)


def _metadata_variants(vocabulary: Vocabulary, rng: Random) -> Iterator[_Variant]:
    """Yield variants with the plugin's labels and annotations, for both Runs and Pods.

    First all keys have the same value, then each key stands alone, and then the values are mixed. Last come
    annotations with values that no label can have.
    """
    keys = [("labels", key) for key in vocabulary.labels]
    keys += [("annotations", key) for key in vocabulary.annotations]
    values = vocabulary.values
    if keys:
        yield from (_metadata_variant(dict.fromkeys(keys, value)) for value in values)
    if len(keys) > 1:
        yield from (_metadata_variant({key: values[0]}) for key in keys)
        yield from (_metadata_variant({key: rng.choice(values) for key in keys}) for _ in range(_MIXTURES))
    for key in vocabulary.annotations:
        yield from (_metadata_variant({("annotations", key): value}) for value in ("-1", "{ü\n"))


def _metadata_variant(values: Mapping[tuple[str, str], str]) -> _Variant:
    """Build a variant from values whose keys are `("labels", key)` or `("annotations", key)`."""
    fields: dict[str, Any] = {}
    for (kind, key), value in sorted(values.items()):
        fields.setdefault(kind, {})[key] = value
    return "with " + " and ".join(f"the {kind} {given}" for kind, given in fields.items()), fields


def _run_variants(vocabulary: Vocabulary) -> Iterator[_Variant]:
    yield "without labels", {}
    yield _metadata_variant({("labels", "app"): "web", ("labels", "example.com/empty"): ""})
    for resource in dict.fromkeys(("runs", "cpu", *vocabulary.resources)):
        for amount in (2, _LARGEST):
            yield f"that requests {resource}={amount}", {"request": {resource: amount}}
    yield "that requests a resource that no Pod has", {"request": {"example.com/none": 1}}
    yield "without a creation time", {"created": None}
    yield "created by a clock that is ahead", {"created": NOW + timedelta(days=365)}
    yield "created ten years ago", {"created": NOW - timedelta(days=3650)}
    yield "in its attempt 100", {"attempt": 100}
    yield "named 'x'", {"name": "x"}
    yield "with a name of 253 characters", {"name": "r." * 126 + "r"}
    for workspace in ("bound", "pending", "lost", "unknown", "missing"):
        yield f"whose workspace is {workspace}", {"workspace": workspace}
    web = matching(app="web")
    no_app = LabelSelector([Requirement("app", Operator.DOES_NOT_EXIST)])
    yield "with required affinity", {"affinity": make_affinity(required=[web])}
    yield "with required anti-affinity", {"affinity": make_affinity(required_anti=[web, no_app])}
    yield (
        "with 33 preferred terms",
        {"affinity": make_affinity(preferred=[(100, web)] * 32, preferred_anti=[(1, no_app)])},
    )
    yield "with a timeout of 30 s", {"timeout": 30}
    yield "with a timeout of 292 years", {"timeout": 292 * 365 * 86_400}
    yield "with a timeout and 3 attempts", {"timeout": 30, "max_attempts": 3}
    yield "that is a function with a timeout", {"timeout": 30, "function": True}


def _pod_variants(vocabulary: Vocabulary) -> Iterator[_Variant]:
    resources = list(dict.fromkeys(("runs", "cpu", *vocabulary.resources)))
    yield "that is idle, with only the label runtime", {}
    yield (
        "with 1 of 8 of each resource in use",
        {
            "capacity": dict.fromkeys(resources, 8),
            "usage": dict.fromkeys(resources, 1),
            "targets": [{"app": "web"}],
            "node": "node-2",
        },
    )
    yield "with 2**63-1 of each resource", {"capacity": dict.fromkeys(resources, _LARGEST)}
    yield "with 2.5 of each resource", {"capacity": dict.fromkeys(resources, Fraction(5, 2))}
    yield from (_busy_variant(*load) for load in ((0, 1), (1, 3), (2, 2), (3, 2), (150, 1000)))
    yield (
        "that uses a resource that it no longer advertises",
        {"usage": {"runs": 1, "gone": 1}, "targets": [{}]},
    )
    yield "named 'py-7d9f8b-x2k4q'", {"name": "py-7d9f8b-x2k4q"}
    yield from ((f"that is unavailable ({why})", {"unavailable": why}) for why in Unavailability)
    yield "that has no node yet", {"node": None, "unavailable": Unavailability.NOT_RUNNING}
    samples = pod_samples()
    for about, runs in (("that is ready", 0), ("that is retired", 0), ("that is retired", 1)):
        metadata = samples[f"a Runtime Pod {about}"]["metadata"]
        load, fields = _busy_variant(runs, 4)
        yield f"{about}, {load}", fields | {name: metadata[name] for name in ("labels", "annotations")}
    yield "that is ten years old", {"created": NOW - OLD_AGE}
    yield "created by a clock that is ahead", {"created": NOW + timedelta(minutes=1)}
    yield "without a creation time", {"created": None}


def _busy_variant(runs: int, slots: int) -> _Variant:
    fields = {"capacity": {"runs": slots}, "usage": {"runs": runs} if runs else {}, "targets": [{}] * runs}
    return f"with {runs} of {counted(slots, 'Run')}", fields
