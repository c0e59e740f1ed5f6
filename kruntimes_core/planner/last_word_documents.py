"""Puts the scheduler's last word on Runs into the documents that a plan gives to `why` and `queue`."""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime

from kruntimes_core.engine.decisions import HOST, PLUGIN_ERROR, WRITE_FAILED, Tier
from kruntimes_core.engine.pending_runs import PendingGroup, PendingState
from kruntimes_core.explanation import AnswerDocument, AnswerOptions
from kruntimes_core.explanation.advice import advice_for_reason
from kruntimes_core.explanation.answer_format import ActionDocument, ExplanationDocument
from kruntimes_core.explanation.queue_document import needs_text
from kruntimes_core.explanation.summary import summary
from kruntimes_core.model.messages import counted
from kruntimes_core.model.times import format_duration, format_time
from kruntimes_core.planner.last_words import LastWord, ReportedRun

_IN_BACKOFF = (PLUGIN_ERROR, WRITE_FAILED.reason)


def with_last_word(
    planned: AnswerDocument, reported: ReportedRun, options: AnswerOptions, *, trial: bool
) -> AnswerDocument:
    """Return the answer of a plan, with the scheduler's last word on its Run if the two differ.

    The last word becomes the answer if it overrules the plan, or if the plan would place the Run.

    trial: whether the user asked about other plugins or a what-if. The last word is then only mentioned.
    """
    word = reported.word
    if planned["message"] == word.message and not word.overrules:
        return planned
    if not trial and (word.overrules or planned["outcome"] == "Scheduled"):
        return _overruled(planned, reported, options)
    if word.overrules:
        remark = f"This plan cannot check the scheduler's last word, which is that {_cause(reported)}."
    elif trial:
        return planned
    else:
        remark = f"The scheduler's last word, which can lag behind, is that {_cause(reported)}."
    sentences = [*planned["explanation"]["sentences"], remark]
    return _explained(planned, sentences, planned["explanation"]["actions"])


def with_idle_namespace(
    planned: AnswerDocument, options: AnswerOptions, *, reason: str, cause: str, action: str
) -> AnswerDocument:
    """Return the answer for a Pending Run in a namespace where no scheduler places Runs.

    Whatever the plan advises would not help.

    cause: a clause.
    action: the sentence that says what helps.
    """
    word = LastWord(message=cause, reason=reason, plugin=HOST, tier=Tier.ERROR)
    sentence = f"{planned['namespace']}/{planned['run']} is Pending: {cause}."
    return _explained(_with_word(planned, word, options), [sentence], [{"text": action, "command": None}])


def _overruled(planned: AnswerDocument, reported: ReportedRun, options: AnswerOptions) -> AnswerDocument:
    """Return an answer that explains the scheduler's last word instead of the plan's result."""
    word = reported.word
    answer = _with_word(planned, word, options)
    actions = advice_for_reason(answer, limits_usage=word.limits_usage, fits=not word.overrules)
    return _explained(answer, list(_sentences(planned, reported)), actions)


def _explained(answer: AnswerDocument, sentences: list[str], actions: list[ActionDocument]) -> AnswerDocument:
    """Return a copy of an answer with another explanation, and with the summary of that."""
    explanation: ExplanationDocument = {"sentences": sentences, "actions": actions}
    return {**answer, "explanation": explanation, "summary": summary(explanation)}


def _with_word(planned: AnswerDocument, word: LastWord, options: AnswerOptions) -> AnswerDocument:
    """Return a copy with the scheduler's cause in place of the plan's. The caller writes the sentences."""
    answer: AnswerDocument = {
        **planned,
        "outcome": "Backoff" if word.reason in _IN_BACKOFF else "Waiting",
        "reason": word.reason,
        "message": word.message,
        "plugin": word.plugin,
        "tier": word.tier.value,
        "never": word.tier is Tier.NEVER,
        "pod": None,
        "podUID": None,
        "until": None,
        "error": None,
        "ahead": None,
        "expectedStartSeconds": None,
        "missingPods": None,
        "help": {**planned["help"], "suggestions": [], "notes": []},
        "basis": {**planned["basis"], "notes": [*planned["basis"]["notes"], *_error_notes([word])]},
    }
    if not options.pod and not options.all_pods:  # a table in which Pods pass would contradict the cause
        answer["funnel"] = []
        answer["groups"] = []
        answer["candidates"] = []
    return answer


def _sentences(planned: AnswerDocument, reported: ReportedRun) -> Iterator[str]:
    word = reported.word
    now = datetime.fromisoformat(planned["now"])
    name = f"{planned['namespace']}/{planned['run']}"
    yield f"{name} has been Pending for {_age(reported.since, now)}: {_cause(reported)}."
    source = "the Run's status.message"
    if word.event:
        subject = "it" if word.event.uid == reported.run.uid else "another Run of its Runtime"
        source = f"an Event about {subject}, {_age(word.event.at, now)} ago"
    yield f"That is the scheduler's last word, from {source}."
    if word.tier is Tier.NEVER:
        yield "Waiting does not help."
    if not word.overrules:
        yield f"A plan on the live objects would place it on {planned['pod']} now."
    elif planned["tier"] in (Tier.NOW, Tier.NEVER) and planned["message"] != word.message:
        yield f"Apart from that, it would be {planned['message']}."


def _cause(reported: ReportedRun) -> str:
    word = reported.word
    if word.tier is not Tier.ERROR:
        return f"it is {word.message}"
    guessed = word.event is not None and word.event.uid != reported.run.uid
    return f"an error {'probably ' if guessed else ''}blocks it: {word.message.removesuffix('.')}"


def _age(since: datetime, now: datetime) -> str:
    return format_duration(max((now - since).total_seconds(), 0))


def _error_notes(words: Iterable[LastWord]) -> Iterator[str]:
    for event in dict.fromkeys(word.possible_error for word in words if word.possible_error):
        yield f"an Event of {format_time(event.at)} reports an error, which may have ended: {event.note}"


def reported_groups(runs: Iterable[ReportedRun]) -> list[tuple[PendingGroup, list[str]]]:
    """Group Runs, given oldest first, for a queue document. Return each group with the names of its Runs."""
    groups: dict[tuple[object, ...], list[ReportedRun]] = {}
    for reported in runs:
        key = (
            reported.run.namespace,
            reported.run.runtime,
            needs_text(reported.run),
            reported.word.message,
            reported.word.tier,
        )
        groups.setdefault(key, []).append(reported)
    return [
        (_group(group[0], len(group)), [reported.run.name for reported in group]) for group in groups.values()
    ]


def _group(oldest: ReportedRun, count: int) -> PendingGroup:
    word = oldest.word
    return PendingGroup(
        namespace=oldest.run.namespace,
        runtime=oldest.run.runtime,
        state=PendingState.BACKOFF if word.reason in _IN_BACKOFF else PendingState.WAITING,
        tier=word.tier,
        plugin=word.plugin,
        reason=word.reason,
        message=word.message,
        outage=False,
        pods_ended=False,
        not_admitted=word.tier is Tier.NEVER and word.limits_usage,
        count=count,
        oldest=oldest.run,
        since=oldest.since,
        arrival=0,
        blocked_since=0,
        next_try=None,
    )


def last_word_notes(runs: Iterable[ReportedRun]) -> Iterator[str]:
    """Yield a note for each Runtime and last word of these Runs."""
    runs = list(runs)
    counts = Counter(
        (reported.run.namespace, reported.run.runtime, reported.word.message) for reported in runs
    )
    for (namespace, runtime, message), count in counts.most_common():
        yield f"the scheduler's last word on {counted(count, 'Run')} of {namespace}/{runtime}: {message}"
    yield from _error_notes(reported.word for reported in runs)
