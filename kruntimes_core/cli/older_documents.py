"""Updates the documents of an older scheduler: adds the keys that they lack, and replaces harmful advice."""

from __future__ import annotations

import re

from kruntimes_core.explanation.answer_format import ActionDocument, AnswerDocument
from kruntimes_core.explanation.queue_format import QueueDocument, ShareDocument

# These patterns match the advice to add Pods that the releases 0.3.0 to 0.5.0 give.
_SCALE_TO_SIZE = re.compile(r"(kruntimes scale .+) --replicas ([0-9]+)( -n \S+)")
_ADD_PODS = re.compile(r"\b[Aa]dd ([0-9]+) Pods?, ")
_DOUBLE_PODS = "double the number of pods"


def without_size(action: ActionDocument) -> ActionDocument:
    """Return the action with `scale --add` instead of `scale --replicas`.

    Up to release 0.5.0, a scheduler computes a size from the Pods that it sees. Under a quota, that size can
    be below `spec.replicas`. If the text does not say how many Pods to add, the command is left out.
    """
    text = action["text"]
    scale = _SCALE_TO_SIZE.fullmatch(action["command"] or "")
    if scale is None:
        return action
    start, size, namespace = scale.groups()
    if added := _ADD_PODS.search(text):
        return {**action, "command": f"{start} --add {added[1]}{namespace}"}
    if _DOUBLE_PODS in text.lower():
        return {**action, "command": f"{start} --add {int(size) // 2}{namespace}"}
    return {**action, "text": f"{text.removesuffix(':')}.", "command": None}


def completed_answer(given: AnswerDocument) -> AnswerDocument:
    """Return a copy of an answer with all keys. For release 0.2.0, its `explanation` has no sentences."""
    answer: AnswerDocument = {
        "explanation": {"sentences": [], "actions": []},
        "expectedStartSeconds": None,
        "missingPods": None,
        "pausedPods": [],
        "holds": [],
        "share": None,
        "limit": None,
        **given,
    }
    suggestions = answer["help"]["suggestions"]
    answer["help"] = {
        **answer["help"],
        "suggestions": [
            {"action": ", ".join(suggestion["jobs"]), **suggestion} for suggestion in suggestions
        ],
    }
    if answer["share"]:
        answer["share"] = _completed_share(answer["share"])
    return answer


def completed_queue(given: QueueDocument) -> QueueDocument:
    """Return a copy of a queue document with all keys. The added ones are null or empty."""
    queue: QueueDocument = {
        "missingPods": [],
        "pausedPods": [],
        "holds": [],
        "shares": [],
        "limits": [],
        **given,
    }
    queue["groups"] = [{"lastExpectedStartSeconds": None, **group} for group in queue["groups"]]
    queue["runs"] = [{"tenant": None, "expectedStartSeconds": None, **run} for run in queue["runs"]]
    queue["shares"] = [_completed_share(share) for share in queue["shares"]]
    return queue


def _completed_share(share: ShareDocument) -> ShareDocument:
    return {"standing": None, **share}
