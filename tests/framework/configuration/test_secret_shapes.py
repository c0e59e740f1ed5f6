"""Whatever pydantic validates into a secret is in no output of `config show`, no error and no log line."""

import json
import logging
from collections import OrderedDict
from copy import deepcopy
from dataclasses import dataclass
from typing import Annotated, Any, NamedTuple

import pytest
from pydantic import AfterValidator, BaseModel, Field, Secret, SecretStr, create_model, model_validator
from typing_extensions import TypedDict

from kruntimes_core import hookimpl
from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration.arguments import masked
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model import declared_secrets
from kruntimes_core.model.declared_secrets import MASK
from kruntimes_core.testing import pod_object, run_object
from tests.framework.configuration.secret_shapes import Shapes, Unreadable, attaching, ini_file

VALUE = "made-up-4711"
LABEL = "team-payments"
ZONE = "zone-north"
FORMATS = ["table", "yaml", "json"]


def plugin_with(model, texts, failing):
    """Return a plugin that logs the texts in the place `failing`, and then raises an error with them."""

    def reach(place):
        if place == failing:
            logging.getLogger("billing").error("logged %s", " ".join(texts))
            raise ValueError(f"raised {' '.join(texts)}")

    class Billing:
        provides = frozenset({"capacity"})

        class Arguments(model):
            zone: str = ZONE

            @model_validator(mode="after")
            def check(self):
                reach("validator")
                return self

        def __init__(self, arguments):
            reach("constructor")

        @hookimpl
        def filter(self, pod):
            reach("hook")

    return Billing


@pytest.fixture
def output(tmp_path, monkeypatch, capsys):
    """Return a function that runs a command, which knows no secrets yet, and returns what it prints."""
    monkeypatch.chdir(tmp_path)
    objects = [pod_object("py-0"), run_object("r1")]
    (tmp_path / "cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    registry = PluginRegistry(())
    monkeypatch.setattr(PluginRegistry, "__init__", lambda self, *_, **__: vars(self).update(vars(registry)))

    def of(command, model, given, texts=(), failing=None):
        monkeypatch.setattr(declared_secrets, "_pieces", {})
        registry.register("Billing", plugin_with(model, texts, failing))
        entry = {"name": "Billing", "arguments": {"zone": ZONE} | given}
        disabled = ["*", "RunAffinity", "WorkspacePlacement"]
        (tmp_path / "c.json").write_text(json.dumps({"plugins": {"disabled": disabled, "enabled": [entry]}}))
        main([*command.split(), "--config", "c.json"])
        return "".join(capsys.readouterr())

    return of


def check_outputs(output, model, given, secrets):
    for form in FORMATS:
        shown = output(f"config show -o {form}", model, given)
        assert not [text for text in secrets if text in shown], shown
        assert ZONE in shown
    for place in ("validator", "constructor", "hook"):
        shown = output("plan -f cluster.json", model, given, [*secrets, ZONE], place)
        assert not [text for text in secrets if text in shown], shown
        assert all(text in shown for text in [ZONE, f"logged {MASK}", f"raised {MASK}"]), shown


def records_in(given):
    if isinstance(given, dict):
        if "limit" in given:
            yield given
        given = list(given.values())
    for part in given if isinstance(given, list) else ():
        yield from records_in(part)


@pytest.mark.parametrize(
    "seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.heavy) for seed in range(3, 60))]
)
def test_generated_arguments_show_no_secret(output, seed):
    shapes = Shapes(seed)
    model, given = shapes.record("model", 1 + seed % 3)
    model.model_validate(given)
    secrets = sorted(shapes.secrets)
    check_outputs(output, model, given, secrets)
    for mistake in ({"limit": "many"}, {"limit": "many", "limmit": 1}):
        invalid = deepcopy(given)
        shapes.random.choice(list(records_in(invalid))).update(mistake)
        shown = output("config show", model, invalid)
        assert "error: c.json:1" in shown
        assert not [text for text in secrets if text in shown], shown


class Pair(NamedTuple):
    label: str
    token: SecretStr


class Entry(TypedDict):
    label: str
    token: SecretStr


@dataclass
class Record:
    label: str
    token: SecretStr


class Renamed(BaseModel, loc_by_alias=False):
    token: SecretStr = Field(alias="key")
    key: str = Field(alias="label")


class Extras(BaseModel, extra="allow"):
    __pydantic_extra__: dict[str, SecretStr]
    label: str


LOGIN = {"label": LABEL, "token": VALUE}


@pytest.mark.parametrize(
    ("kind", "given"),
    [
        (Pair, [LABEL, VALUE]),
        (Entry, LOGIN),
        (Renamed, {"key": VALUE, "label": LABEL}),
        (Extras, LOGIN),
        (dict[str, Record], {"label": LOGIN}),
        (dict[SecretStr, str], {VALUE: LABEL}),
        (tuple[str, Secret[dict[str, int]]], [LABEL, {VALUE: 1}]),
    ],
)
def test_a_secret_is_masked_and_another_argument_is_not(output, kind, given):
    check_outputs(output, create_model("Arguments", login=kind), {"login": given}, [VALUE])


def test_the_name_of_a_field_stays_readable_if_a_secret_equals_it(output):
    model = create_model("Arguments", token=SecretStr, priority=int)
    assert f'"token": "{MASK}", "priority": 3' in output(
        "config show", model, {"token": "priority", "priority": 3}
    )


@pytest.mark.parametrize(("given", "secret"), [(f"Bearer {VALUE}", VALUE), ("qxzv", "qxzv")])
def test_a_secret_that_only_the_validated_value_shows_is_masked(output, given, secret):
    def parse(header):
        cycle = [SecretStr(header.removeprefix("Bearer "))]
        cycle.append(cycle)
        return cycle

    model = create_model("Arguments", login=Annotated[Any, AfterValidator(parse)])
    assert f'"login": "{MASK}"' in output("config show", model, {"login": given})
    assert f"raised {MASK}" in output("config show", model, {"login": given}, [secret], "constructor")


@pytest.mark.parametrize("mapping", [dict, OrderedDict])
def test_a_key_that_only_a_validator_makes_secret_is_masked(output, mapping):
    as_key = AfterValidator(lambda token: mapping({SecretStr(token): 1}))
    model = create_model("Arguments", login=Annotated[Any, as_key])
    assert f'"login": "{MASK}"' in output("config show", model, {"login": VALUE})
    assert f"raised {MASK}" in output("config show", model, {"login": VALUE}, [VALUE], "constructor")


@pytest.mark.parametrize(
    ("make", "kind"),
    [
        (ini_file, Any),
        (Unreadable, None),
        (Unreadable, dict[str, SecretStr]),
        (Unreadable, dict[str, Record]),
    ],
)
def test_a_plugin_loads_beside_a_mapping_that_raises(output, make, kind):
    model = attaching(create_model("Arguments", token=SecretStr), make(), kind)
    assert f"raised {MASK}" in output("plan -f cluster.json", model, {"token": VALUE}, [VALUE], "hook")


def test_a_default_may_be_a_mapping_that_raises(output):
    model = create_model("Arguments", token=SecretStr, table=(dict[str, SecretStr], Unreadable()))
    assert f'"token": "{MASK}"' in output("config show", model, {"token": VALUE})


def test_a_default_that_is_written_with_aliases_is_masked(output):
    login = create_model("Login", token=(SecretStr, Field(alias="apiToken")))
    model = create_model("Arguments", login=(login, {"apiToken": VALUE}))
    check_outputs(output, model, {}, [VALUE])


def test_a_key_that_is_no_field_is_masked(output):
    model = create_model("Arguments", token=(SecretStr, ""))
    shown = output("config show", model, {f"token:{VALUE}": None})
    assert "unknown argument" in shown
    assert VALUE not in shown
    assert masked(Extras, {"label": LABEL, VALUE: "x"}, ()) == {"label": LABEL, MASK: MASK}


def test_a_refused_secret_is_masked_if_the_error_points_to_a_plain_key(output):
    class Swapped(BaseModel, loc_by_alias=False):
        token: SecretStr = Field(alias="label", min_length=40)
        label: str = Field(alias="token")

    shown = output("config show", Swapped, {"label": VALUE, "token": LABEL})
    assert "is too short" in shown
    assert VALUE not in shown
