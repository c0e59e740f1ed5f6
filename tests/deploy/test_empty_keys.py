"""An empty key of `config` means the same in the chart's values as in the scheduler's own file."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args

import pytest

from deployment.chart import CHART, RELEASE, ChartError, completed, render
from kruntimes_core.framework.configuration.files import load_configuration
from kruntimes_core.framework.configuration.models import Configuration, ConfigurationError, Section
from programs import HELM, HELM_3, Program

pytestmark = pytest.mark.parametrize("program", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])

PLUGINS = {
    "disabled": ["Other"],
    # A null among a plugin's arguments is a value, which must reach the plugin.
    "enabled": [{"name": "Mine", "weight": 2, "arguments": {"limit": None, "tenants": {"a": None}}}],
}
FILLED = {
    "plugins": PLUGINS,
    "profiles": [{"name": "batch", "runtimes": ["py"], "plugins": PLUGINS}],
    "backoff": {"initialSeconds": 2, "maxSeconds": 30},
    "events": {"perSecond": 0, "placements": True},
    "takeBackStrandedRuns": False,
    "pauseFailingPods": False,
}
"""This has every section, and values that differ from the defaults, so that a lost one is noticed."""


def sections_in(annotation: Any) -> Iterator[type[Section]]:
    """Yield the sections that a field of this type contains, directly or in a list."""
    if isinstance(annotation, type) and issubclass(annotation, Section):
        yield annotation
    for argument in get_args(annotation):
        yield from sections_in(argument)


def emptied(model: type[Section], filled: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Yield the path of each key of the model at any depth, and a copy of `filled` with that key empty."""
    if isinstance(filled, list):
        yield from ((where, [entry]) for where, entry in emptied(model, filled[0], f"{path}/0"))
        return
    for field in model.model_fields.values():
        key = field.alias
        yield f"{path}/{key}", {**filled, key: None}
        for section in sections_in(field.annotation):
            for where, below in emptied(section, filled[key], f"{path}/{key}"):
                yield where, {**filled, key: below}


CONFIGS = {"/config": None, **dict(emptied(Configuration, FILLED, "/config"))}


def read(text: str) -> Configuration:
    return load_configuration(text, "config.yaml")


@pytest.mark.parametrize("path", CONFIGS)
def test_the_chart_treats_an_empty_key_as_the_scheduler_does(program: Program, path: str) -> None:
    config = CONFIGS[path]
    try:
        expected = read(json.dumps(config))
    except ConfigurationError:
        with pytest.raises(ChartError, match=path):
            render({"config": config}, program=program)
    else:
        assert read(render({"config": config}, program=program).files["config.yaml"]) == expected


def test_an_empty_key_means_the_same_beside_plugin_files(program: Program) -> None:
    """The configuration then reaches the Pods in an annotation, and not in the ConfigMap."""
    config = CONFIGS["/config/plugins/enabled"]
    rendered = render({"config": config, "plugins": {"files": {"rule": "x = 1\n"}}}, program=program)
    assert read(rendered.files["config.yaml"]) == read(json.dumps(config))


@pytest.mark.parametrize("path", ["/config", "/config/plugins/enabled"])
def test_a_parent_chart_may_leave_a_key_empty(program: Program, path: str, tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "charts" / RELEASE)
    (tmp_path / "Chart.yaml").write_text("apiVersion: v2\nname: parent\nversion: 1.0.0\n")
    (tmp_path / "values.yaml").write_text(json.dumps({RELEASE: completed({"config": CONFIGS[path]})}))
    rendered = render(chart=tmp_path, program=program)
    assert read(rendered.files["config.yaml"]) == read(json.dumps(CONFIGS[path]))


@pytest.mark.parametrize("value", [[], None], ids=str)
def test_a_misspelt_key_is_refused_without_the_advice_to_write_null(program: Program, value: Any) -> None:
    with pytest.raises(ChartError, match="'enabld' not allowed") as raised:
        render({"config": {"plugins": {"enabld": value}}}, program=program)
    assert "null" not in str(raised.value)
