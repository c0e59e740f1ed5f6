"""What each release offered is still there, and what was stored with it opens. See `freeze.py`."""

import inspect
import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from kruntimes_core import LabelSelector, LabelSet, Reject, Targets, hookimpl
from kruntimes_core.framework.configuration import load_configuration
from kruntimes_core.framework.plugin_registry.checks import check_plugin
from kruntimes_core.lab.offline_plan.manifest_reader import Reader
from kruntimes_core.lab.offline_plan.sources import InputSource
from kruntimes_core.model.decode import Decoder
from kruntimes_core.testing.builders import NOW
from tests.releases import freeze

HERE = Path(__file__).parent
# A wrong result of a release, and the right one. No Pod is large enough for this Run, so waiting cannot help.
CORRECTED = {
    "plan manifests.yaml 4 of 4: train Waiting None InsufficientCapacity": (
        "plan manifests.yaml 4 of 4: train Waiting None PodTooSmall"
    )
}
each_release = pytest.mark.parametrize(
    "release", sorted(file.parent for file in HERE.glob("*/surface.txt")), ids=lambda folder: folder.name
)
each_release_with_a_trace = pytest.mark.parametrize(
    "release", sorted(file.parent for file in HERE.glob("*/trace.csv")), ids=lambda folder: folder.name
)


def frozen(release, *kinds, file="surface.txt"):
    lines = {line for line in (release / file).read_text().splitlines() if line.split()[0] in kinds}
    assert {line.split()[0] for line in lines} >= set(kinds) - {"alert"}
    return lines


def by_run(line):
    """Drop the number of a row in a plan with FairShare. Up to 0.6.0, charges also ordered the Runtimes."""
    return re.sub(r"^(plan supplied.yaml) \d+ ", r"\1 ", line)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    return set(freeze.served_surface(tmp_path_factory.mktemp("served")))


@pytest.fixture(scope="module")
def offered():
    return {*freeze.python_surface(), *freeze.command_surface(), *freeze.chart_surface(HERE.parents[1])}


@each_release
def test_names_flags_and_chart_values_are_kept(release, offered):
    assert frozen(release, "python", "command", "value", "alert") - offered == set()


@pytest.mark.slow
@each_release
def test_routes_checks_and_metrics_are_kept(release, served):
    # The releases have two names for this series. To serve both would falsify the sums that each allowed.
    then = {
        line.replace("=InDoubt", "=OutcomeUnknown") for line in frozen(release, "route", "check", "metric")
    }
    assert then - served == set()


@each_release
def test_every_call_is_still_accepted(release):
    objects = dict(freeze.python_objects())
    for line in frozen(release, "call"):
        title, written = re.fullmatch(r"call (\S+?)\((.*)\)", line).groups()
        today = inspect.signature(objects[title])
        words = [word for word in written.split(", ") if word != "/"]
        names = [word.rstrip("=") for word in words if not word.startswith("*")]
        if title.startswith("hook."):  # a plugin names the arguments that it wants
            assert set(names) <= today.parameters.keys(), line
            continue
        ordered = names[: next((at for at, word in enumerate(words) if word[0] == "*"), len(words))]
        required = {word: None for word in names if word in words}
        today.bind(*ordered, **{name: None for name in required if name not in ordered})
        if "/" not in written:
            today.bind(**required)
            today.bind(**dict.fromkeys(names))
        # A renamed argument keeps its place, and its former name becomes a keyword.
        for former, now in zip(ordered, today.parameters, strict=False):
            assert former == now or today.parameters[former].kind is inspect.Parameter.KEYWORD_ONLY, line


@pytest.mark.slow
@each_release
def test_its_plugin_and_configuration_decide_the_same_on_its_dump(release, tmp_path):
    then = {CORRECTED.get(line, line) for line in frozen(release, "plan", "key", file="plans.txt")}
    assert set(map(by_run, then)) - set(map(by_run, freeze.plans(release, tmp_path))) == set()


@each_release
def test_its_configuration_opens_whole(release):
    text = (release / "config.yaml").read_text()
    read = load_configuration(text, "config.yaml").model_dump(mode="json", by_alias=True, exclude_unset=True)
    assert read == yaml.safe_load(text)


@each_release
def test_its_dump_opens_whole(release):
    text, reader = (release / "dump.json").read_bytes(), Reader(Decoder())
    list(reader.read(InputSource("dump.json", text)))
    reading = reader.reading()
    world = reading.world
    read = [*(one.run for one in world.runs), *(one.pod for one in world.pods)]
    read += [one.workspace for one in world.workspaces]
    assert sorted(one.uid for one in read) == sorted(
        one["metadata"]["uid"] for one in json.loads(text)["items"]
    )
    assert not reading.unreadable


@pytest.mark.slow
@each_release_with_a_trace
def test_its_trace_waits_the_same_and_its_result_can_be_compared(release, tmp_path):
    stored, today = release / "simulation.json", tmp_path / "today.json"
    today.write_text(freeze.simulated_trace(release, tmp_path))
    then, now = (json.loads(file.read_text()) for file in (stored, today))
    assert then["waitSeconds"]["mean"] > 0
    assert {key: now["waitSeconds"][key] for key in then["waitSeconds"]} == then["waitSeconds"]

    comparison = json.loads(freeze.run_with_plugin(release, tmp_path, "compare", stored, today, "-o", "json"))
    figures = comparison["figures"]
    assert comparison["sameWorkload"]
    assert figures["waitSeconds.mean"]["a"] == then["waitSeconds"]["mean"]
    assert figures["byTenant[ci].waitSeconds.max"]["a"] == then["byTenant"][0]["waitSeconds"]["max"]
    assert {name: one for name, one in figures.items() if one["a"] not in (None, one["b"])} == {}


A, B = LabelSelector.parse("a"), LabelSelector.parse("a,b=c")
X, Y, Z = (LabelSet({"name": name}) for name in "xyz")


class Scorer:
    host_api = ">=1,<2"
    best_stays_best = True

    @hookimpl
    def score(self, pod):
        return 0


@pytest.mark.parametrize(
    ("use", "result"),
    [
        (lambda: Reject("No", again_at=NOW), Reject("No", retry_at=NOW)),
        (lambda: replace(Reject("No"), elsewhere=True), Reject("No", pinned_elsewhere=True)),
        (lambda: Reject("No", None, NOW).again_at, NOW),
        (lambda: Reject("No", None, None, True).elsewhere, True),
        (lambda: Targets({X: 1, Y: 1}).differing(Targets({Y: 2, Z: 1})), [Z, X]),
        (lambda: (len(B), frozenset(B)), (2, B.requirements)),
        (lambda: [one in A for one in sorted(B, key=lambda one: one.key)], [True, False]),
        (lambda: (A < B, B <= A, B >= A, A.issubset(B)), (True, False, True, True)),
        (lambda: (B - A, A.requirements | B), (B.requirements - A.requirements, B.requirements)),
        (lambda: (A.requirements == A, A.requirements != A, B.requirements == A), (True, False, False)),
    ],
)
def test_a_former_name_works_and_warns_where_it_is_used(use, result):
    with pytest.warns(DeprecationWarning, match="is deprecated: use") as caught:
        found = use()
    assert found == result
    assert {Path(one.filename).name for one in caught} <= {Path(__file__).name, "dataclasses.py"}


def test_the_former_attribute_of_a_plugin_is_read():
    with pytest.warns(DeprecationWarning, match="best_stays_best"):
        declaration, _ = check_plugin(Scorer())
    assert declaration.normalize_keeps_best


def test_a_selector_as_a_value_does_not_warn():
    assert (bool(A), bool(LabelSelector()), A != B, {A: 1}[LabelSelector(A)]) == (True, False, True, 1)
