"""A profile keeps the rules of the top level, and only a rule's name drops it."""

import json
from pathlib import Path

import pytest
from jsonschema import Draft202012Validator

from kruntimes_core.framework.configuration import (
    ConfigurationError,
    active_entries,
    build_profiles,
    configuration_schema,
    describe_plugins,
    effective_document,
    load_configuration,
)
from kruntimes_core.framework.plugin_registry import LoadError, PluginFile, PluginRegistry
from kruntimes_core.framework.profile import CurrentCall
from kruntimes_core.testing.objects import pod_object, run_object
from tests.planner.planning import Plan, document_of

CAPACITY = "RuntimePodAvailability"
CONSTRAINTS = ["RunAffinity", "WorkspacePlacement"]
DEFAULTS = [CAPACITY, *CONSTRAINTS, "PreferredRunAffinity", "LeastLoaded"]
POLICY = [
    {"name": "FairShare", "arguments": {"limits": {"ci": {"gpu": 1}}}},
    {"name": "LabelFilter", "arguments": {"rules": [{"runs": "trusted", "pods": "safe", "exclusive": True}]}},
]
HEAD = """
from pydantic import AliasChoices, Field, SecretStr, model_validator
class {name}:
    on_by_default = False
    class Arguments(BaseModel):
        label: str = Field(validation_alias=AliasChoices("label", "key"))
        limits: dict[str, int] = {}
        low: int = 1
        high: int = 9
        token: SecretStr | None = None
        @model_validator(mode="after")
        def check(self):
            if self.low > self.high:
                raise ValueError("low exceeds high")
            return self
    def __init__(self, arguments): self.arguments = arguments
"""
RULE = {"name": "Rule", "arguments": {"label": "rack", "limits": {"a": 1}, "high": 5}}


def source(*hooks, head=HEAD):
    """A plugin whose hooks return its arguments."""
    return head + "".join(f"    @hookimpl\n    def {hook}(self): return self.arguments\n" for hook in hooks)


def document(top, own=(), disabled=(), top_disabled=()):
    batch = {"enabled": list(own), "disabled": list(disabled)}
    return {
        "plugins": {"enabled": list(top), "disabled": list(top_disabled)},
        "profiles": [{"name": "batch", "runtimes": ["torch"], "plugins": batch}],
    }


def read(content):
    return load_configuration(json.dumps(content), "c.json")


def batch_of(content, registry):
    return {plugin.name: plugin for plugin in build_profiles(read(content), registry).of("torch").plugins}


def arguments_of(plugin):
    return plugin.hooks["filter"].function().model_dump(exclude={"token"})


@pytest.fixture
def with_rule(environment):
    def registry(*hooks, head=HEAD):
        environment.supplied()
        environment.install("Rule", source(*hooks, head=head))
        return environment.registry()

    return registry


def placed(content, *objects):
    return Plan(document_of(objects, build_profiles(read(content), PluginRegistry()))).pods


def pod(name, runtime="torch", **labels):
    return pod_object(name, runtime=runtime, capacity={"runs": 4, "gpu": 4}, labels=labels)


def run(name, runtime="torch", **labels):
    return run_object(name, runtime=runtime, requests={"gpu": 1}, labels=labels)


@pytest.mark.parametrize("disabled", [[], ["*"]])
def test_a_packing_profile_keeps_a_limit_and_an_exclusive_pod(disabled, caplog):
    pods = [pod("a-safe", safe="yes"), pod("b"), pod("c")]
    runs = [run("ci-1", tenant="ci"), run("ci-2", tenant="ci"), run("ml-1"), run("ml-2")]
    found = placed(document(POLICY, ["MostLoaded"], disabled), *pods, *runs)
    assert found == {"ci-1": "b", "ci-2": None, "ml-1": "b", "ml-2": "b"}
    assert caplog.messages == []


def test_an_inherited_limit_is_counted_once_for_all_profiles():
    objects = [pod("a"), pod("b", "py"), run("one", tenant="ci"), run("two", "py", tenant="ci")]
    assert list(placed(document(POLICY), *objects).values()).count(None) == 1


def test_a_profile_spreads_although_the_top_level_packs():
    content = document(["MostLoaded"], top_disabled=["LeastLoaded"])
    assert set(placed(content, pod("a"), pod("b"), run("one"), run("two")).values()) == {"a", "b"}


@pytest.mark.parametrize(
    ("hooks", "is_inherited"),
    [
        ("filter", True),
        ("admit", True),
        ("prefilter", True),
        ("filter queue_key", True),
        ("score", False),
        ("prefilter score reserve", False),
        ("queue_key", False),
        ("postfilter", True),
    ],
)
def test_only_a_plugin_that_refuses_runs_or_holds_pods_is_inherited(with_rule, hooks, is_inherited):
    assert ("Rule" in batch_of(document([RULE]), with_rule(*hooks.split()))) is is_inherited


BACKFILL = {"name": "Backfill", "arguments": {"afterSeconds": 0}}
NO_HOLDS = """
class {name}:
    on_by_default = False
    @hookimpl
    def postfilter(self, run): return None
"""
GROUPS = """
class {name}:
    on_by_default = False
    group_label = "tenant"
    @hookimpl
    def group_cost(self, group): return 1
"""


@pytest.mark.parametrize(
    ("own", "disabled", "held"),
    [(["MostLoaded"], [], ["large"]), (["MostLoaded"], ["*"], ["large"]), ([], ["Backfill"], [])],
)
def test_a_profile_keeps_the_holds_unless_it_drops_them_by_name(own, disabled, held):
    busy = run_object("busy", runtime="torch", requests={"gpu": 1}, pod="a")
    large = run_object("large", runtime="torch", requests={"gpu": 4})
    profiles = build_profiles(read(document([BACKFILL], own, disabled)), PluginRegistry())
    assert [hold["run"] for hold in document_of([pod("a"), busy, large], profiles).get("holds", [])] == held


def test_a_profile_that_enables_a_plugin_for_holds_inherits_none(environment):
    environment.supplied()
    environment.install("Rule", source("postfilter"))
    environment.install("Own", NO_HOLDS)
    registry = environment.registry()
    assert list(batch_of(document([RULE], ["Own"]), registry)) == [*DEFAULTS, "Own"]
    again = {"name": "Rule", "arguments": {"label": "zone"}}
    assert batch_of(document([RULE], [again]), registry)["Rule"].arguments == {"label": "zone"}
    with pytest.raises(ConfigurationError, match="each hold Pods, but only one may"):
        batch_of(document([RULE], [again, "Own"]), registry)


def test_a_profile_keeps_the_plugin_that_orders_groups(environment):
    environment.supplied()
    environment.install("Groups", GROUPS)
    assert batch_of(document(["Groups"]), environment.registry())["Groups"].group_label == "tenant"


def test_a_rate_limit_is_not_doubled_unless_the_profile_names_it():
    file = PluginFile.read(str(Path(__file__).parents[3] / "docs/examples/time/rate_limit.py"))
    registry = PluginRegistry(files=[file])
    for top in ([], ["RateLimit"]):
        with pytest.raises(ConfigurationError) as raised:
            batch_of(document(top, ["MostLoaded"]), registry)
        assert str(raised.value) == (
            "c.json:1: profiles[0].plugins: profile batch cannot inherit RateLimit, because each profile"
            " would count for itself, so that together they exceed its limit: name it in"
            " profiles[0].plugins.enabled to give the profile its own count, or in"
            " profiles[0].plugins.disabled to exempt the profile's Runs"
        )
    assert "RateLimit" in batch_of(document([], ["RateLimit"]), registry)
    assert "RateLimit" not in batch_of(document([], disabled=["RateLimit"]), registry)
    assert "RateLimit" in batch_of(document([], top_disabled=["RateLimit"]), registry)


@pytest.mark.parametrize(
    ("stateful", "hook", "parameter", "is_refused"),
    [
        (True, "admit", "now", True),
        (False, "reserve", "run", True),
        (True, "reserve", "pod", False),
        (True, "filter", "pod", False),
        (False, "admit", "now", False),
        (True, "postfilter", "run", False),
    ],
)
def test_only_a_rule_that_counts_and_takes_no_pod_must_be_named(
    environment, stateful, hook, parameter, is_refused
):
    environment.supplied()
    head = f"class {{name}}:\n    on_by_default = False\n    stateful = {stateful}\n"
    environment.install("Rule", f"{head}    @hookimpl\n    def {hook}(self, {parameter}): pass\n")
    states = describe_plugins(read(document(["Rule"])), environment.registry())
    top_level, batch = (state for state in states if state.name == "Rule")
    assert (top_level.state, batch.state) == ("active", "broken" if is_refused else "active")
    assert ("count for itself" in batch.why) is is_refused


def test_only_its_name_drops_a_rule_or_a_constraint(with_rule):
    registry = with_rule("filter")
    starred = batch_of(document([RULE], ["LeastLoaded"], ["*"]), registry)
    assert list(starred) == ["LeastLoaded", CAPACITY, *CONSTRAINTS, "Rule"]
    named = batch_of(document([RULE], [], ["*", "Rule", "RunAffinity"]), registry)
    assert list(named) == [CAPACITY, "WorkspacePlacement"]
    assert list(batch_of(document([], top_disabled=CONSTRAINTS), registry)) == DEFAULTS
    assert list(batch_of(document([], [], ["*"], CONSTRAINTS), registry)) == [CAPACITY, *CONSTRAINTS]


@pytest.mark.parametrize(
    ("own", "changed"),
    [
        ([], {}),
        (["Rule"], {}),
        ([{"name": "Rule", "arguments": {"limits": {"b": 2}}}], {"limits": {"b": 2}}),
        ([{"name": "Rule", "arguments": {"key": "zone"}}], {"label": "zone"}),
    ],
)
def test_own_arguments_replace_the_inherited_ones_key_by_key(with_rule, own, changed):
    default, batch = build_profiles(read(document([RULE], own)), with_rule("filter")).all
    inherited = {**RULE["arguments"], "low": 1}
    assert arguments_of(batch.plugins[-1]) == inherited | changed
    assert arguments_of(batch.build(CurrentCall())[-1]) == inherited | changed
    assert arguments_of(default.plugins[-1]) == inherited


def test_a_conflict_with_an_inherited_argument_reports_both_entries(with_rule):
    with pytest.raises(ConfigurationError) as raised:
        batch_of(document([RULE], [{"name": "Rule", "arguments": {"low": 7}}]), with_rule("filter"))
    assert str(raised.value) == (
        "c.json:1: profiles[0].plugins.enabled[0].arguments: low exceeds high"
        " (the profile inherits the other arguments of plugins.enabled[0])"
    )


def test_a_rule_that_scores_does_so_only_in_a_profile_that_enables_it(with_rule, caplog):
    registry = with_rule("filter", "score", head=HEAD + "    default_weight = 3\n")
    top = [{**RULE, "weight": 7}]
    batch = build_profiles(read(document(top)), registry).of("torch")
    assert list(batch.plugins[-1].hooks) == list(batch.build(CurrentCall())[-1].hooks) == ["filter"]
    states = describe_plugins(read(document(top)), registry)
    listed = [(state.state, state.hooks, state.weight) for state in states if state.name == "Rule"]
    assert listed == [("active", ("filter", "score"), 7), ("active", ("filter",), None)]

    enabled = batch_of(document(top, ["Rule"]), registry)["Rule"]
    assert ("score" in enabled.hooks, enabled.weight) == (True, 3)
    assert caplog.messages == []


def test_an_inherited_secret_is_masked(with_rule):
    registry = with_rule("filter")
    top = [{"name": "Rule", "arguments": {"label": "rack", "token": "open-sesame"}}]
    configuration = read(document(top, [{"name": "Rule", "arguments": {"low": 2}}]))
    inherited = build_profiles(configuration, registry).of("torch").plugins[-1]
    assert inherited.hooks["filter"].function().token.get_secret_value() == "open-sesame"
    assert list(active_entries(configuration, registry))[-1].masked
    assert "sesame" not in json.dumps(effective_document(configuration, registry, defaults=True))


def meaning(content, registry):
    return [
        (
            profile.name,
            plugin.name,
            plugin.weight,
            list(plugin.hooks),
            plugin.name == "Rule" and arguments_of(plugin),
        )
        for profile in build_profiles(read(content), registry).all
        for plugin in profile.plugins
    ]


@pytest.mark.parametrize("defaults", [False, True])
@pytest.mark.parametrize("hooks", [["filter"], ["filter", "score"]])
def test_a_pinned_configuration_means_the_same(with_rule, environment, hooks, defaults):
    environment.install("Zebra")
    registry = with_rule(*hooks)
    for own, disabled in [
        ([], []),
        ([], ["*"]),
        ([], ["Rule", "RunAffinity"]),
        ([{"name": "Rule", "arguments": {"key": "zone", "low": 2}}], []),
    ]:
        content = document([RULE], own, disabled)
        pinned = effective_document(read(content), registry, defaults=defaults)
        assert meaning(pinned, registry) == meaning(content, registry)
        assert effective_document(read(pinned), registry, defaults=defaults) == pinned


def test_a_pinned_default_of_the_top_level_does_not_replace_one_that_a_profile_derives(with_rule):
    derived = """if self.limits and "high" not in self.model_fields_set:
                self.high = 100
            return self"""
    registry = with_rule("filter", head=HEAD.replace("return self", derived))
    top = [{"name": "Rule", "arguments": {"label": "rack"}}]
    content = document(top, [{"name": "Rule", "arguments": {"limits": {"a": 1}}}])
    pinned = effective_document(read(content), registry, defaults=True)
    assert arguments_of(batch_of(pinned, registry)["Rule"])["high"] == 100


def test_a_rule_that_profiles_cannot_share_is_refused_until_its_name_drops_it(environment):
    environment.supplied()
    module = "on_by_default = False\nstateful = True\n@hookimpl\ndef filter(pod): pass\n"
    environment.install("Rule", module, value="")
    with pytest.raises(LoadError, match=r"own instance.*profiles\[0\].plugins: {disabled: \[Rule\]}"):
        batch_of(document(["Rule"]), environment.registry())
    assert list(batch_of(document(["Rule"], disabled=["Rule"]), environment.registry())) == DEFAULTS


@pytest.mark.parametrize("hook", ["filter", "score"])
def test_the_schema_lets_only_a_profile_omit_a_required_argument_and_only_of_a_rule(with_rule, hook):
    accepts = Draft202012Validator(configuration_schema(with_rule(hook)).document).is_valid
    for partial in ("Rule", {"name": "Rule"}, {"name": "Rule", "arguments": {"low": 2}}):
        assert accepts(document([RULE], [partial])) is (hook == "filter")
        assert not accepts(document([partial]))
    assert not accepts(document([RULE], [{"name": "Rule", "arguments": {"label": "a", "low": "x"}}]))
    assert not accepts(document([RULE], ["Unknown"]))
