"""The kinds of changes in an answer document, from their TypedDicts."""

import inspect
from typing import get_args, get_type_hints

from kruntimes_core.explanation import changes
from kruntimes_core.explanation.change_format import ChangeDocument
from reference.docstrings import of_attributes
from reference.markup import code, table


def change_table() -> str:
    """Return a table with the job, the meaning and the further keys of each kind of change."""
    return table(("kind", "job", "meaning", "keys"), map(_row, get_args(ChangeDocument)))


def _row(document: type) -> tuple[str, ...]:
    kinds = get_args(get_type_hints(document)["kind"])
    keys = " ".join(f"`{key}`: {text}" for key, text in of_attributes(document).items())
    return code(kinds), code([getattr(changes, kinds[0]).job]), inspect.getdoc(document), keys
