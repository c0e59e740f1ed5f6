"""A scorer declares its weight, and a configuration overrides it."""

import pytest
import yaml

from kruntimes_core.framework.configuration import (
    build_profiles,
    describe_plugins,
    effective_document,
    load_configuration,
)
from kruntimes_core.framework.plugin_registry import LoadError, build_plugin

NEW = "host_api = '>=1.6,<2'"
OLD = "host_api = '>=1,<2'"


def scorer(*lines):
    body = "".join(f"    {line}\n" for line in lines)
    return f"class Warm:\n{body}    @hookimpl\n    def score(self, pod): return 7\n"


def weights(configuration, registry):
    """Return Warm's weight in the scheduler, in `plugins list` and in `config show`."""
    built = build_profiles(configuration, registry).all[0].plugins
    listed = describe_plugins(configuration, registry)
    shown = effective_document(configuration, registry)["plugins"]["enabled"]
    return [
        *(plugin.weight for plugin in (*built, *listed) if plugin.name == "Warm"),
        *(entry["weight"] for entry in shown if entry["name"] == "Warm"),
    ]


def configured(entry):
    return load_configuration(
        f"{{allowNoCapacityFilter: true, plugins: {{disabled: [RunAffinity, WorkspacePlacement],"
        f" enabled: [{entry}]}}}}",
        "c.yaml",
    )


@pytest.mark.parametrize(
    ("entry", "weight"),
    [
        ("", 3),
        ("Warm", 3),
        ("{name: Warm, weight: null}", 3),
        ("{name: Warm, weight: 1}", 1),
        ("{name: Warm, weight: 9}", 9),
    ],
)
def test_the_declared_weight_counts_unless_the_configuration_has_one(environment, entry, weight):
    environment.install("Warm", scorer(NEW, "default_weight = 3"))
    registry = environment.registry()
    given = configured(entry)
    assert weights(given, registry) == [weight] * 3
    for dumped in (given.model_dump(mode="json", by_alias=True), effective_document(given, registry)):
        assert weights(load_configuration(yaml.safe_dump(dumped), "again.yaml"), registry) == [weight] * 3


def test_a_weight_of_1_is_a_change_of_the_configuration():
    assert configured("Warm") != configured("{name: Warm, weight: 1}")


@pytest.mark.parametrize("value", ["0", "1001", "2.0", "True", "'2'", "None"])
def test_an_invalid_weight_is_refused(environment, value):
    environment.install("Warm", scorer(OLD, f"default_weight = {value}"))
    with pytest.raises(LoadError, match=f"default_weight is {value}: make it a whole number from 1 to 1,000"):
        environment.registry().load("Warm")


@pytest.mark.parametrize("result", ["7", "default_weight"])
def test_a_module_declares_its_weight_like_a_class(environment, result):
    environment.install("Warm", f"default_weight = 4\n@hookimpl\ndef score(pod): return {result}", value="")
    assert build_plugin(environment.registry().load("Warm")).weight == 4
