"""The host's code has no name and no reason of a supplied plugin, outside the places that are listed here."""

import ast
import re
from importlib.metadata import entry_points
from pathlib import Path

import kruntimes_core
from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY
from kruntimes_core.model.pod import Unavailability

CORE = Path(kruntimes_core.__file__).parent
MAY_KNOW = (
    "explanation/advice.py",
    "framework/supplied_plugins.py",
    # These use the host, as a user does.
    "cli/dev/",
    "bench/",
    "dev/",
    "testing/",
)
ONLY_PRINTED = {
    # Examples of a name, in a help text and in errors.
    "framework/configuration/active_plugins.py: RuntimePodAvailability",
    "cli/plugins/info.py: RunAffinity",
    "framework/plugin_registry/discovery.py: RunAffinity",
    # The state of a Pod, which `plan` takes from its annotation. Only a check of capacity may report it.
    "cli/plan_output.py: PodDrained",
    "framework/plugin_registry/reserved_reasons.py: PodDrained",
}


def words_of_plugins():
    supplied = {path.name for path in (Path(__file__).parents[2] / "plugins").iterdir()}
    points = [one for one in entry_points(group="kruntimes.plugins") if one.dist.name in supplied]
    reasons = {reason for one in points for reason in getattr(one.load(), "reasons", ())}
    return {one.name for one in points} | reasons - {INSUFFICIENT_CAPACITY, *Unavailability}


def words_in_strings(path):
    nodes = list(ast.walk(ast.parse(path.read_text())))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    values = [node.value for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return set(re.findall(r"\w+", " ".join(value for value in values if isinstance(value, str))))


def test_the_host_knows_plugins_only_in_its_advice_and_its_list_of_supplied_plugins():
    words = words_of_plugins()
    assert {"Backfill", "LargerThanLimit"} <= words
    anywhere = re.compile("|".join(words))
    found = {
        f"{name}: {word}"
        for path in CORE.rglob("*.py")
        if not (name := path.relative_to(CORE).as_posix()).startswith(MAY_KNOW)
        and anywhere.search(path.read_text())
        for word in words & words_in_strings(path)
    }
    assert found == ONLY_PRINTED
