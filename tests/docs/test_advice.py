"""The commands that pages, help texts and errors recommend are safe and consistent."""

import re

from kruntimes_core.planner.sources import DUMP_COMMAND
from tests.docs.pages import ROOT, all_pages

TEXTS = [
    *(page.path for page in all_pages()),
    *sorted((ROOT / "docs" / "examples").rglob("*.md")),
    *sorted((ROOT / "kruntimes_core").rglob("*.py")),
    *sorted((ROOT / "plugins").glob("*/src/**/*.py")),
]


def test_no_text_advises_installing_kruntimes_from_a_package_index() -> None:
    """Our distributions are on no index: whoever claims a name there would be installed instead."""
    advice = re.compile(r"pip install[^\n&|;]*\s[\"']?kruntimes|pypi\.org/project/kruntimes")
    assert [path for path in TEXTS if advice.search(path.read_text())] == []


def test_every_documented_dump_command_lists_the_resources_that_plan_reads() -> None:
    dump = re.compile(r"kubectl get ((?:runs[\w.]*|pods),[\w,.]*)")
    found = [(path, resources) for path in TEXTS for resources in dump.findall(path.read_text())]
    assert [(path, resources) for path, resources in found if resources != DUMP_COMMAND.split()[2]] == []


def test_every_command_names_our_resources_in_full() -> None:
    """Another CRD may have the same short name, and kubectl would then take that one."""
    verbs = "get|patch|edit|describe|delete|label|annotate|wait"
    short = re.compile(rf"kubectl (?:{verbs}) (?:\S+,)?(?:run|runtime|persistentworkspace)s?(?![\w.-])")
    chart = sorted((ROOT / "deploy" / "chart" / "templates").glob("*.t*"))
    texts = {path: re.sub('", "', " ", path.read_text()) for path in [*TEXTS, *chart]}
    assert [(path.name, found) for path, text in texts.items() for found in short.findall(text)] == []
