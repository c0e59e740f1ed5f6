"""`config validate` checks the key `config` of the chart's values, and refuses a secret there."""

from collections.abc import Callable
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main

Validate = Callable[[str], tuple[int, str]]
CHART = Path(__file__).parents[2] / "deploy/chart"
PLUGIN = """\
from pydantic import BaseModel, SecretStr

from kruntimes_core import hookimpl


class Billing:
    class Arguments(BaseModel):
        token: SecretStr = SecretStr("from the environment")
        limit: int = 1

    def __init__(self, arguments):
        pass

    @hookimpl
    def filter(self, pod):
        return None
"""


@pytest.fixture
def validate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Validate:
    monkeypatch.chdir(tmp_path)
    Path("billing.py").write_text(PLUGIN)

    def run(text: str) -> tuple[int, str]:
        Path("v.yaml").write_text(text)
        code = main(["config", "validate", "v.yaml", "--plugin=billing.py"])
        return code, "".join(capsys.readouterr())

    return run


@pytest.mark.parametrize(
    "text",
    [
        (CHART / "values.yaml").read_text(),
        "image: {tag: a}",
        "config:\n",
        "config: {sweepIntervalSeconds: 9}",
    ],
    ids=["all defaults", "no config", "empty config", "a setting"],
)
def test_values_are_accepted(validate: Validate, text: str) -> None:
    code, said = validate(text)
    assert (code, said.startswith("config in v.yaml is valid: ")) == (0, True), said


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (
            "image: {}\nconfig:\n  plugins:\n    enabled: [Typo]",
            "v.yaml:4: config.plugins.enabled[0]: no plugin",
        ),
        ("image: {}\nconfig:\n  plugin: {}", "v.yaml:3: config.plugin: unknown key: did you mean plugins?"),
        ("image: {}\nconfig: text", "v.yaml:2: config: write a mapping"),
        ("replicas: 2\nplugins: {enabled: [MostLoaded]}", "v.yaml:1: replicas: unknown key"),
        ("replicas: 2\nsweepIntervalSeconds: 9", "v.yaml:1: replicas: unknown key"),
    ],
)
def test_a_mistake_is_reported_with_its_line(validate: Validate, text: str, line: str) -> None:
    code, said = validate(text)
    assert (code, line in said) == (2, True), said


def test_a_secret_argument_is_refused_only_in_values(validate: Validate) -> None:
    plugins = "plugins: {enabled: [{name: Billing, arguments: {token: hunter2-hunter2}}]}"
    code, said = validate(f"config:\n  {plugins}")

    assert (code, "hunter2" in said) == (2, False)
    assert said.startswith("error: v.yaml:2: Billing has a secret argument")
    assert validate(plugins)[0] == 0
    assert validate("config: {plugins: {enabled: [{name: Billing, arguments: {limit: 2}}]}}")[0] == 0
