"""The built site shows everything that the code offers, and its links work without the network."""

import html
import inspect
import re
import subprocess
import sys
from pathlib import Path

import pytest

import kruntimes_core
from kruntimes_core.framework.hookspecs import argument_names, hook_names
from kruntimes_core.framework.plugin_registry import PluginRegistry
from reference.commands import contexts
from reference.keys import FILES, models
from tests.docs.pages import ROOT


def sections(site: Path, page: str) -> dict[str, set[str]]:
    """The words below each heading of the second or third level, by the heading's anchor."""
    _, *parts = re.split(r'<h[23] id="([^"]+)">', (site / page / "index.html").read_text())
    return {
        anchor: set(re.findall(r"[\w-]+", html.unescape(re.sub(r"<[^>]*>", " ", text))))
        for anchor, text in zip(parts[::2], parts[1::2], strict=True)
    }


def attributes(name: str) -> set[str]:
    kind = getattr(kruntimes_core, name)
    members = vars(kind) if inspect.isclass(kind) else ()
    return {attribute for attribute in members if attribute[0] != "_"}


def offered() -> dict[str, dict[str, set[str]]]:
    """By page and heading, the words that the site must show."""
    registry = PluginRegistry()
    plugins = [
        folder.name.removeprefix("kruntimes-").title().replace("-", "") for folder in ROOT.glob("plugins/*/")
    ]
    options = {
        context.command_path: {word for one in context.command.params for word in one.opts if word[0] == "-"}
        for context in contexts()
    }
    assert "--pods-for" in options["kruntimes simulate"]
    return {
        "reference/scheduler": {"Options": options.pop("kruntimes scheduler")},
        "reference/cli": options,
        "reference/formats": {
            model.__name__: {field.alias for field in model.model_fields.values()}
            for top in FILES.values()
            for model in models(top)
        },
        "reference/plugin-api": {
            **{hook: set(argument_names(hook)) for hook in hook_names()},
            **{name: attributes(name) for name in kruntimes_core.__all__ if name != "hookimpl"},
        },
        "reference/plugins": {name: set(registry.load(name).declaration.reasons) for name in plugins},
    }


# The tests share one build.
pytestmark = pytest.mark.xdist_group("site")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The site. The build fails if a link or an anchor leads nowhere."""
    folder = tmp_path_factory.mktemp("site")
    build = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", folder]
    subprocess.run(build, cwd=ROOT, check=True)
    return folder


def test_the_site_loads_nothing_from_elsewhere(site: Path) -> None:
    for path in site.rglob("*.html"):
        # For the class `mermaid`, the theme fetches a script from a CDN.
        assert not re.findall(r'<(?:script|link|img)\b[^>]*//[^>]*>|class="mermaid"', path.read_text()), path


def test_a_bar_in_a_table_has_no_backslash(site: Path) -> None:
    assert "TRUE|FALSE</code></td>" in (site / "reference/scheduler/index.html").read_text()


def test_the_built_pages_have_everything_that_the_code_offers(site: Path) -> None:
    missing = {}
    for page, expected in offered().items():
        shown = sections(site, page)
        for heading, words in expected.items():
            missing[page, heading] = words - shown[heading.lower().replace(" ", "-")]
    assert {place: words for place, words in missing.items() if words} == {}
