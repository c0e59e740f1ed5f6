"""The effective configuration gives each setting's origin, and loads back with the same meaning."""

from __future__ import annotations

import itertools
import re
from typing import Annotated, Any

import pytest
import yaml
from pydantic import AfterValidator, BaseModel, Field, create_model

from kruntimes_core.framework.configuration import (
    Configuration,
    active_entries,
    build_profiles,
    effective_document,
    effective_settings,
    load_configuration,
)
from kruntimes_core.framework.configuration.arguments import with_defaults
from kruntimes_core.framework.plugin_registry import LoadError

TUNED = """\
plugins:
  disabled: [RunAffinity]
  enabled:
  - {name: LeastLoaded, weight: 7}
  - Zebra
  - name: Zones
    arguments: {label: rack}
profiles:
- name: batch
  runtimes: [torch, jax]
  plugins:
    disabled: ["*"]
    enabled: [LeastLoaded, RuntimePodAvailability]
heartbeatStalenessSeconds: 20.5
backoff:
  maxSeconds: 90
"""
ZONES = """
class {name}:
    on_by_default = False
    class Arguments(BaseModel):
        label: str = "zone"
    def __init__(self, arguments): self.arguments = arguments
    @hookimpl
    def filter(self, pod): return self.arguments
"""


@pytest.fixture
def supplied(environment: Any) -> Any:
    environment.supplied()
    environment.install("Zebra")
    environment.install("Ant")
    environment.install("Zones", ZONES)
    return environment


def load(text: str) -> Configuration:
    return load_configuration(text, "c.yaml")


def test_each_setting_says_where_it_comes_from() -> None:
    found = {one.field: (one.value, one.origin) for one in effective_settings(load(TUNED))}
    assert found["heartbeatStalenessSeconds"] == (20.5, "c.yaml:14")
    assert found["backoff.maxSeconds"] == (90, "c.yaml:16")
    assert found["backoff.initialSeconds"] == (1, "default")
    assert found["allowNoCapacityFilter"] == (False, "default")
    assert found["kind"] == ("SchedulerConfiguration", "default")


def test_a_list_setting_has_its_value_and_origin() -> None:
    found = {one.field: (one.value, one.origin) for one in effective_settings(load("metricsTenants: [ci]"))}
    assert found["metricsTenants"] == (("ci",), "c.yaml:1")
    assert "profiles" not in found


def test_a_value_that_is_given_as_null_is_a_default() -> None:
    found = {
        one.field: one.origin for one in effective_settings(load("sweepIntervalSeconds:\nbackoff: null\n"))
    }
    assert set(found.values()) == {"default"}


def test_the_active_plugins_stand_in_their_order_with_weight_and_place(supplied: Any) -> None:
    found = [
        (one.profile, one.runtimes, one.name, one.weight, one.arguments, one.origin)
        for one in active_entries(load(TUNED), supplied.registry())
    ]
    batch = ("jax", "torch")
    assert found == [
        ("default", None, "RuntimePodAvailability", None, None, "default"),
        ("default", None, "WorkspacePlacement", None, None, "default"),
        ("default", None, "PreferredRunAffinity", 1, None, "default"),
        ("default", None, "LeastLoaded", 7, None, "c.yaml:4"),
        ("default", None, "Zebra", None, None, "c.yaml:5"),
        ("default", None, "Zones", None, {"label": "rack"}, "c.yaml:6"),
        ("default", None, "Ant", None, None, "default"),
        ("batch", batch, "LeastLoaded", 1, None, "c.yaml:13"),
        ("batch", batch, "RuntimePodAvailability", None, None, "c.yaml:13"),
    ]


@pytest.mark.parametrize("text", [TUNED, "", "profiles: [{name: a, runtimes: [x]}]"])
def test_the_effective_configuration_loads_back_the_same_and_relies_on_no_default(
    supplied: Any, text: str
) -> None:
    registry = supplied.registry()
    written = yaml.safe_dump(effective_document(load(text), registry), sort_keys=False)
    supplied.install("Newcomer")
    again = load(written)
    assert decided(again, supplied.registry()) == decided(load(text), registry)
    assert effective_document(again, supplied.registry()) == effective_document(load(text), registry)
    assert {one.origin for one in effective_settings(again)}.isdisjoint({"default"})


def test_a_schedulers_document_disables_no_plugin_that_its_reader_may_lack(supplied: Any) -> None:
    given = load(
        "plugins: {disabled: [RunAffinity, Ant, Zebra]}\n"
        "profiles: [{name: a, runtimes: [x], plugins: {disabled: [RunAffinity, Ant]}}]"
    )
    assert effective_document(given, supplied.registry())["plugins"]["disabled"] == [
        "*",
        "RunAffinity",
        "Zebra",
    ]


def decided(configuration: Configuration, registry: Any) -> tuple[Any, ...]:
    """All that a configuration decides, as the scheduler sees it."""
    profiles = [
        (profile.name, profile.runtimes, [(one.name, one.weight) for one in profile.plugins])
        for profile in build_profiles(configuration, registry).all
    ]
    return profiles, configuration.model_dump(exclude={"plugins", "profiles"})


def test_there_is_no_effective_configuration_if_an_enabled_plugin_is_broken(supplied: Any) -> None:
    supplied.install("Broken", "raise RuntimeError('not today')")
    with pytest.raises(LoadError, match="not today"):
        effective_document(load(""), supplied.registry())


WITH_DEFAULTS = """
import time
from pydantic import Field, SecretStr

class Rule(BaseModel):
    label: str = "zone"
    most: int = Field(3, alias="atMost")

class {name}:
    class Arguments(BaseModel):
        mode: str = "soft"
        rules: list[Rule] = []
        fallback: Rule = Field(default_factory=Rule)
        token: SecretStr = SecretStr("hush")
        seed: int = Field(default_factory=time.monotonic_ns)
        limit: int = Field(0, gt=0)
    def __init__(self, arguments): pass
    @hookimpl
    def filter(self, pod): pass
"""


def test_defaults_of_arguments_are_pinned_unless_secret_computed_or_refused(supplied: Any) -> None:
    supplied.install("Rules", WITH_DEFAULTS)
    given = load("plugins: {enabled: [{name: Rules, arguments: {rules: [{label: rack}]}}]}")
    document = effective_document(given, supplied.registry(), defaults=True)
    (entry,) = (one for one in document["plugins"]["enabled"] if one["name"] == "Rules")
    assert entry["arguments"] == {
        "mode": "soft",
        "rules": [{"label": "rack", "atMost": 3}],
        "fallback": {"label": "zone", "atMost": 3},
    }
    assert given.plugins.enabled[0].arguments == {"rules": [{"label": "rack"}]}
    assert effective_document(load(yaml.safe_dump(document)), supplied.registry(), defaults=True) == document


WITH_ONE_DEFAULT = """
import re
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4
from pydantic import Field

class Array:
    def __eq__(self, other): raise ValueError("ambiguous")

@dataclass(eq=False)
class Record:
    size: int = 1
    __hash__ = None  # so that each validation gets a copy

class Policy(BaseModel):
    costs: defaultdict[str, int] = defaultdict(lambda: 99, gold=1)

@dataclass
class Tiers:
    costs: defaultdict[str, int]

def circle():
    ring = Ring()
    ring.next = ring
    return ring

class Ring(BaseModel):
    next: Any = Field(None, exclude=True)

class Rule(BaseModel):
    value: %s
    other: int = 1
    beside: Any = Field(default_factory=%s)

class {name}:
    class Arguments(Rule):
        rules: list[Rule]
    def __init__(self, arguments): pass
    @hookimpl
    def filter(self, pod): pass
"""
WITH_A_FLAG = "re.Pattern = re.compile('guest', re.I)"


@pytest.mark.parametrize(
    ("field", "beside", "pinned"),
    [
        (WITH_A_FLAG, "int", {}),
        ("dict = dict([(3, 'closed')])", "int", {}),
        ("defaultdict[str, int] = defaultdict(lambda: 99, gold=1)", "int", {}),
        ("Policy = Policy()", "int", {}),
        ("dict[str, list[Policy]] = dict(a=[Policy()])", "int", {}),
        ("Tiers = Tiers(defaultdict(lambda: 99))", "int", {}),
        ("re.Pattern = Field(re.compile('guest', re.I), alias='pattern')", "int", {}),
        ("Any = (1, 2)", "int", {}),
        ("Path = '/srv'", "int", {}),
        ("str = '**********'", "int", {}),
        # Only its JSON shows that this default would change.
        ("Record = Record('2')", "int", {}),
        ("Record = Record(2)", "int", {"value": {"size": 2}}),
        ("re.Pattern = re.compile('(?i)guest')", "int", {"value": "(?i)guest"}),
        ("dict[int, str] = dict([(3, 'closed')])", "int", {"value": {"3": "closed"}}),
        ("tuple[int, int] = (1, 2)", "int", {"value": [1, 2]}),
        # Beside a field that cannot be compared.
        (WITH_A_FLAG, "uuid4", {}),
        (WITH_A_FLAG, "Array", {}),
        (WITH_A_FLAG, "circle", {}),
        ("re.Pattern = Field(re.compile('guest', re.I), alias='pattern')", "uuid4", {}),
        ("Record = Field(Record('2'), alias='record')", "uuid4", {}),
        ("tuple[int, int] = (1, 2)", "uuid4", {"value": [1, 2]}),
    ],
)
def test_a_default_is_pinned_only_if_it_comes_back_equal(supplied, field, beside, pinned):
    supplied.install("Rules", WITH_ONE_DEFAULT % (field, beside))
    given = load("plugins: {enabled: [{name: Rules, arguments: {rules: [{}]}}]}")
    document = effective_document(given, supplied.registry(), defaults=True)
    (entry,) = (one for one in document["plugins"]["enabled"] if one["name"] == "Rules")
    rule = {"other": 1, **pinned}
    assert entry["arguments"] == {**rule, "rules": [rule]}


def test_a_random_field_that_repeats_in_one_row_does_not_keep_other_defaults_out():
    draws = itertools.chain([0, 1], [0, 2], itertools.count(3))

    class Row(BaseModel):
        most: int = 1
        shard: int = Field(default_factory=lambda: next(draws))

    class Arguments(BaseModel):
        rows: list[Row]

    assert with_defaults(Arguments, {"rows": [{}, {}]}) == {"rows": [{"most": 1}, {"most": 1}]}


class NumberedRow(BaseModel, frozen=True):
    pattern: re.Pattern = re.compile("guest", re.I)
    most: int = 1
    number: int = Field(default_factory=itertools.count().__next__)


def rows_after(validator):
    return Annotated[list[NumberedRow], AfterValidator(validator)]


@pytest.mark.parametrize(
    ("kind", "around"),
    [
        (dict[int, NumberedRow], lambda row: {"3": row}),
        (create_model("Outer", row=(NumberedRow, Field(alias="Row"))), lambda row: {"Row": row}),
        (rows_after(lambda rows: rows[::-1]), lambda row: [row, row]),
        (rows_after(lambda rows: {"group": rows}), lambda row: [row]),
        (rows_after(lambda rows: [(row.number, row.pattern) for row in rows]), lambda row: [row]),
        (frozenset[NumberedRow], lambda row: [row] * 8),
    ],
    ids=["converted key", "alias", "reordered", "grouped", "tuples", "set"],
)
def test_a_default_is_compared_wherever_validation_puts_its_row(kind, around):
    arguments = create_model("Arguments", rows=(kind, ...))
    assert with_defaults(arguments, {"rows": around({})}) == {"rows": around({"most": 1})}


def test_rows_whose_comparison_raises_do_not_count_as_equal():
    class Array:
        __hash__ = None

        def __eq__(self, other):
            raise ValueError("ambiguous")

        def __repr__(self):
            return "the same JSON each time"

    class Row(BaseModel):
        # It comes first, so that comparing two rows raises before it reaches the pattern.
        weights: Any = Field(default_factory=Array)
        pattern: re.Pattern = re.compile("guest", re.I)
        most: int = 1

    arguments = create_model("Arguments", rows=(list[Row], ...))
    assert with_defaults(arguments, {"rows": [{}]}) == {"rows": [{"most": 1}]}


def test_a_default_that_a_validator_changes_is_left_out_beside_a_random_field():
    row = create_model("Row", __base__=NumberedRow, team=(Annotated[str, AfterValidator(str.lower)], "Blue"))
    arguments = create_model("Arguments", rows=(list[row], ...))
    assert with_defaults(arguments, {"rows": [{}]}) == {"rows": [{"most": 1}]}


def test_a_default_that_a_validator_restores_is_pinned_where_that_can_be_checked():
    ignoring_case = AfterValidator(lambda given: re.compile(given.pattern, re.I))
    row = create_model("Row", pattern=(Annotated[re.Pattern, ignoring_case], re.compile("guest", re.I)))
    nested = create_model("Arguments", row=(row, ...))
    flat = create_model("Arguments", __base__=row, beside=(Any, Field(default_factory=object)))
    assert with_defaults(nested, {"row": {}}) == {"row": {"pattern": "guest"}}
    assert with_defaults(flat, {}) == {"pattern": "guest"}


def test_a_default_is_left_out_if_writing_it_would_change_another_field():
    class Row(BaseModel):
        most: int = 1

    explicit = Annotated[Row, AfterValidator(lambda row: {"most": 1, "given": row.model_fields_set})]
    assert with_defaults(create_model("Arguments", row=(explicit, ...)), {"row": {}}) == {"row": {}}
