"""The page on waiting Runs says that its table has every reason but those of the reader's own plugins."""

import tomllib

from kruntimes_core.engine import decisions
from kruntimes_core.explanation.advice import FOR_OPERATOR
from kruntimes_core.explanation.question import QUEUED
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.framework.runtime import ROOM_HELD
from kruntimes_core.planner.last_words import UNKNOWN_REASON
from kruntimes_core.server.error_codes import NAMESPACE_NOT_SERVED, NAMESPACE_PAUSED
from tests.docs.pages import ROOT, page, rows


def test_the_table_has_each_reason_for_which_a_run_waits() -> None:
    table = page("docs/operate/why-a-run-waits.md").text.partition("\n## ")[0]
    listed = [reason for reasons, _ in rows(table) for reason in reasons.split(", ")]
    registry = PluginRegistry()
    projects = (tomllib.loads(one.read_text())["project"] for one in ROOT.glob("plugins/*/pyproject.toml"))
    supplied = [name for one in projects for group in one["entry-points"].values() for name in group]
    reasons = {reason for name in supplied for reason in registry.load(name).declaration.reasons}
    reasons |= {one.reason for one in vars(decisions).values() if isinstance(one, decisions.Cause)}
    # Another test compares this table of the reference with the code.
    for names, outcome, _ in rows(page("docs/reference/formats.md").section("Reasons of the host")):
        reasons |= set(names.split(", ") if outcome in ("Waiting", "Backoff") else ())
    reasons |= {QUEUED, ROOM_HELD, UNKNOWN_REASON, NAMESPACE_PAUSED, NAMESPACE_NOT_SERVED, *FOR_OPERATOR}
    assert sorted(listed) == sorted(reasons)
