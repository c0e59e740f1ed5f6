"""Reads the JSON of an API server. It accepts all that the server stores, so no object fails a whole list.

The fast decoder refuses some of it: more than 200 levels of nesting (the server takes 10,000) and, in
`managedFields`, which the server passes on as they were written, half of a surrogate pair, bytes that are not
UTF-8, and numbers of thousands of digits. Such a text is repaired first.
"""

import asyncio
import json
import re
from typing import Any

from pydantic_core import from_json

_KEPT_DEPTH = 100
"""Far more than any field has that decides a placement."""
_LONGEST_INTEGER = 600
"""In characters. Python may refuse to convert more than 640 digits."""
# All up to the next bracket outside of a string, or to the end. It never backtracks, so the time is linear.
_BRACKET = re.compile(
    r'(?:[^"\[\]{}]++|"(?:[^"\\]++|\\.)*+"?)*+(?:(?P<open>[\[{])|(?P<close>[\]}])|\Z)', re.DOTALL
)
# An escaped backslash and a whole pair are matched too, so that no match begins inside of them.
_SURROGATE = re.compile(
    r"(\\\\|\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2})|\\ud[89a-f][0-9a-f]{2}", re.IGNORECASE
)


def read_json(body: bytes) -> Any:
    """Return the value of a JSON text. Raises `ValueError` only if the text is not JSON."""
    try:
        return from_json(body)
    except ValueError:
        return _read_repaired(body)


async def read_json_async(body: bytes) -> Any:
    """Return the value of a JSON text as `read_json` does, but repair it on a thread.

    A page full of brackets would otherwise stop the loop for seconds.
    """
    try:
        return from_json(body)
    except ValueError:
        return await asyncio.to_thread(_read_repaired, body)


def _read_repaired(body: bytes) -> Any:
    """Repair and read a text.

    A value that is too deep becomes null, and a broken character U+FFFD, as in Go.
    """
    text = _without_deep_values(body.decode("utf-8", "replace"))
    text = _SURROGATE.sub(lambda match: match[1] or "\N{REPLACEMENT CHARACTER}", text)
    return json.loads(text, parse_int=_integer)


def _without_deep_values(text: str) -> str:
    """Replace each array or object that is nested too deeply with `null`."""
    pieces = []
    depth = 0
    kept_from = 0
    for match in _BRACKET.finditer(text):
        if match.lastgroup == "open":
            if depth == _KEPT_DEPTH:
                pieces.append(text[kept_from : match.end() - 1])
            depth += 1
        elif match.lastgroup == "close":
            depth -= 1
            if depth == _KEPT_DEPTH:
                kept_from = match.end()
    if depth:
        raise ValueError("the brackets do not match")
    return "null".join([*pieces, text[kept_from:]])


def _integer(digits: str) -> int | float:
    return int(digits) if len(digits) <= _LONGEST_INTEGER else float(digits)
