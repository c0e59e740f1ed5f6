"""Formats paused Pods, holds, limits and the shares of tenants as text for `queue` and `plan`."""

from collections.abc import Iterator, Sequence

from kruntimes_core.explanation.competition import tenant_text
from kruntimes_core.explanation.queue_format import (
    HoldDocument,
    InRuntime,
    LimitDocument,
    PausedPodDocument,
    ShareDocument,
    StandingsDocument,
)
from kruntimes_core.explanation.waiting_words import HAS_HAD
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table

_HEADINGS = ("RUNTIME", "TENANT", "WAITING", "HAS HAD", "USES")
_MAX_SHOWN = 10


def competition_lines(
    document: StandingsDocument, screen: Screen, namespace: str | None, *, wide: bool = True
) -> Iterator[str]:
    """Yield the pauses, holds, limits and shares, each kind after an empty line.

    namespace: the only namespace in the document, or None if it may have several.
    wide: whether to show all entries instead of a few of each kind.
    """
    yield from _sentences("Pause", document["pausedPods"], screen, namespace, wide=wide)
    yield from _sentences("Hold", document["holds"], screen, namespace, wide=wide)
    yield from _sentences("Limit", document["limits"], screen, namespace, wide=wide)
    if shares := document["shares"]:
        shown = (
            shares if wide or len(shares) <= _MAX_SHOWN else sorted(shares, key=_share_sort_key)[:_MAX_SHOWN]
        )
        yield ""
        yield from table(_HEADINGS, [_row(share, namespace) for share in shown], screen, keep=_HEADINGS[:-1])
        yield from _omission_note(shares, shown, "tenants")


def _sentences(
    label: str,
    entries: Sequence[PausedPodDocument | HoldDocument | LimitDocument],
    screen: Screen,
    namespace: str | None,
    *,
    wide: bool,
) -> Iterator[str]:
    """Yield a sentence for each entry that is shown, and say if others are left out."""
    if entries:
        shown = entries if wide else entries[:_MAX_SHOWN]
        yield ""
        for entry in shown:
            yield from screen.wrap(f"{label} in {runtime_text(entry, namespace)}: {entry['text']}")
        yield from _omission_note(entries, shown, f"{label.lower()}s")


def _share_sort_key(share: ShareDocument) -> tuple[bool, float]:
    """Return a sort key that puts tenants with waiting Runs first, and then those with larger shares."""
    return not share["waiting"], -share["share"]


def _row(share: ShareDocument, namespace: str | None) -> tuple[object, ...]:
    uses = f"{share['share']:.0%} ({share['uses']})" if share["used"] else share["uses"]
    has_had = HAS_HAD.get(share["standing"] or "")
    return runtime_text(share, namespace), tenant_text(share["tenant"]), share["waiting"], has_had, uses


def runtime_text(document: InRuntime, namespace: str | None) -> str:
    """Return the Runtime of an entry, with its namespace unless the output has only the given one."""
    return document["runtime"] if namespace else f"{document['namespace']}/{document['runtime']}"


def _omission_note(entries: Sequence[object], shown: Sequence[object], noun: str) -> Iterator[str]:
    if len(entries) > len(shown):
        yield f"{len(shown)} of {len(entries)} {noun}: -o wide lists all"
