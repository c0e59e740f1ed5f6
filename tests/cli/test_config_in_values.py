"""Commands read the key `config` of the chart's values, and `config validate` refuses a secret there."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration import (
    ConfigurationError,
    configuration_from,
    configuration_text,
    load_configuration_or_values,
)
from kruntimes_core.framework.configuration.chart_values import CHART_KEYS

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
        "config:\nreplicas: 2",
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
        ("dryRun: true\nprofiles: []", "in values move profiles under the key config"),
        ("config: {}\nreplica: 2", "v.yaml:2: replica: unknown key: did you mean replicas?"),
        ("config: {}\nplugins: {file: {}}", "v.yaml:2: plugins.file: unknown key: did you mean files?"),
        ("plugins:\nenabled: [MostLoaded]", "v.yaml:2: enabled: unknown key"),
        ("plugins: [MostLoaded]", "v.yaml:1: plugins: write a mapping"),
        ("plugins: {files: billing.py}", "v.yaml:1: plugins.files: write a mapping"),
    ],
)
def test_a_mistake_is_reported_with_its_line(validate: Validate, text: str, line: str) -> None:
    code, said = validate(text)
    assert (code, line in said) == (2, True), said


@pytest.mark.parametrize("file", sorted(CHART.glob("ci/*.yaml")), ids=lambda file: file.stem)
def test_the_values_with_which_the_chart_is_tested_are_accepted(validate: Validate, file: Path) -> None:
    code, said = validate(file.read_text())
    assert (code, "config in v.yaml is valid: " in said) == (0, True), said


def test_the_known_keys_are_those_of_the_chart() -> None:
    keys = json.loads((CHART / "values.schema.json").read_text())["properties"]
    inner_keys = keys.pop("plugins")["properties"]
    assert {(key,) for key in keys} | {("plugins", key) for key in inner_keys} == CHART_KEYS


@pytest.mark.parametrize(
    "text",
    ["", "plugins: {}", "plugins: {enabled: [MostLoaded], files: }", "image:\nsweepIntervalSeconds: 9"],
)
def test_a_valid_configuration_stays_one(validate: Validate, text: str) -> None:
    code, said = validate(text)
    assert (code, said.startswith("v.yaml is valid: ")) == (0, True), said


def test_each_shipped_plugin_file_must_be_given(validate: Validate) -> None:
    assert validate("plugins: {files: {billing: source, _data: source, removed: null}}")[0] == 0
    code, said = validate("plugins:\n  files:\n    billing: source\n    other: source")
    assert (code, said.startswith("error: v.yaml:4: plugins.files.other: ")) == (2, True), said
    assert "--plugin other.py" in said


@pytest.mark.parametrize(
    "command",
    [
        "config show --config v.yaml",
        "config rbac --config v.yaml",
        "plugins list --config v.yaml",
        "plan -f objects.yaml --config v.yaml",
        "why a-1 --live --config v.yaml",
        "simulate --config v.yaml",
        "compare v.yaml v.yaml",
        "compare --live --config v.yaml empty.yaml",
        "plugins check --config v.yaml",
        "bench engine --config v.yaml",
        "dev --config v.yaml",
    ],
)
def test_each_command_reads_values_and_misses_their_plugin_file(
    validate: Validate, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    Path("empty.yaml").touch()
    Path("objects.yaml").touch()
    monkeypatch.setenv("KUBECONFIG", "empty.yaml")
    validate("plugins: {files: {billing: source}}")
    assert main(command.split()) == 2
    assert "v.yaml:1: plugins.files.billing: the scheduler would load" in capsys.readouterr().err


def test_a_plan_follows_the_configuration_in_values(
    validate: Validate, capsys: pytest.CaptureFixture[str]
) -> None:
    validate("config: {plugins: {enabled: [{name: FairShare, arguments: {limits: {a: {runs: 1}}}}]}}")
    main(["plan", "-f", str(CHART.parents[1] / "docs/examples/tenants.yaml"), "--config=v.yaml"])
    assert capsys.readouterr().out.count("Waiting ") == 5


def test_only_the_configuration_in_values_is_passed_on() -> None:
    values = "guard: {pathSecret: hunter2}\nconfig: {sweepIntervalSeconds: 9}"
    assert (
        configuration_text(load_configuration_or_values(values, "v.yaml", ())) == "sweepIntervalSeconds: 9\n"
    )


def test_the_scheduler_refuses_values(tmp_path: Path) -> None:
    (tmp_path / "v.yaml").write_text("dryRun: true")
    with pytest.raises(ConfigurationError, match=r"v\.yaml(:1)?: these are the chart's values"):
        configuration_from(str(tmp_path / "v.yaml"))


def test_a_secret_argument_is_refused_only_in_values(validate: Validate) -> None:
    plugins = "plugins: {enabled: [{name: Billing, arguments: {token: hunter2-hunter2}}]}"
    code, said = validate(f"config:\n  {plugins}")

    assert (code, "hunter2" in said) == (2, False)
    assert said.startswith("error: v.yaml:2: Billing has a secret argument")
    assert validate(plugins)[0] == 0
    assert validate("config: {plugins: {enabled: [{name: Billing, arguments: {limit: 2}}]}}")[0] == 0
