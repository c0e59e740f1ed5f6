"""The parts of the manual that are generated from the code.

In a page, the Markdown that `PARTS[NAME]` returns stands between a line `<!-- generated: NAME ARGUMENTS -->`
and a line `<!-- end generated -->`. `tox -e reference` writes it there, so that the pages are complete on a
git host. That runs `python -m reference`, with `tests/tools` on the import path.
"""

import re
from collections.abc import Callable
from pathlib import Path

from reference import changes, commands, documents, keys, metrics, plugin_api, readmes, testing_kit

DOCS = Path(__file__).parents[3] / "docs"

PARTS: dict[str, Callable[..., str]] = {
    "change-table": changes.change_table,
    "command": commands.command,
    "common-options": commands.common_options,
    "keys": keys.keys,
    "document": documents.document,
    "added-keys": documents.added_keys,
    "metrics": metrics.metrics,
    "hook-table": plugin_api.hook_table,
    "hooks": plugin_api.hooks,
    "host-api": plugin_api.host_api,
    "public-names": plugin_api.public_names,
    "plugin-readmes": readmes.plugin_readmes,
    "plugin-checks": testing_kit.plugin_checks,
    "testing-kit": testing_kit.kit_reference,
}

_PART = re.compile(
    r"^<!-- generated: (.+) -->\n(?s:(?!<!-- generated: ).)*?^<!-- end generated -->$", re.MULTILINE
)


def regenerated(page: str) -> str:
    """The Markdown of a page, with each generated part as the code gives it now."""
    written, parts = _PART.subn(_part, page)
    if parts != page.count("<!-- generated:"):
        raise ValueError(f"a generated part of {page.splitlines()[0]!r} lacks `<!-- end generated -->`")
    return written


def _part(found: re.Match[str]) -> str:
    name, *arguments = found[1].split()
    return f"<!-- generated: {found[1]} -->\n\n{PARTS[name](*arguments)}\n\n<!-- end generated -->"
