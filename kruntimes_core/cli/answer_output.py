"""Formats an answer, the document that explains one Run, as text for `why` and `plan --explain`.

The text begins with the explanation and the advice. The wide form adds the evidence: the suggestions, the
competing Runs, the filters, the Pods, the history, and the source of the answer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from kruntimes_core.cli.older_documents import completed_answer
from kruntimes_core.engine.decision_format import CandidateDocument
from kruntimes_core.engine.decisions import HOST, INSUFFICIENT_CAPACITY, PLUGIN_ERROR
from kruntimes_core.explanation import BasisSource, group_of
from kruntimes_core.explanation.answer_format import (
    ActionDocument,
    AnswerDocument,
    FilterDocument,
    PodGroupDocument,
)
from kruntimes_core.explanation.answer_reading import action_sentences
from kruntimes_core.explanation.competition import competition_sentences
from kruntimes_core.framework.runtime import ROOM_HELD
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
_SOURCES: Mapping[str, str] = {
    BasisSource.HOST: "the scheduler's own record",
    BasisSource.LIVE: "a plan on live objects",
    BasisSource.FILE: "a plan on the given objects",
}
_INDENT = "  "


def answer_lines(
    answer: AnswerDocument, screen: Screen, asked: QuestionOptions, wide: bool = False
) -> Iterator[str]:
    """Yield the lines that show an answer.

    asked: the options with which the answer was made.
    wide: whether to show every section.
    """
    answer = completed_answer(answer)
    explained = answer["explanation"]
    if not explained[
        "sentences"
    ]:  # a scheduler of release 0.2.0 has its advice in the summary and the tables
        explained = {"sentences": [answer["summary"]], "actions": []}
        wide = True
    colour = "red" if answer["tier"] in ("never", "error") else OUTCOME_COLOURS.get(answer["outcome"])
    first, *others = explained["sentences"]
    yield from (screen.painted(line, colour) for line in _prose(first, screen))
    yield from (line for sentence in others for line in _prose(sentence, screen))
    sections = [_actions(explained["actions"], screen)]
    if wide:
        sections += [_help(answer, screen), _competition(answer, screen)]
        sections += [] if asked.pod else [_funnel(answer, screen)]
    if asked.pod:
        sections.append(_one_pod(answer, screen))
    elif wide or asked.all_pods or _pods_tell_the_cause(answer):
        sections.append(_pods(answer, screen, asked.all_pods))
    if wide:
        sections += [_history(answer, screen), _basis(answer, screen)]
    else:
        # Without these notes, the result of a what-if or of a cut-off question would be hard to understand.
        cut_off = not answer["funnel"] and not answer["help"]["complete"]
        notes = answer["help"]["notes"] if answer["whatIf"] or cut_off else []
        sections.append(_notes([*notes, *answer["basis"]["notes"]], screen))
    for section in sections:
        if lines := list(section):
            yield from ("", *lines)


def _pods_tell_the_cause(answer: AnswerDocument) -> bool:
    """Return whether the table of Pods says more than the sentences do."""
    if answer["outcome"] == "Scheduled":
        return answer["pods"] > 1 and not answer["whatIf"] and not answer["tier"]
    if answer["tier"] not in ("now", "never") or answer["limit"]:
        return False
    return any(one["reason"] not in (INSUFFICIENT_CAPACITY, ROOM_HELD) for one in answer["candidates"])


def _actions(actions: Sequence[ActionDocument], screen: Screen) -> Iterator[str]:
    """Yield the section "What to do", with the cautions and the command of each action."""
    if actions:
        yield "What to do:"
    for action in actions:
        instruction, *cautions = action_sentences(action["text"])
        yield from _indented(instruction, _INDENT, screen)
        for caution in cautions:
            # A colon would suggest that the command carries out the last caution.
            yield from _indented(f"{caution.rstrip('.:')}.", f"{_INDENT}- ", screen)
        if action["command"]:  # on one line however long it is, so that it can be copied
            yield 3 * _INDENT + printable(action["command"])


def _indented(text: str, start: str, screen: Screen) -> Iterator[str]:
    """Wrap a text, and yield its first line after a prefix and the other lines aligned with it."""
    first, *others = _prose(text, replace(screen, columns=screen.columns and screen.columns - len(start)))
    yield start + first
    yield from (" " * len(start) + line for line in others)


def candidate_table(
    groups: Iterable[PodGroupDocument], pods: int, screen: Screen, totals: bool = True
) -> Iterator[str]:
    """Return the lines of a table that has a row for each group of similar candidates.

    A single Pod is shown by its name, and several Pods are counted, as in `12 of 15`.

    pods: the number of all Pods.
    totals: whether to show the column of the total scores.
    """
    rows = [
        (
            one["pods"][0] if one["count"] == 1 else f"{one['count']} of {pods}",
            one["verdict"],
            *([one["total"]] if totals else []),
            one["text"],
        )
        for one in groups
    ]
    return _table(("POD", "VERDICT", *(["TOTAL"] if totals else []), "WHY"), rows, screen)


def _help(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
    """Yield the changes that would let the Run start, and how many Pods the whole queue lacks."""
    found = answer["help"]
    rows = [(one["action"], one["text"]) for one in found["suggestions"]]
    if advised := [row for row in rows if row[0]]:
        yield "What would help:"
        yield from _table(("ACTION", "THE RUN STARTS IF"), advised, screen)
    if missing := answer["missingPods"]:
        yield from _prose(f"For the whole queue of Runtime {missing['runtime']}: {missing['text']}.", screen)
    yield from _notes(found["notes"], screen)


def _competition(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
    for label, sentence in competition_sentences(answer):
        yield from _prose(f"{label}: {sentence}.", screen)


def _funnel(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
    """Yield a table of how many Pods pass each filter, both alone and after the earlier filters."""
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


def _pods(answer: AnswerDocument, screen: Screen, all_pods: bool) -> Iterator[str]:
    """Yield the table of candidates. Similar Pods share a row unless `all_pods` is set."""
    groups = [group_of([one]) for one in answer["candidates"]] if all_pods else answer["groups"]
    if not groups:
        return
    unasked = [step["plugin"] for step in answer["funnel"] if step["alone"] is None]
    # The rows still show what such a plugin said when the Run was last tried.
    shown = {one["text"].partition(":")[0] for one in groups}
    names = ", ".join(f"{plugin} again" if plugin in shown else plugin for plugin in unasked)
    yield from _prose(f"Candidates, without asking {names}:" if names else "Candidates:", screen)
    yield from candidate_table(
        groups, answer["pods"], screen, totals=any(one["total"] is not None for one in groups)
    )
    if more := answer["pods"] - sum(one["count"] for one in groups):
        yield f"{_INDENT}and {more} more: --all-pods lists them"


def _one_pod(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
    """Yield the result of every filter and scorer for the Pod that `--pod` selects."""
    for candidate in answer["candidates"]:
        yield from _prose(f"{candidate['pod']} {_standing(candidate, answer['groups'][0])}:", screen)
        filters = [(one["plugin"], one["verdict"], _rejection(one)) for one in candidate["filters"]]
        yield from _table(("FILTER", "VERDICT", "WHY"), filters, screen)
        scores = [
            (by, one["normalized"], one["weight"], one["raw"]) for by, one in candidate["scores"].items()
        ]
        if scores:
            yield from ("", *_table(("SCORER", "SCORE", "WEIGHT", "RAW"), scores, screen))


def _standing(candidate: CandidateDocument, best: PodGroupDocument) -> str:
    """Say why a Pod is rejected or how it compares with the best, in words that follow its name."""
    if candidate["reason"] == PLUGIN_ERROR:
        return f"is rejected because {candidate['plugin']} fails ({candidate['detail']})"
    if candidate["reason"]:
        return f"is rejected by {candidate['plugin'] or HOST} ({candidate['reason']})"
    total = candidate["total"]
    first = best["pods"][0]
    if candidate["pod"] == first or best["total"] is None:
        return f"is {candidate['verdict']}, with a total of {total}"
    if total == best["total"] and first < candidate["pod"]:
        return f"is feasible, with the same total ({total}) as {first}, whose name comes first"
    return f"is feasible, with a total of {total} against {best['total']} of {first}"


def _rejection(said: FilterDocument) -> str | None:
    return f"{said['reason']} ({said['detail']})" if said["detail"] else said["reason"]


def _history(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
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


def _basis(answer: AnswerDocument, screen: Screen) -> Iterator[str]:
    """Yield the source, time and profile of the answer, followed by the notes about them."""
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
    """Make a text printable, and wrap it if the screen has a width."""
    return [printable(text)] if screen.columns is None else wrapped(printable(text), screen.columns)
