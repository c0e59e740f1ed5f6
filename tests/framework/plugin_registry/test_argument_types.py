"""Only the secret values among a plugin's arguments are masked in messages."""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pytest
from pydantic import BaseModel, Field, HttpUrl, RootModel, Secret, SecretStr, ValidationError, model_validator

from kruntimes_core import hookimpl
from kruntimes_core.framework.plugin_registry import PluginRegistry, build_plugin
from kruntimes_core.model import declared_secrets

VALUE = "made-up-4711"
LABEL = "team-payments"


@pytest.fixture(autouse=True)
def no_earlier_secrets(monkeypatch):
    monkeypatch.setattr(declared_secrets, "_pieces", {})


class Renaming(BaseModel):
    token: SecretStr = Field(min_length=4)
    label: str = LABEL
    limit: int = 1

    @model_validator(mode="before")
    @classmethod
    def accept_older_names(cls, given):
        return {key.removeprefix("old_"): value for key, value in given.items()}


class Hidden(BaseModel, hide_input_in_errors=True):
    token: SecretStr = SecretStr("abcd")
    label: str = "team"
    url: HttpUrl | None = None
    header: str = VALUE


@dataclass
class Record:
    token: SecretStr
    label: str


@dataclass
class Tree:
    branches: list[Tree]


class Tokens(RootModel[list[SecretStr]]):
    def __iter__(self):
        return iter(self.root)


class Nested(BaseModel):
    login: Renaming | int = 0
    record: Record | None = None
    tokens: Tokens | None = None
    tree: Tree = Tree([])
    url: Secret[HttpUrl] | None = None
    unvalidated: tuple[SecretStr, ...] = ("efgh",)
    anything: Any = SecretStr("ijkl")


URL = "https://example.com/hooks/4711"


def masked_after_building(model, arguments):
    """Return those of the texts in this file that a message no longer shows."""

    class Billing:
        Arguments = model

        def __init__(self, arguments):
            pass

        @hookimpl
        def filter(self, pod):
            return None

    registry = PluginRegistry(())
    registry.register("Billing", Billing)
    with suppress(ValidationError):
        build_plugin(registry.load("Billing"), arguments)
    texts = [VALUE, LABEL, URL, "team", "abcd", "efgh", "ijkl"]
    return {text for text in texts if declared_secrets.without_secrets(text) != text}


@pytest.mark.parametrize(
    ("model", "arguments", "masked"),
    [
        (Renaming, {"token": VALUE, "label": "team"}, {VALUE}),
        (Renaming, {"old_token": "abcd", "old_label": LABEL}, {"abcd"}),
        (Hidden, {"url": URL.upper().replace("HOOKS", "hooks")}, {"abcd", VALUE, URL}),
        (Nested, {"login": {"token": VALUE, "label": LABEL}}, {VALUE, "efgh", "ijkl"}),
        (Nested, {"record": {"token": VALUE, "label": LABEL}}, {VALUE, "efgh", "ijkl"}),
        (Nested, {"tokens": [VALUE]}, {VALUE, "efgh", "ijkl"}),
        (Nested, {"url": Secret(HttpUrl(URL))}, {URL, "efgh", "ijkl"}),
    ],
)
def test_a_value_beside_a_secret_stays_readable(model, arguments, masked):
    assert masked_after_building(model, arguments) == masked


@pytest.mark.parametrize("key", ["token", "old_token"])
def test_all_refused_arguments_are_masked_if_a_validator_may_move_them(key):
    assert masked_after_building(Renaming, {key: VALUE, "label": LABEL, "limit": "many"}) == {VALUE, LABEL}
