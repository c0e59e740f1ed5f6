"""Turns an answer document into sentences for people: the cause, the place in the queue, and what to do.

The sentences become part of the document, so the command, the page and a script all show the same ones.
They rest on the scheduler's own reasons and on the suggestions. For a plugin's reason they quote its message.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY, WRITE_FAILED, Outcome, Tier
from kruntimes_core.engine.watches import FORBIDDEN, NOT_LISTED, NOT_SERVED
from kruntimes_core.explanation.changes import Job
from kruntimes_core.explanation.question import QUEUED, BasisSource
from kruntimes_core.explanation.waiting_words import about
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.framework.runtime import ROOM_HELD
from kruntimes_core.framework.runtime.watch_reads import WatchReads
from kruntimes_core.model.messages import counted
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.model.pod import Unavailability
from kruntimes_core.model.quantity import format_amount
from kruntimes_core.model.run import Phase
from kruntimes_core.model.times import format_duration
from kruntimes_core.model.watch import RBAC_COMMAND, source_of

_Document = Mapping[str, Any]
_LONG_WAIT_SECONDS = 60
"""From this wait on, other ways are offered besides waiting."""
_MOST_ACTIONS = 3
_MOST_KEYS = 3
_WAITS = (Outcome.WAITING, Outcome.BACKOFF)
_UNAVAILABLE = {
    Unavailability.TERMINATING.value: "being deleted",
    Unavailability.NOT_RUNNING.value: "not running",
    Unavailability.NOT_READY.value: "not ready",
    Unavailability.RUNTIMED_NOT_READY.value: "not ready",
    Unavailability.HEARTBEAT_STALE.value: "not sending heartbeats",
}
_JOBS = {
    Job.WAIT: "wait",
    Job.TARGET: "start a Run",
    Job.RUN: "edit the Run",
    Job.FLEET: "add Pods",
    Job.OPERATOR: "ask an operator",
}


class Facts(NamedTuple):
    """What the sentences need to know besides the document."""

    replicas: int
    """How many Pods the Runtime has, without those that have ended or are being deleted."""
    similar_runtime: str | None = None
    """If the Run's Runtime has no Pods, a Runtime whose name the user may have meant."""
    watched: str | None = None
    """The result of `watched_cause` for the plugin that rejects the Run."""
    limits_usage: bool = False
    """Whether that plugin admits Runs by what they use. Other rules of `admit` are no limit to raise."""


class _Action(NamedTuple):
    text: str
    """An instruction in lower case, without a full stop."""
    command: str | None = None


def explanation(answer: _Document, facts: Facts) -> dict[str, Any]:
    """Returns the key `explanation`: the `sentences` about the Run, and the `actions`, the best one first."""
    sentences = [_opening(answer), facts.watched, *_outlook(answer)]
    actions = []
    for place, (text, command) in enumerate(list(dict.fromkeys(_actions(answer, facts)))[:_MOST_ACTIONS]):
        start = f"Or {text}" if place else text[0].upper() + text[1:]
        actions.append({"text": start + (":" if command else "."), "command": command})
    return {"sentences": [f"{one.removesuffix('.')}." for one in sentences if one], "actions": actions}


def summary(explained: _Document) -> str:
    """Returns the sentences and the best action of an `explanation` as one line."""
    parts = list(explained["sentences"])
    for best in explained["actions"][:1]:
        parts += ["What to do:", best["text"], best["command"]]
    return " ".join(filter(None, parts))


def waiting_helps(answer: _Document) -> bool:
    """Returns whether the Run is expected to start although nobody changes anything."""
    if answer["outcome"] not in _WAITS or answer["tier"] in (Tier.NEVER, Tier.ERROR):
        return False
    found = answer["help"]
    if answer["reason"] == QUEUED or answer["plugin"] in found["leftOut"] or _by_waiting(answer):
        return True
    return bool(found["queueTooLong"] and (_lacks_capacity(answer) or answer["limit"]))


def action_label(answer: _Document, suggestion: _Document) -> str | None:
    """Returns a few words for what a suggestion asks of people, or None if it is no sensible advice.

    A Run that only waits for its turn would also fit without its requests, but it needs them.
    """
    if waiting_helps(answer) and any(map(_drops_request, suggestion["changes"])):
        return None
    return ", ".join(_JOBS[job] for job in suggestion["jobs"])


def watched_cause(plugin: ActivePlugin, reads: WatchReads) -> str | None:
    """Returns a sentence about the objects that a plugin read for its rejection, or None if it read none."""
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
    return f"The plugin {plugin.name} decides by {objects}, so a change there may start the Run"


def help_notes(answer: _Document) -> Iterator[str]:
    """Yields notes about what limits the suggestions."""
    found = answer["help"]
    if any(one["action"] and Job.RUN in one["jobs"] for one in found["suggestions"]):
        yield "to change the Run, create it again: its spec is immutable"
    if found["leftOut"] and answer["funnel"]:
        yield f"not asked, because a question could change the plugin's state: {', '.join(found['leftOut'])}"
    if found["queueTooLong"]:
        yield "the queue is too long to try every change, so some suggestions may be missing"
    elif not found["complete"]:
        yield "the search was limited to the nearest Pods and the fewest changes"


# Where the Run is, and why


def _opening(answer: _Document) -> str:
    assumed = " and ".join(change["text"] for change in answer["whatIf"])
    state = f"{answer['namespace']}/{answer['run']} {_state(answer)}"
    return f"If {assumed}, {state}" if assumed else state


def _state(answer: _Document) -> str:
    reason, message = answer["reason"], answer["message"]
    match answer["outcome"]:
        case Outcome.SCHEDULED:
            return _placed(answer)
        case Outcome.FAILED if reason != Phase.FAILED:
            return f"is invalid ({reason}): {message}"
        case Outcome.WAITING | Outcome.BACKOFF if answer["whatIf"] or not answer["since"]:
            return f"would wait: {_cause(answer)}"
        case Outcome.WAITING | Outcome.BACKOFF:
            return f"has been Pending for {format_duration(_age(answer))}: {_cause(answer)}"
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
    ago = f" {format_duration(_age(answer))} ago" if answer["since"] else ""
    return f"was placed on {pod}{ago}; its phase is {answer['phase']}"


def _cause(answer: _Document) -> str:
    message = str(answer["message"])
    if answer["tier"] == Tier.ERROR:
        return f"an error blocks it: {answer['error'] or message}"
    if answer["outcome"] == Outcome.BACKOFF:
        left = f", in {_time_until(answer, answer['until'])}" if answer["until"] else ""
        return f"it is tried again when its retry delay ends{left}"
    if answer["reason"] == QUEUED:
        return "it is waiting for its turn in the queue"
    if limit := answer["limit"]:
        return f"it is {message}" + (f" ({limit['detail']})" if limit["detail"] else "")
    return _cause_in_pods(answer) or f"it is {message}"


def _cause_in_pods(answer: _Document) -> str | None:
    """Returns the cause if it is the number, size or state of the Pods; None if it is a plugin's rule."""
    reason, runtime = answer["reason"], f"Runtime {answer['runtime']}"
    if not answer["pods"]:
        return f"{runtime} has no Pods in this namespace"
    changes = [change for one in answer["help"]["suggestions"] for change in one["changes"]]
    if answer["tier"] == Tier.NEVER and (
        large := next((one for one in changes if one.get("capacity")), None)
    ):
        return f"it requests {_amounts(large['capacity'])}, which is more than a Pod of {runtime} has"
    if reason == INSUFFICIENT_CAPACITY:
        return _pods_are(answer, "full" if max(answer["request"].values()) == 1 else "too full for it")
    if reason in _UNAVAILABLE:
        return _pods_are(answer, _UNAVAILABLE[reason])
    if reason == ROOM_HELD:
        return f"the free capacity of {runtime} is held for another Run, which this one could delay"
    return None


def _pods_are(answer: _Document, state: str) -> str:
    """Returns a clause that says how many of the Pods are rejected for the Run's reason."""
    pods, runtime = answer["pods"], f"Runtime {answer['runtime']}"
    # No filter has the reason if the scheduler's own check of capacity rejects the Pods.
    count = max((step["reasons"].get(answer["reason"], 0) for step in answer["funnel"]), default=0) or pods
    if count == pods:
        return (
            f"the only Pod of {runtime} is {state}"
            if pods == 1
            else f"{'both' if pods == 2 else f'all {pods}'} Pods of {runtime} are {state}"
        )
    verb = "is" if count == 1 else "are"
    return f"{count} of the {pods} Pods of {runtime} {verb} {state}, and the rest cannot take it either"


# What will happen


def _outlook(answer: _Document) -> Iterator[str]:
    if answer["tier"] == Tier.NEVER:
        yield "Waiting does not help"
    if answer["outcome"] != Outcome.WAITING or not waiting_helps(answer):
        return
    for hold in answer["holds"][:1]:
        if hold["run"] == answer["run"] or answer["reason"] == ROOM_HELD:
            yield hold["text"]
    if (share := answer["share"]) and share["standing"] == "ahead" and not answer["limit"]:
        tenant = f"Its tenant {share['tenant']}".strip()
        yield f"{tenant} has had more than its share of the Runtime, so other tenants go first"
    yield ". ".join(filter(None, (_place(answer), _estimate(answer["expectedStartSeconds"]))))


def _place(answer: _Document) -> str | None:
    ahead, wait = answer["ahead"], _by_waiting(answer)
    # Nobody knows the order between tenants, and other tenants do not count against a limit.
    whose = " of its tenant" if answer["share"] or answer["limit"] else ""
    if wait and not whose:
        ahead = max(ahead or 0, wait["first"]["count"])
    if not ahead:
        known = ahead == 0 and wait and not whose and _lacks_capacity(answer)
        return "No other Run is ahead of it" if known else None
    return f"1 Run{whose} is ahead of it" if ahead == 1 else f"About {ahead} Runs{whose} are ahead of it"


def _estimate(seconds: float | None) -> str | None:
    return None if seconds is None else f"At the recent pace it starts in {about(seconds)} (an estimate)"


# What to do


def _actions(answer: _Document, facts: Facts) -> Iterator[_Action]:
    if answer["tier"] == Tier.ERROR:
        yield from _for_error(answer)
    elif answer["outcome"] == Outcome.FAILED and answer["reason"] != Phase.FAILED:
        yield _Action("correct that, and create the Run again")
    elif answer["outcome"] not in _WAITS:
        live = answer["basis"]["source"] == BasisSource.LIVE and not answer["whatIf"]
        if live and answer["pod"] and answer["phase"] == Phase.PENDING:
            yield _Action("if it stays Pending, check that a scheduler is running")
    elif answer["limit"] and facts.limits_usage:
        yield from _for_limit(answer, facts)
    elif not answer["pods"]:
        yield from _for_no_pods(answer, facts)
    elif waiting_helps(answer):
        yield from _for_waiting(answer, facts)
    else:
        yield from _for_blocked(answer, facts)


def _for_error(answer: _Document) -> Iterator[_Action]:
    reason, plugin = answer["reason"], answer["plugin"]
    if answer["error"]:
        yield _Action(f"ask an operator to correct or upgrade the plugin {plugin}")
    elif reason == WRITE_FAILED.reason:
        yield _Action("ask an operator to let the API server accept the scheduler's writes of runs/status")
    elif reason == FORBIDDEN and answer["basis"]["source"] == BasisSource.LIVE:
        yield _Action("ask the scheduler instead, or get that permission")
    elif reason == FORBIDDEN:
        yield _Action("ask an operator to grant the scheduler the rules that this prints", RBAC_COMMAND)
    elif reason == NOT_SERVED:
        yield _Action("ask an operator to install the resource, or to correct the plugin's watch")
    elif reason == NOT_LISTED:
        yield _Action("wait a moment, and read the scheduler's log if this lasts")
    if reason != NOT_LISTED and answer["help"]["suggestions"]:
        yield _Action(f"have the plugin {plugin} disabled, which affects all Runs")


def _for_limit(answer: _Document, facts: Facts) -> Iterator[_Action]:
    limit, never = answer["limit"], answer["tier"] == Tier.NEVER
    whose = f"the tenant {limit['tenant']}" if limit["tenant"] else "its tenant"
    if not never:
        yield _Action(f"wait until other Runs of {whose} end; more Pods do not lift the limit")
    yield _Action(f"ask an operator to raise the limit of {whose} in the plugin {limit['plugin']}")
    if never:
        smaller = (one for one in _mild(answer) if one["jobs"] == [Job.RUN])
        yield from (_carry_out(answer, one["changes"], facts) for one in smaller)


def _for_no_pods(answer: _Document, facts: Facts) -> Iterator[_Action]:
    if similar := facts.similar_runtime:
        yield _Action(f"if you meant the Runtime {similar}, create the Run again with that name")
    else:
        yield _Action(
            "check the name, and that the Runtime exists", _describe(answer, "runtime", answer["runtime"])
        )
    yield _Action(f"start a Pod of Runtime {answer['runtime']}", _scale(answer, 1))


def _for_waiting(answer: _Document, facts: Facts) -> Iterator[_Action]:
    wait, found = _by_waiting(answer), answer["help"]
    if answer["reason"] == QUEUED:
        yield _Action("wait until the scheduler gets to it")
    elif answer["plugin"] in found["leftOut"]:
        yield _Action(f"wait for the plugin {answer['plugin']}, which decides by its own state")
    elif wait and not _lacks_capacity(answer):
        yield _carry_out(answer, wait["changes"], facts)
    else:
        yield _Action("wait, because your Run starts by itself when enough Runs have ended")
    expected = answer["expectedStartSeconds"]
    long = (_age(answer) if expected is None else expected) >= _LONG_WAIT_SECONDS
    if not long and not (expected is None and found["queueTooLong"]):
        return
    others = [one for one in _mild(answer) if Job.WAIT not in one["jobs"]]
    others = [one for one in others if all(change["kind"] != "SetRequest" for change in one["changes"])]
    yield from (_carry_out(answer, one["changes"], facts) for one in others)
    missing = answer["missingPods"]
    counted_already = any(Job.FLEET in one["jobs"] for one in others)
    if found["queueTooLong"] and not counted_already and missing and missing["pods"]:
        effect = f"which would start {counted(missing['runs'], 'waiting Run')}"
        yield _more_pods(answer, facts, missing["pods"], effect)


def _for_blocked(answer: _Document, facts: Facts) -> Iterator[_Action]:
    suggestions, mild = answer["help"]["suggestions"], _mild(answer)
    if not mild and answer["help"]["queueTooLong"]:
        yield _Action("remove that cause; the queue is too long to work out what else the Run needs")
    elif not mild and answer["funnel"]:
        yield _Action(f"change the Run or the cluster to meet the rule of the plugin {answer['plugin']}")
    # Each kind of change is offered once, so that there is only one size to scale to.
    seen: set[str] = set()
    for one in mild or suggestions[:1]:
        changes = [change for change in one["changes"] if change["kind"] != "IdlePod"] or one["changes"]
        kinds = {change["kind"] for change in changes}
        if kinds.isdisjoint(seen):
            yield _carry_out(answer, changes, facts)
        seen |= kinds


def _carry_out(answer: _Document, changes: Sequence[_Document], facts: Facts) -> _Action:
    """Returns the changes of one suggestion as one instruction, with the first command that any has."""
    steps = [_step(answer, change, facts) for change in changes if change["job"] != Job.RUN]
    if edits := " and ".join(change["text"] for change in changes if change["job"] == Job.RUN):
        steps.insert(0, _Action(f"create the Run again so that {edits}"))
    command = next((step.command for step in steps if step.command), None)
    return _Action(", and ".join(step.text for step in steps), command)


def _step(answer: _Document, change: _Document, facts: Facts) -> _Action:
    pod, runtime = change.get("pod", ""), f"Runtime {answer['runtime']}"
    action = _Action(f"wait until {change['text']}")
    match change["kind"]:
        case "WaitUntil":
            action = _Action(f"wait {_time_until(answer, change['time'])}, until {change['time']}")
        case "StartTargets":
            action = _Action(f"make sure that {change['text']}, as its affinity requires")
        case "AddPod" if change["capacity"]:
            action = _Action(f"add a Pod with {_amounts(change['capacity'])} to {runtime}")
        case "AddPod":
            action = _more_pods(answer, facts, change["count"], "so that it need not wait")
        case "ReplacePod":
            text = f"replace the Pod {change['like']}, which has ended and does not start again"
            action = _Action(text, _describe(answer, "pod", change["like"]))
        case "RepairPod":
            text = f"find out why {pod} is {_UNAVAILABLE[change['reason']]}"
            action = _Action(text, _describe(answer, "pod", pod))
        case "UndrainPod":
            command = _command(answer, "kubectl", "annotate", "pod", pod, f"{UNSCHEDULABLE}-")
            action = _Action(f"reopen the drained Pod {pod}, if it is not about to be removed", command)
        case "BindWorkspace":
            text = f"make sure that the workspace {change['workspace']} exists and is bound to a Pod"
            action = _Action(text, _describe(answer, "persistentworkspace", change["workspace"]))
        case "WithoutPlugin":
            action = _Action(f"have the plugin {change['plugin']} disabled, which affects all Runs")
    return action


def _more_pods(answer: _Document, facts: Facts, needed: int, effect: str) -> _Action:
    """Returns the advice to add the `needed` Pods, but at most to double a Runtime whose queue moves.

    It can take dozens of Pods to start a long queue at once, and they would be idle soon afterwards.
    """
    if waiting_helps(answer) and needed > facts.replicas > 0:
        return _Action("double the number of Pods, to shorten the wait", _scale(answer, 2 * facts.replicas))
    return _Action(f"add {counted(needed, 'Pod')}, {effect}", _scale(answer, facts.replicas + needed))


# Small parts


def _by_waiting(answer: _Document) -> _Document | None:
    """Returns the best suggestion that needs nothing but waiting."""
    return next((one for one in answer["help"]["suggestions"] if one["jobs"] == [Job.WAIT]), None)


def _mild(answer: _Document) -> list[_Document]:
    """Returns the suggestions that neither disable a plugin nor drop a request."""
    return [
        one
        for one in answer["help"]["suggestions"]
        if not any(change["kind"] == "WithoutPlugin" or _drops_request(change) for change in one["changes"])
    ]


def _drops_request(change: _Document) -> bool:
    return change["kind"] == "SetRequest" and not change["amount"]


def _lacks_capacity(answer: _Document) -> bool:
    return answer["reason"] in (INSUFFICIENT_CAPACITY, ROOM_HELD)


def _scale(answer: _Document, replicas: int) -> str | None:
    """Returns the command that sets the size; None in a what-if, whose Pods may not be the real ones."""
    words = ("kruntimes", "scale", answer["runtime"], "--replicas", str(replicas))
    return None if answer["whatIf"] else _command(answer, *words)


def _describe(answer: _Document, kind: str, name: str) -> str:
    return _command(answer, "kubectl", "describe", kind, name)


def _command(answer: _Document, *words: str) -> str:
    return shlex.join([*words, "-n", answer["namespace"]])


def _amounts(amounts: Mapping[str, int]) -> str:
    return " and ".join(f"{name}={format_amount(amount)}" for name, amount in amounts.items())


def _age(answer: _Document) -> float:
    return _seconds(answer["since"] or answer["now"], answer["now"])


def _time_until(answer: _Document, time: str) -> str:
    return format_duration(_seconds(answer["now"], time))


def _seconds(start: str, end: str) -> float:
    return max((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds(), 0)
