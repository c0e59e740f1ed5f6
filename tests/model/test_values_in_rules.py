"""The natural way to read a value in a rule is right, or is refused."""

from copy import deepcopy
from dataclasses import replace
from fractions import Fraction

import pytest
import yaml

from kruntimes_core import Reject, Usage, can_be_advertised, hookimpl, parse_amount
from kruntimes_core.framework.runtime.run_reads import RunReads
from kruntimes_core.framework.runtime.state_equality import share_key
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.encode import encode_pod, encode_run
from kruntimes_core.model.pod import undrained
from kruntimes_core.output.documents import write_yaml
from kruntimes_core.testing import Cluster, make_pod, make_run, make_targets, pod_object, run_object
from kruntimes_core.testing.builders import NOW

WEB = {"app": "web"}


def cluster_with(**hooks):
    """Return a cluster with one Pod of eight slots, and a plugin that has these hooks."""
    marked = {name: hookimpl(hook) for name, hook in hooks.items()}
    cluster = Cluster()
    cluster.enable(type("Rule", (), {"host_api": ">=1,<2", "reasons": {"No": "no"}, **marked}))
    cluster.pods("py-0", runs=8)
    return cluster


def no_if(condition):
    return Reject("No") if condition else None


LIMITS_OF_TWO = {
    "a loop": {"filter": lambda self, pod: no_if(sum(one == WEB for one in pod.targets) >= 2)},
    "len": {"filter": lambda self, pod: no_if(len(pod.targets) >= 2)},
    "len in prefilter": {
        "prefilter": lambda self, targets: len(targets),
        "filter": lambda self, state: no_if(state >= 2),
    },
}


@pytest.mark.parametrize("hooks", LIMITS_OF_TWO.values(), ids=LIMITS_OF_TWO)
def test_a_limit_of_two_places_two_runs_with_equal_labels(hooks):
    cluster = cluster_with(**hooks)
    assert [cluster.place(name, labels=WEB).pod for name in "abcd"] == ["py-0", "py-0", None, None]


@pytest.mark.parametrize(
    "read", [lambda t: t[WEB], lambda t: t.get(WEB), lambda t: t.keys(), lambda t: t.values(), dict]
)
def test_targets_are_no_mapping(read):
    with pytest.raises(TypeError, match=r"one entry for each Run.*targets\.items\(\)"):
        read(make_targets([WEB, WEB]))


@pytest.mark.parametrize(
    ("quantity", "amount"), [("1.2Gi", Fraction(6 * 2**30, 5)), ("500m", Fraction(1, 2)), ("1.5Ki", 1536)]
)
def test_parse_amount_is_exact(quantity, amount):
    assert parse_amount(quantity) == amount
    assert type(parse_amount(quantity)) is type(amount)


@pytest.mark.parametrize("quantity", ["-1m", "8Ei", "1K", None])
def test_parse_amount_refuses_what_is_no_amount(quantity):
    with pytest.raises(ValueError, match=r"negative|too large|not a .*quantity"):
        parse_amount(quantity)


# Resources that no Pod can advertise

GPU = "nvidia.com/gpu"
RESOURCE_LOOKUPS = {
    "free": lambda name: make_pod().free(name),
    "capacity": lambda name: name in make_pod().capacity,
    "usage": lambda name: make_pod(usage={"runs": 1}).usage.get(name, 0),
    "request": lambda name: make_run().request.get(name),
    "a sum": lambda name: Usage().changed_by(WEB, make_run().request, 1).of("app", "web").get(name),
    "an empty sum": lambda name: Usage().of("app", "web").get(name),
    "the sum without a label": lambda name: Usage().of("app", "").get(name),
}


@pytest.mark.parametrize("lookup", RESOURCE_LOOKUPS.values(), ids=RESOURCE_LOOKUPS)
def test_only_a_name_from_a_request_may_be_one_that_no_pod_can_advertise(lookup):
    assert not lookup("gpu")
    with pytest.raises(LookupError, match=r"no Pod can advertise .*such as 'gpu'"):
        lookup(GPU)
    (requested,) = set(make_run(request={GPU: 1}).request) - {"runs"}
    assert not lookup(requested)


@pytest.mark.parametrize(("name", "can"), [("x" * 54, True), ("x" * 55, False), (GPU, False), ("a-", False)])
def test_a_pod_can_advertise_what_can_end_the_key_of_an_annotation(name, can):
    assert can_be_advertised(name) is can


def test_a_loop_over_a_request_leaves_the_run_waiting_for_a_larger_pod():
    cluster = cluster_with(
        prefilter=lambda self, request, snapshot: sum(
            pod.free(name) for pod in snapshot.pods.values() for name in request
        ),
        filter=lambda self, state: None,
    )
    assert cluster.place("a", request={GPU: 1}).reason == "PodTooSmall"
    assert cluster.place("b").pod == "py-0"


def test_a_name_from_a_request_is_written_as_yaml(capfd):
    write_yaml(dict(make_run(request={GPU: 1, "runs": 1}).request))
    assert yaml.safe_load(capfd.readouterr().out) == {GPU: 1, "runs": 1}


# Annotations that were left out

LARGE = {"large": "x" * 5_000, "small": "x"}
MANY = {f"name-{number}": "x" * 5_000 for number in range(1_000)} | {"large": "x" * 5_000}


def decoded_run(annotations):
    return Decoder().run(run_object(metadata={"annotations": annotations}))


def decoded_pod(annotations):
    return Decoder().pod(pod_object(annotations=annotations))


def view_of(annotations):
    return RunReads().view(decoded_run(annotations).run, "Rule")


HOLDERS = {
    "a Run": lambda given: decoded_run(given).run,
    "a Pod": lambda given: decoded_pod(given).pod,
    "an undrained Pod": lambda given: undrained(decoded_pod(given).pod),
    "a view": view_of,
    "a changed view": lambda given: replace(view_of(given), attempt=2),
    "a copy": lambda given: deepcopy(decoded_run(given).run),
    "a dumped Run": lambda given: Decoder().run(encode_run(decoded_run(given), NOW)).run,
    "a dumped Pod": lambda given: Decoder().pod(encode_pod(decoded_pod(given), NOW)).pod,
}


@pytest.mark.parametrize("holder", HOLDERS.values(), ids=HOLDERS)
def test_an_annotation_that_was_left_out_does_not_read_as_absent(holder):
    annotations = holder(LARGE).annotations
    assert (annotations["small"], annotations.get("other"), list(annotations)) == ("x", None, ["small"])
    for cut in (annotations, holder(MANY).annotations or {}):
        for lookup in (cut.get, cut.__getitem__, cut.__contains__):
            with pytest.raises(LookupError, match="'large' cannot be read"):
                lookup("large")


def test_the_names_that_were_left_out_are_limited_too():
    observation = decoded_pod(MANY)
    assert len(str(encode_pod(observation, NOW))) < 2_000
    assert not observation.pod.drained


def test_a_run_that_lost_an_annotation_shares_nothing_with_one_that_lacks_it():
    cut, plain = decoded_run(LARGE).run, decoded_run({"small": "x"}).run
    assert plain != cut
    assert share_key(cut.annotations) != share_key(decoded_run(LARGE | {"b": "x" * 5_000}).run.annotations)
    reads = RunReads()
    assert reads.view(plain, "Rule").annotations.get("large") is None
    assert reads.key(cut) != reads.key(plain)


def test_a_rule_fails_only_for_the_run_whose_annotation_it_cannot_read():
    cluster = cluster_with(filter=lambda self, run: no_if(run.annotations.get("large")))
    with pytest.raises(Exception, match="'large' cannot be read"):
        cluster.place("a", annotations=LARGE)
    assert cluster.place("b", annotations={"other": "x" * 5_000}).pod == "py-0"
