"""Text that a spreadsheet would run as a formula is written behind an apostrophe, and read without it."""

import re

# The text's own leading apostrophes match too, so that reading removes only what writing added.
_FORMULA = re.compile(r"'*(?:[\t\r\n]|\s*[-=+@\uff0b\uff0d\uff1d\uff20])")


def escaped(text: str) -> str:
    """Put an apostrophe before a text that a spreadsheet would run as a formula."""
    return f"'{text}" if _FORMULA.match(text) else text


def unescaped(cell: str) -> str:
    """Remove the apostrophe that `escaped` added, if there is one."""
    return cell[1:] if cell[:1] == "'" and _FORMULA.match(cell) else cell
