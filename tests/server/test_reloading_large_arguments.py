"""A large table that a validator attaches to `Arguments` does not keep the scheduler from reloading."""

import json
import timeit
from typing import Any

import pytest
from counting.effort import counted_lines
from pydantic import SecretStr, create_model

from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.framework.plugin_registry.argument_secrets import secrets_of
from tests.framework.configuration.secret_shapes import attaching, table
from tests.server.reloader import Reloader
from timed import TIMED

ROWS = 200_000 if TIMED else 1_000
PLUGIN = f"""
from functools import cache
from typing import Any

from pydantic import BaseModel, SecretStr, model_validator

from kruntimes_core import hookimpl


@cache
def prices():
    return [dict(id=row, team=str(row), price=row / 7) for row in range({ROWS})]


class Prices:
    class Arguments(BaseModel):
        token: SecretStr | None = None
        table: Any = None

        @model_validator(mode="after")
        def attach(self):
            self.table = prices()
            return self

    def __init__(self, arguments):
        self.table = arguments.table

    @hookimpl
    def score(self, pod):
        return len(self.table)
"""

pytestmark = pytest.mark.benchmark


@pytest.mark.parametrize("field_type", [Any, None])
def test_the_search_for_secrets_costs_little_for_each_row(field_type):
    rows = table(ROWS)
    arguments = attaching(create_model("Arguments", login=SecretStr), rows, field_type)(login="made-up")

    def search():
        assert secrets_of(arguments) == {"made-up"}

    with counted_lines() as lines:
        search()
    assert lines() < 50 * ROWS
    if TIMED:
        text = json.dumps(rows)
        searching = min(timeit.repeat(search, number=1))
        parsing = min(timeit.repeat(lambda: json.loads(text), number=1))
        print(f"the search takes {searching / parsing:.1f} times as long as parsing the table")  # noqa: T201
        assert searching <= 3 * parsing


def test_a_reload_works(tmp_path):
    (tmp_path / "prices.py").write_text(PLUGIN)
    (tmp_path / "config.yaml").write_text("plugins: {enabled: [{name: Prices, weight: 2}]}")
    reloader = Reloader(tmp_path / "config.yaml", files=(PluginFile.read(str(tmp_path / "prices.py")),))
    line = reloader.reload()
    assert reloader.applied, line
    assert (reloader.plugin("Prices").weight, reloader.score("Prices")) == (2, ROWS)
