"""Holds, shares and limits for people, in the output of `why`, `queue` and `plan`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from kruntimes_core.explanation.competition import tenant_text
from kruntimes_core.explanation.waiting_words import HAS_HAD
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable, wrapped

_Document = Mapping[str, Any]
_HEADINGS = ("RUNTIME", "TENANT", "WAITING", "HAS HAD", "USES")
_FEW = 10


def competition_lines(
    document: _Document, screen: Screen, namespace: str | None, *, wide: bool = True
) -> Iterator[str]:
    """Of a queue or plan document, each kind after an empty line. wide: all, and not only the first few.

    namespace: the only one in the document, or None. An older scheduler's document has none of the keys.
    """
    for key, word in (("holds", "Hold"), ("limits", "Limit")):
        if found := document.get(key):
            shown = found if wide else found[:_FEW]
            yield ""
            yield from _prose(
                (f"{word} in {_runtime(one, namespace)}: {one['text']}" for one in shown), screen
            )
            yield from _more(found, shown, key)
    if shares := document.get("shares"):
        shown = shares if wide or len(shares) <= _FEW else sorted(shares, key=_weight)[:_FEW]
        yield ""
        yield from table(_HEADINGS, [_row(one, namespace) for one in shown], screen, keep=_HEADINGS[:-1])
        yield from _more(shares, shown, "tenants")


def _weight(share: _Document) -> tuple[bool, float]:
    return not share["waiting"], -share["share"]


def _row(share: _Document, namespace: str | None) -> tuple[object, ...]:
    uses = f"{share['share']:.0%} ({share['uses']})" if share["used"] else share["uses"]
    has_had = HAS_HAD.get(share.get("standing", ""))
    return _runtime(share, namespace), tenant_text(share["tenant"]), share["waiting"], has_had, uses


def _runtime(document: _Document, namespace: str | None) -> str:
    return str(document["runtime"]) if namespace else f"{document['namespace']}/{document['runtime']}"


def _more(every: Sequence[object], shown: Sequence[object], what: str) -> Iterator[str]:
    if len(every) > len(shown):
        yield f"{len(shown)} of {len(every)} {what}: -o wide lists all"


def _prose(texts: Iterable[str], screen: Screen) -> Iterator[str]:
    for text in map(printable, texts):
        yield from wrapped(text, screen.columns) if screen.columns else [text]
