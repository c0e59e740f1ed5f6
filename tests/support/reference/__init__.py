"""The parts of the manual that are generated from the code.

A line `::: NAME ARGUMENTS` in a page stands for the Markdown that `PARTS[NAME]` returns. The build of the
site and the tests of the manual both replace these lines, so they see the same text and the same anchors.
"""

import re
from collections.abc import Callable
from functools import cache

from reference import commands, keys, metrics, plugin_api, readmes, testing_kit

PARTS: dict[str, Callable[..., str]] = {
    "command": commands.command,
    "command-table": commands.command_table,
    "keys": keys.keys,
    "metrics": metrics.metrics,
    "hook-table": plugin_api.hook_table,
    "hooks": plugin_api.hooks,
    "host-api": plugin_api.host_api,
    "public-names": plugin_api.public_names,
    "plugin-readmes": readmes.plugin_readmes,
    "plugin-checks": testing_kit.plugin_checks,
    "testing-kit": testing_kit.kit_reference,
}


@cache
def expanded(page: str) -> str:
    """The Markdown of a page, with its generated parts."""
    return re.sub(r"^::: (.+)$", lambda line: _part(*line[1].split()), page, flags=re.MULTILINE)


def _part(name: str, *arguments: str) -> str:
    return PARTS[name](*arguments)
