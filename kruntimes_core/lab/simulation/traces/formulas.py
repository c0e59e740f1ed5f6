"""Text that a spreadsheet would run as a formula is written behind an apostrophe, and read without it."""

from __future__ import annotations

import re

# Apostrophes of the text's own count too, so that reading takes away only what writing added.
_FORMULA = re.compile(r"'*(?:[\t\r\n]|\s*[-=+@\uff0b\uff0d\uff1d\uff20])")


def escaped(text: str) -> str:
    """The cell for a text."""
    return f"'{text}" if _FORMULA.match(text) else text


def unescaped(cell: str) -> str:
    """The text in a cell."""
    return cell[1:] if cell[:1] == "'" and _FORMULA.match(cell) else cell
