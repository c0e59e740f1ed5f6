"""What authors look up is what the code says: hooks, names, attributes, supplied plugins."""

import ast
import inspect
import re
import tomllib
from dataclasses import fields
from enum import EnumType

import pytest
import yaml

import kruntimes_core
from kruntimes_core.framework.configuration import SUPPLIED, Configuration, build_profiles, load_configuration
from kruntimes_core.framework.hookspecs import SchedulerHooks, argument_names, hook_names
from kruntimes_core.framework.plugin_registry import HOST_API, PluginRegistry
from kruntimes_core.framework.plugin_registry import checks as declared
from kruntimes_core.testing import run_object
from tests.docs.pages import ROOT, first_column, page, rows

API = page("docs/reference/plugin-api.md")
ATTRIBUTES = API.section("Plugin attributes")
PLUGINS = page("docs/reference/plugins.md")

CLASSES = [name for name in kruntimes_core.__all__ if inspect.isclass(getattr(kruntimes_core, name))]


def test_hooks_stand_in_the_order_of_a_cycle() -> None:
    assert re.findall(r"^### (\w+)$", API.section("Hooks"), re.MULTILINE) == list(hook_names())


@pytest.mark.parametrize("hook", hook_names())
def test_a_hook_has_the_signature_of_its_specification(hook: str) -> None:
    function = getattr(SchedulerHooks, hook)
    section = API.section(hook)
    specified = f"def {hook}{inspect.signature(function)}: ...".replace("'", "")
    (shown,) = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    assert ast.dump(ast.parse(shown)) == ast.dump(ast.parse(specified))
    assert first_column(section) == list(argument_names(hook))


@pytest.mark.parametrize("hook", hook_names())
def test_a_hook_is_introduced_as_by_its_specification(hook: str) -> None:
    first_sentence = (inspect.getdoc(getattr(SchedulerHooks, hook)) or "").partition(".")[0]
    assert API.section(hook).strip().startswith(first_sentence)


def test_every_public_name_is_listed_once() -> None:
    assert sorted(first_column(API.section("Public names").partition("\n### ")[0])) == sorted(
        kruntimes_core.__all__
    )


@pytest.mark.parametrize("name", CLASSES)
def test_every_public_attribute_of_a_value_is_listed(name: str) -> None:
    kind = getattr(kruntimes_core, name)
    own = {attribute for attribute in (*vars(kind), *getattr(kind, "_fields", ())) if attribute[0] != "_"}
    listed = {word for cell in first_column(_section_or_nothing(name)) for word in cell.split(", ")}
    assert listed == {attribute for attribute in own if not _is_deprecated(vars(kind).get(attribute))}


def _is_deprecated(value: object) -> bool:
    return (inspect.getdoc(value) or "").startswith("Deprecated")


@pytest.mark.parametrize(
    "name", [name for name in CLASSES if isinstance(getattr(kruntimes_core, name), EnumType)]
)
def test_members_have_their_values(name: str) -> None:
    # What stands for no value of the API is described instead.
    described = {"UNKNOWN", "MISSING", "FORBIDDEN"}
    values = {member.name: member.value for member in getattr(kruntimes_core, name)}
    said = dict(rows(API.section(name)))
    assert {key: said[key] for key in said if key not in described} == {
        key: values[key] for key in values if key not in described
    }


def signatures(name: str) -> list[str]:
    """How a class is built and its methods are called; a line each."""
    kind = getattr(kruntimes_core, name)
    if isinstance(kind, EnumType):
        return [f"{name}(value: str)"]
    lines = [f"{name}{inspect.signature(kind)}".partition(" -> ")[0]]
    for attribute, value in vars(kind).items():
        if _is_deprecated(value):
            continue
        if isinstance(value, property) and attribute[0] != "_":
            lines.append(f"{name}.{attribute}: {value.fget.__annotations__['return']}")
        elif inspect.isroutine(value) and attribute[0] != "_":
            lines.append(f"{name}.{attribute}{inspect.signature(getattr(kind, attribute))}")
    quoted_type = re.compile(r"(: |-> )'(.*?)'")
    plain = [quoted_type.sub(r"\1\2", line).replace("<factory>", "...") for line in lines]
    return [re.sub(r"\(self(, )?", "(", line) for line in plain]


@pytest.mark.parametrize("name", CLASSES)
def test_the_signatures_are_those_of_the_code(name: str) -> None:
    shown = API.section("Public names").replace("\n    ", " ").splitlines()
    assert [line for line in shown if line.startswith((f"{name}(", f"{name}."))] == signatures(name)


def _section_or_nothing(name: str) -> str:
    return API.section(name) if f"\n### {name}\n" in API.text else ""


def test_the_attributes_are_those_that_are_read() -> None:
    read = {field.name for field in fields(declared.Declaration)} - {"arguments"} | {"Arguments", "host_api"}
    assert set(first_column(ATTRIBUTES)) == read


def test_the_defaults_of_attributes_are_those_of_a_plugin_that_says_nothing() -> None:
    defaults = declared.Declaration()
    said = {row[0]: row[2] for row in rows(ATTRIBUTES)}
    for name in ("stateful", "normalize_keeps_best", "on_by_default"):
        assert said[name] == str(getattr(defaults, name))
    assert not defaults.reasons
    assert not defaults.provides
    assert said["reasons"] == said["provides"] == "empty"


def test_the_host_api_is_the_one_that_is_named() -> None:
    (row,) = [row for row in rows(ATTRIBUTES) if row[0] == "host_api"]
    assert row[3].endswith(f"this host has {HOST_API}")


def test_the_versions_of_this_release() -> None:
    assert [row[1] for row in rows(page("docs/operate/upgrade.md").section("This release"))] == [
        kruntimes_core.__version__,
        HOST_API,
        tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["requires-python"],
        yaml.safe_load((ROOT / "deploy/chart/Chart.yaml").read_text())["kubeVersion"],
        *re.findall(r"k8s.io/kubernetes (v\S+)", (ROOT / "tests/cluster/go.mod").read_text()),
        run_object("a")["apiVersion"],
        Configuration().api_version,
    ]


def test_the_supplied_plugins_stand_in_their_order() -> None:
    assert re.findall(r"^### (\w+)$", PLUGINS.section("Default plugins"), re.MULTILINE) == list(SUPPLIED)


@pytest.mark.parametrize("name", SUPPLIED)
def test_a_supplied_plugin_gives_these_reasons(name: str) -> None:
    installed = PluginRegistry().load(name)
    section = PLUGINS.section(name)
    assert [tuple(row) for row in rows(section)] == list(installed.declaration.reasons.items())
    assert f"`{installed.distribution}`" in section
    assert ("It provides `capacity`" in section) is ("capacity" in installed.declaration.provides)


@pytest.mark.parametrize("name", SUPPLIED)
def test_the_readme_of_a_supplied_plugin_names_its_reasons(name: str) -> None:
    installed = PluginRegistry().load(name)
    assert set(first_column(page(f"plugins/{installed.distribution}/README.md").text)) == set(
        installed.declaration.reasons
    )


@pytest.mark.parametrize("name", first_column(PLUGINS.section("Optional plugins")))
def test_the_readme_of_an_optional_plugin_is_true(name: str) -> None:
    registry = PluginRegistry()
    declaration = registry.load(name).declaration
    readme = page(f"plugins/{registry.load(name).distribution}/README.md")
    assert declaration.arguments is not None
    defaults = {row[0]: yaml.safe_load(row[1]) for row in rows(readme.section("Arguments"))}
    assert defaults == declaration.arguments().model_dump(by_alias=True)
    assert not declaration.reasons or dict(rows(readme.section("Reasons"))) == declaration.reasons
    (profile,) = build_profiles(load_configuration(readme.blocks[0].text, readme.name), registry).all
    assert name in [plugin.name for plugin in profile.plugins]
