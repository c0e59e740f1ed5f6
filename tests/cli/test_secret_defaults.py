"""No command prints a secret that a plugin reads from the environment as the default of an argument."""

import json
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration.arguments import from_environment

VALUE = "hunter2-hunter2"
PLUGIN = """
import os
from dataclasses import dataclass
from pydantic import BaseModel, Field, Secret, SecretBytes, SecretStr
from kruntimes_core import hookimpl

TOKEN = os.environ["BILLING_TOKEN"]
# No variable has this value, so only a declaration can protect it.
HEADER = "Bearer " + TOKEN

class Login(BaseModel):
    user: str = "scheduler"
    header: SecretStr = HEADER

class Plain(BaseModel):
    header: str = HEADER

class Undeclared(BaseModel):
    token: str = TOKEN

class Hidden(BaseModel, hide_input_in_errors=True):
    header: str = HEADER
    inner: Plain = Plain()

@dataclass
class Record:
    header: SecretStr = HEADER

class Billing:
    class Arguments(BaseModel):
        mode: str = "lenient"
        token: %s

    def __init__(self, arguments):
        pass

    @hookimpl
    def filter(self, pod):
        return None
"""
FIELDS = [
    "SecretStr = HEADER",
    "SecretStr = SecretStr(HEADER)",
    "SecretStr | None = Field(HEADER, alias='apiToken')",
    "SecretStr = Field(default_factory=lambda: HEADER)",
    "SecretBytes = HEADER.encode() + bytes([255])",
    "dict[str, SecretStr] = {'a': HEADER}",
    "Login = Login()",
    "Login = Field(default_factory=Login)",
    "dict[str, list[Login]] = {'a': [Login()]}",
    "Hidden = Hidden()",
    "Secret[Plain] | None = None",
    "Record = Record()",
    "str = TOKEN",
    "str = Field(default_factory=lambda: HEADER)",
    "dict[str, list[str]] = {'a': [TOKEN]}",
    "Undeclared = Undeclared()",
    "Undeclared = Field(default_factory=Undeclared)",
]


@pytest.fixture
def output(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("BILLING_TOKEN", VALUE)
    # A short value equals a default by chance.
    monkeypatch.setenv("OTHER_MODE", "lenient")

    def of(command, field, code=0):
        Path("billing.py").write_text(PLUGIN % field)
        assert main([*command.split(), "--plugin", "billing.py"]) == code
        return "".join(capsys.readouterr())

    return of


@pytest.mark.heavy
@pytest.mark.parametrize("field", FIELDS)
@pytest.mark.parametrize("command", ["config schema", "config show -o yaml", "plugins info -o json"])
def test_a_command_shows_ordinary_defaults_but_not_the_secret(output, command, field):
    shown = output(command, field)
    assert VALUE not in shown
    assert "lenient" in shown


@pytest.mark.parametrize("command", ["config schema", "config show -o yaml"])
def test_a_literal_default_is_shown_although_an_ordinary_variable_has_its_text(output, monkeypatch, command):
    monkeypatch.setenv("POD_NAMESPACE", "kruntimes-system")
    assert "kruntimes-system" in output(command, "str = 'kruntimes-system'")


@pytest.mark.parametrize(
    ("name", "text", "secret"),
    [
        ("BILLING_TOKEN", f"{VALUE}\n", True),
        ("db_password", VALUE, True),
        ("GITHUB_PAT", VALUE, True),
        ("DATABASE_URL", f"postgres://me:{VALUE}@db/billing", True),
        ("DATABASE_URL", "postgres://me@db:5432/billing", False),
        ("PWD", "/var/lib/billing", False),
        ("PYTHONPATH", "/var/lib/billing", False),
    ],
)
def test_which_variables_count_as_secrets(monkeypatch, name, text, secret):
    monkeypatch.setenv(name, text)
    assert from_environment(text) is from_environment(text.strip()) is secret


def test_the_schema_keeps_an_ordinary_default_beside_a_nested_secret(output):
    schema = json.loads(output("config schema", "list[Login] = []"))
    assert schema["$defs"]["Billing.Login"]["properties"]["user"]["default"] == "scheduler"


@pytest.mark.heavy
@pytest.mark.parametrize(
    "field", ["SecretStr = Field(HEADER", "str = Field(TOKEN", "str = Field(default_factory=lambda: TOKEN"]
)
@pytest.mark.parametrize(("command", "code"), [("config show", 2), ("plugins list", 1)])
def test_an_invalid_default_is_refused_without_its_value(output, command, code, field):
    shown = output(command, f"{field}, min_length=40, validate_default=True)", code)
    assert VALUE not in shown
    problem = "is too short" if field.startswith("SecretStr") else "must have at least 40"
    assert f"arguments.token {problem}" in shown


COMPARING_PLUGIN = """
import os
from pydantic import BaseModel
from kruntimes_core import hookimpl

class Billing:
    class Arguments(BaseModel):
        token: str = os.environ["BILLING_TOKEN"]

    def __init__(self, arguments):
        self.token = arguments.token

    @hookimpl
    def filter(self, pod, run):
        if run.labels.get("account") == self.token:
            raise ValueError("a finding would show the labels of this Run")
"""


@pytest.mark.heavy
@pytest.mark.usefixtures("output")
def test_the_check_makes_no_sample_run_from_the_secret(capsys):
    Path("billing.py").write_text(COMPARING_PLUGIN)
    code = main(["plugins", "check", "--plugin", "billing.py"])
    assert VALUE not in "".join(capsys.readouterr())
    assert code == 0
