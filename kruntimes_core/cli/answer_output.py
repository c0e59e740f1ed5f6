"""An answer for people: the summary first, then what would help, the funnel, the Pods and the history."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from kruntimes_core.engine.decisions import HOST
from kruntimes_core.explanation import BasisSource, group_of
from kruntimes_core.explanation.competition import competition_sentences
from kruntimes_core.model.messages import counted
from kruntimes_core.model.times import format_duration
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable, wrapped
from kruntimes_core.server.answer_query import QuestionOptions

OUTCOME_COLOURS = {
    "Scheduled": "green",
    "Waiting": "yellow",
    "Backoff": "yellow",
    "Failed": "red",
    "Cancelled": "bright_black",
    "Ignored": "bright_black",
}
_COLOURS = {
    "OUTCOME": OUTCOME_COLOURS,
    "VERDICT": {"chosen": "green", "passed": "green", "rejected": "red", "failed": "red"},
    "PASS ALONE": {"0": "red"},
    "LEFT": {"0": "red"},
}
_SOURCES = {
    BasisSource.HOST: "the scheduler's own record",
    BasisSource.LIVE: "a plan on live objects",
    BasisSource.FILE: "a plan on the given objects",
}
_INDENT = "  "
_Document = Mapping[str, Any]


def answer_lines(answer: _Document, screen: Screen, asked: QuestionOptions) -> Iterator[str]:
    """The lines of an answer document. asked: the options with which it was made."""
    colour = "red" if answer["tier"] in ("never", "error") else OUTCOME_COLOURS.get(answer["outcome"])
    yield from (screen.painted(line, colour) for line in _prose(answer["summary"], screen))
    pods = (
        [_one_pod(answer, screen)]
        if asked.pod
        else [_funnel(answer, screen), _pods(answer, screen, asked.all_pods)]
    )
    first = (_help(answer, screen), _competition(answer, screen))
    for section in (*first, *pods, _history(answer, screen), _basis(answer, screen)):
        if lines := list(section):
            yield from ("", *lines)


def candidate_table(groups: Iterable[_Document], pods: int, screen: Screen) -> Iterator[str]:
    """A line for each group of candidates: one Pod by name, several as in `12 of 15`. pods: their number."""
    rows = [
        (
            one["pods"][0] if one["count"] == 1 else f"{one['count']} of {pods}",
            one["verdict"],
            one["total"],
            one["text"],
        )
        for one in groups
    ]
    return _table(("POD", "VERDICT", "TOTAL", "WHY"), rows, screen)


def _help(answer: _Document, screen: Screen) -> Iterator[str]:
    found = answer["help"]
    if found["suggestions"]:
        yield "What would help:"
        rows = [(", ".join(one["jobs"]), one["text"]) for one in found["suggestions"]]
        yield from _table(("WHOSE JOB", "THE RUN FITS IF"), rows, screen)
    if missing := answer.get("missingPods"):  # an older scheduler does not count them
        yield from _prose(f"Runtime {missing['runtime']}: {missing['text']}.", screen)
    yield from _notes(found["notes"], screen)


def _competition(answer: _Document, screen: Screen) -> Iterator[str]:
    for label, sentence in competition_sentences(answer):
        yield from _prose(f"{label}: {sentence}.", screen)


def _funnel(answer: _Document, screen: Screen) -> Iterator[str]:
    if not answer["funnel"] or not answer["pods"]:
        return
    pods = f"{counted(answer['pods'], 'Pod')} of the Runtime {answer['runtime']}"
    yield from _prose(f"Filters, on {pods}:", screen)
    rows = [
        (
            step["plugin"],
            "not asked" if step["alone"] is None else step["alone"],
            step["after"],
            ", ".join(f"{reason}={number}" for reason, number in step["reasons"].items()),
        )
        for step in answer["funnel"]
    ]
    yield from _table(("FILTER", "PASS ALONE", "LEFT", "REJECTED"), rows, screen)


def _pods(answer: _Document, screen: Screen, all_pods: bool) -> Iterator[str]:
    groups = [group_of([one]) for one in answer["candidates"]] if all_pods else answer["groups"]
    if not groups:
        return
    unasked = ", ".join(step["plugin"] for step in answer["funnel"] if step["alone"] is None)
    yield from _prose(f"Candidates, without asking {unasked}:" if unasked else "Candidates:", screen)
    yield from candidate_table(groups, answer["pods"], screen)
    if more := answer["pods"] - sum(one["count"] for one in groups):
        yield f"{_INDENT}and {more} more: --all-pods lists them"


def _one_pod(answer: _Document, screen: Screen) -> Iterator[str]:
    for candidate in answer["candidates"]:
        yield from _prose(f"{candidate['pod']} {_standing(candidate, answer['groups'][0])}:", screen)
        filters = [(one["plugin"], one["verdict"], _rejection(one)) for one in candidate["filters"]]
        yield from _table(("FILTER", "VERDICT", "WHY"), filters, screen)
        scores = [
            (by, one["normalized"], one["weight"], one["raw"]) for by, one in candidate["scores"].items()
        ]
        if scores:
            yield from ("", *_table(("SCORER", "SCORE", "WEIGHT", "RAW"), scores, screen))


def _standing(candidate: _Document, best: _Document) -> str:
    if candidate["reason"]:
        return f"is rejected by {candidate['plugin'] or HOST} ({candidate['reason']})"
    total, first = candidate["total"], best["pods"][0]
    if candidate["pod"] == first or best["total"] is None:
        return f"is {candidate['verdict']}, with a total of {total}"
    if total == best["total"] and first < candidate["pod"]:
        return f"is feasible, with the same total ({total}) as {first}, whose name comes first"
    return f"is feasible, with a total of {total} against {best['total']} of {first}"


def _rejection(said: _Document) -> str | None:
    return f"{said['reason']} ({said['detail']})" if said["detail"] else said["reason"]


def _history(answer: _Document, screen: Screen) -> Iterator[str]:
    if not answer["history"]:
        return
    yield "History:"
    rows = [
        (
            one["at"].removeprefix(answer["now"][: len("2006-01-02T")]),
            None if one["seconds"] is None else format_duration(one["seconds"]),
            one["wokenBy"],
            one["outcome"],
            f"on {one['pod']}" if one["pod"] else one["reason"],
        )
        for one in answer["history"]
    ]
    yield from _table(("AT", "FOR", "WOKEN BY", "OUTCOME", "REASON"), rows, screen)


def _basis(answer: _Document, screen: Screen) -> Iterator[str]:
    basis = answer["basis"]
    yield from _prose(
        f"Basis: {_SOURCES[basis['source']]}, at {basis['at']}, profile {basis['profile']}.", screen
    )
    yield from _notes(basis["notes"], screen)


def _table(headings: Sequence[str], rows: Iterable[Sequence[object]], screen: Screen) -> Iterator[str]:
    return table(headings, rows, screen, _INDENT, colours=_COLOURS)


def _notes(notes: Iterable[str], screen: Screen) -> Iterator[str]:
    for note in notes:
        yield from _prose(f"Note: {note}" + ("" if note.endswith("?") else "."), screen)


def _prose(text: str, screen: Screen) -> list[str]:
    return [printable(text)] if screen.columns is None else wrapped(printable(text), screen.columns)
