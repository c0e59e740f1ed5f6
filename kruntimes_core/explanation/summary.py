"""The sentences of an answer for people. The command and the page show them as they are."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from kruntimes_core.engine.decisions import WRITE_FAILED, Outcome, Tier
from kruntimes_core.engine.watches import FORBIDDEN, NOT_LISTED, NOT_SERVED
from kruntimes_core.explanation.changes import Job
from kruntimes_core.explanation.question import QUEUED, BasisSource
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.framework.runtime.watch_reads import WatchReads
from kruntimes_core.model.messages import counted
from kruntimes_core.model.run import Phase
from kruntimes_core.model.times import format_duration
from kruntimes_core.model.watch import RBAC_COMMAND, source_of

_Document = Mapping[str, Any]
_MOST_KEYS = 3
_FOR_MISSING_OBJECTS = {
    FORBIDDEN: f"Ask the scheduler instead, or get that permission ({Job.OPERATOR})",
    NOT_SERVED: f"Install the resource, or correct the plugin's watch ({Job.OPERATOR})",
    NOT_LISTED: f"If that lasts, see the scheduler's log ({Job.WAIT})",
}


def summary(answer: _Document, doubt: str | None = None) -> str:
    """Where the Run is or what it waits for, since when, what would help, and whose job that is.

    doubt: a sentence to put before the help.
    """
    assumed = " and ".join(change["text"] for change in answer["whatIf"])
    state = f"{answer['namespace']}/{answer['run']} {_state(answer)}".removesuffix(".")
    sentences = [f"If {assumed}, {state}" if assumed else state, doubt, *_remedy(answer)]
    return " ".join(f"{sentence}." for sentence in sentences if sentence)


def watched_cause(plugin: ActivePlugin, reads: WatchReads) -> str | None:
    """The objects that a plugin read for its rejection. No search can tell which change of them helps."""
    named = []
    for name, watch in plugin.watches.items():
        keys = sorted(key for by, of, key in reads if (by, of) == (plugin.name, name) and key is not None)
        if (plugin.name, name, None) in reads:
            named.append(f"all {source_of(watch).title}")
        elif keys:
            more = f" and {len(keys) - _MOST_KEYS} more" if len(keys) > _MOST_KEYS else ""
            named.append(f"{watch.resource} ({', '.join(keys[:_MOST_KEYS])}{more})")
    if not named:
        return None
    objects = " and ".join(dict.fromkeys(named))
    return f"{plugin.name} decides by {objects}: a change there may place the Run"


def help_notes(answer: _Document) -> Iterator[str]:
    """What limits the suggestions."""
    found = answer["help"]
    if any(Job.RUN in one["jobs"] for one in found["suggestions"]):
        yield "to change the Run, create it again: its spec is immutable"
    if ahead := answer["ahead"]:
        whose = " of its tenant" if answer["share"] else ""
        yield f"the queue has {counted(ahead, 'Run')}{whose} with the same needs before this one"
    if found["leftOut"] and answer["funnel"]:
        yield f"not asked, because a question could change the plugin's state: {', '.join(found['leftOut'])}"
    if found["queueTooLong"]:
        yield "too many Runs go first to follow the queue: changes that need that are left out"
    elif not found["complete"]:
        yield "the search was limited to the nearest Pods and the fewest changes"


def _state(answer: _Document) -> str:
    reason, message = answer["reason"], answer["message"]
    match answer["outcome"]:
        case Outcome.SCHEDULED:
            return _placed(answer)
        case Outcome.FAILED if reason != Phase.FAILED:
            return f"is invalid ({reason}): {message}"
        case Outcome.WAITING | Outcome.BACKOFF if answer["whatIf"] or not answer["since"]:
            return f"would be {_held(answer)}"
        case Outcome.WAITING | Outcome.BACKOFF:
            return f"has been Pending for {_age(answer)}, {_held(answer)}"
        case Outcome.CANCELLED:
            return "was cancelled before it had a Pod"
        case Outcome.IGNORED if answer["phase"] == Phase.PENDING:
            return "is being deleted, and gets no Pod"
    return f"has no Pod, and its phase is {answer['phase']}" + (f": {message}" if message else "")


def _placed(answer: _Document) -> str:
    pod, pending = answer["pod"], answer["phase"] == Phase.PENDING
    if answer["whatIf"]:
        unasked = ", ".join(answer["help"]["leftOut"])
        return f"would be placed on {pod}" + (f" ({unasked} was not asked)" if unasked else "")
    if pending and answer["basis"]["source"] == BasisSource.HOST:
        return f"is being bound to {pod}"
    if pending:
        return f"is Pending, and a scheduler would place it on {pod}"
    ago = f" {_age(answer)} ago" if answer["since"] else ""
    return f"was placed on {pod}{ago}; its phase is {answer['phase']}"


def _held(answer: _Document) -> str:
    if answer["tier"] == Tier.ERROR:
        return f"held back by an error: {answer['error'] or answer['message']}"
    if answer["outcome"] == Outcome.BACKOFF:
        return "waiting for its retry delay to end"
    return "waiting for its turn in the queue" if answer["reason"] == QUEUED else str(answer["message"])


def _remedy(answer: _Document) -> Iterator[str]:
    found = answer["help"]
    if answer["tier"] == Tier.NEVER:
        yield "Waiting alone does not help"
    if answer["error"]:
        yield f"Correct or upgrade the plugin ({Job.OPERATOR})"
    elif answer["reason"] == WRITE_FAILED.reason:
        yield f"Let the API server accept the scheduler's writes of runs/status ({Job.OPERATOR})"
    elif answer["reason"] == FORBIDDEN and answer["basis"]["source"] != BasisSource.LIVE:
        yield f"Grant the rules that {RBAC_COMMAND} prints ({Job.OPERATOR})"
    elif answer["tier"] == Tier.ERROR and answer["reason"] in _FOR_MISSING_OBJECTS:
        yield _FOR_MISSING_OBJECTS[answer["reason"]]
    elif found["suggestions"]:
        best = found["suggestions"][0]
        yield f"It fits if {best['text']} ({', '.join(best['jobs'])})"
        if Job.RUN in best["jobs"]:
            yield "Create the Run again with that change"
    elif answer["outcome"] == Outcome.FAILED and answer["reason"] != Phase.FAILED:
        yield f"Correct that, and create the Run again ({Job.RUN})"
    else:
        yield from _without_suggestion(answer)


def _without_suggestion(answer: _Document) -> Iterator[str]:
    found = answer["help"]
    if answer["plugin"] in found["leftOut"]:
        yield f"The plugin {answer['plugin']} holds it back, based on its own state ({Job.WAIT})"
    elif found["queueTooLong"]:
        yield f"A long queue goes first, too long to find what places this Run ({Job.WAIT}, {Job.FLEET})"
        if (missing := answer["missingPods"]) and missing["like"] and missing["pods"]:
            pods = f"{'' if missing['complete'] else 'about '}{counted(missing['pods'], 'more Pod')}"
            yield f"With {pods} like {missing['like']}, {counted(missing['runs'], 'waiting Run')} would start"
    elif answer["tier"] and answer["funnel"]:
        yield f"No change that was tried helps: see what {answer['plugin']} requires ({Job.OPERATOR})"
    elif _only_planned(answer):
        yield f"If it stays Pending, see whether a scheduler runs ({Job.OPERATOR})"


def _only_planned(answer: _Document) -> bool:
    """Whether a Run of a cluster is Pending, although a plan finds a Pod for it."""
    live = answer["basis"]["source"] == BasisSource.LIVE and not answer["whatIf"]
    return bool(live and answer["pod"] and answer["phase"] == Phase.PENDING)


def _age(answer: _Document) -> str:
    age = datetime.fromisoformat(answer["now"]) - datetime.fromisoformat(answer["since"])
    return format_duration(max(age.total_seconds(), 0))
