"""The effective configuration gives each setting's origin, and loads back with the same meaning."""

import re
from typing import Annotated, Any

import pytest
import yaml
from pydantic import AfterValidator, Field, create_model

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
        ("batch", batch, "WorkspacePlacement", None, None, "default"),
        ("batch", batch, "Zebra", None, None, "c.yaml:5"),
        ("batch", batch, "Zones", None, {"label": "rack"}, "c.yaml:6"),
        ("batch", batch, "Ant", None, None, "default"),
        ("batch", batch, "RunAffinity", None, None, "default"),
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
from typing import Literal
from pydantic import Field, SecretStr

class Rule(BaseModel):
    label: str = "zone"
    most: int = Field(3, alias="atMost")

class {name}:
    class Arguments(BaseModel):
        mode: Literal["soft", "hard"] = "soft"
        rules: list[Rule] = []
        spare: list[Rule] = []
        ceiling: float = float("inf")
        token: SecretStr = SecretStr("hush")
        seed: int = Field(default_factory=lambda: 7)
    def __init__(self, arguments): pass
    @hookimpl
    def filter(self, pod): pass
"""


def test_defaults_of_arguments_are_pinned_unless_secret_computed_or_text(supplied: Any) -> None:
    supplied.install("Rules", WITH_DEFAULTS)
    given = load("plugins: {enabled: [{name: Rules, arguments: {rules: [{label: rack}]}}]}")
    document = effective_document(given, supplied.registry(), defaults=True)
    (entry,) = (one for one in document["plugins"]["enabled"] if one["name"] == "Rules")
    assert entry["arguments"] == {
        "mode": "soft",
        "rules": [{"label": "rack", "atMost": 3}],
        "spare": [],
    }
    assert given.plugins.enabled[0].arguments == {"rules": [{"label": "rack"}]}
    assert effective_document(load(yaml.safe_dump(document)), supplied.registry(), defaults=True) == document


class Incomparable:
    def __eq__(self, other):
        raise ValueError("ambiguous")


@pytest.mark.parametrize(
    "field",
    [
        (int, Field(0, gt=0)),
        (Annotated[int, AfterValidator(lambda number: number + 1)], 1),
        (Any, ()),
        (Any, Field(default_factory=object)),
        (Any, Field(default_factory=Incomparable)),
        (re.Pattern, re.compile("guest", re.I)),
    ],
)
def test_no_default_is_pinned_unless_the_model_stays_equal(field):
    model = create_model("Arguments", given=int, other=(int, 1), value=field)
    assert with_defaults(model, {"given": 2}, supplied=True) == {"given": 2}


@pytest.mark.parametrize(("supplied", "pinned"), [(True, {"label": "zone"}), (False, {})])
def test_only_a_supplied_plugin_has_its_texts_pinned(supplied, pinned):
    model = create_model("Arguments", label=(str, "zone"), most=(int, 3))
    assert with_defaults(model, {}, supplied) == {"most": 3, **pinned}
