"""The READMEs of the supplied plugins, as sections of one page."""

import re
import tomllib
from pathlib import Path

from kruntimes_core.framework.configuration import SUPPLIED
from reference.markup import code, paragraphs

_PLUGINS = Path(__file__).parents[3] / "plugins"
_MESSAGES = re.compile(r"^(?:## Reasons\n\n)?\| reason \| waiting for \|(?:\n\|.*)+", re.MULTILINE)
"""A table of a plugin's reasons and their messages."""


def plugin_readmes(which: str) -> str:
    """A section for each `default` plugin, in calling order, or for each `optional` one."""
    folders = {_plugin_name(folder): folder for folder in sorted(_PLUGINS.glob("*/"))}
    names = {"default": SUPPLIED, "optional": [name for name in folders if name not in SUPPLIED]}[which]
    return paragraphs(*(_section(name, folders[name]) for name in names))


def _plugin_name(folder: Path) -> str:
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    ((name,),) = project["entry-points"].values()
    return name


def _section(name: str, folder: Path) -> str:
    # The first line is the title, and the last one leads to this page.
    text = "\n".join((folder / "README.md").read_text().splitlines()[1:-1])
    text = _MESSAGES.sub(_reasons_without_messages, text).replace("](../../docs/", "](../")
    lowered = re.sub(r"^##", "####", text.strip(), flags=re.MULTILINE)
    return paragraphs(f"### {name}", f"Distribution: `{folder.name}`.", lowered)


def _reasons_without_messages(table: re.Match[str]) -> str:
    """A sentence in place of the table, because `plugins info` and a waiting Run show the messages."""
    reasons = re.findall(r"^\| `(\w+)`", table[0], re.MULTILINE)
    return f"The plugin's reasons are {code(reasons)}."
