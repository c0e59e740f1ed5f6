"""What other Runs use and hold while the Run of a case waits: for `admit`, `group_key` and `postfilter`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from kruntimes_core.framework.runtime.admission import ReadUsage
from kruntimes_core.model.frozen import FrozenMap
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.pod import Capacity, RuntimePod, offers_capacity
from kruntimes_core.model.run import Request, Run
from kruntimes_core.model.usage import NO_USAGE, added
from kruntimes_core.testing.conformance.cases import Case

Situations = dict[str, dict[str, Any]]
"""The arguments that a case does not have, by what is special about them in words."""

AT_ONCE = "Pods that lack room"
LATER = "Pods that lack room, a year later"
HOLDING = "a hold on the first candidate, made just now"
YEAR = timedelta(days=365)
_ACTIVE = {
    "no active Run": 0,
    "1 such Run active": 1,
    "3 such Runs active": 3,
    "10**6 such Runs active": 10**6,
}
_ENDS = (timedelta(minutes=1), None, -timedelta(days=1))
"""From now: a Pod's Runs end soon, have no timeout, or are past it. The host ranks candidates so."""


class Candidates:
    """Like the host's `candidates`: no sequence and no iterator, and each hold is made when it is read."""

    def __init__(self, run: Run, pods: Sequence[RuntimePod], now: datetime, own: Hold | None = None) -> None:
        self._run, self._pods, self._now, self._own = run, pods, now, own
        self.names = [pod.name for pod in pods]
        self.read = 0

    def __iter__(self) -> Iterator[Hold]:
        own = self._own
        for pod in self._pods:
            self.read += 1
            if own is not None and own.pod is pod:
                yield own
            else:
                yield Hold(run=self._run, pod=pod, since=self._now, moves=own.moves + 1 if own else 0)


def usages(case: Case) -> Situations:
    """For `admit`: more and more Runs like that of the case are active."""
    labels, request = case.run.labels, case.run.request
    return {
        about: {"usage": ReadUsage(NO_USAGE.changed_by(labels, request, number) if number else NO_USAGE)}
        for about, number in _ACTIVE.items()
    }


def shares(case: Case, group_label: str) -> Situations:
    """For `group_key`: the group of the case's Run uses more and more, also what no Pod advertises."""
    total: dict[str, Any] = {}
    for pod in case.pods:
        total = added(total, pod.capacity) if offers_capacity(pod) else total
    given = {"group": case.run.labels.get(group_label, ""), "capacity": Capacity(total)}
    return {
        about: given | {"used": FrozenMap(added({}, case.run.request, number))}
        for about, number in _ACTIVE.items()
    }


def holds(case: Case) -> Situations:
    """For `postfilter`: the Pods of the case are full, and the Run or another one may have a hold."""
    run, now = case.run, case.snapshot.now
    offering = filter(offers_capacity, case.pods)
    large = [pod for pod in offering if replace(pod, usage=FrozenMap()).fits(run.request)]
    pods = [filled(pod, now + end if end else None) for pod, end in zip(large, _ENDS, strict=False)]
    situations = {"no Pod on which room could be held": holding(run, [], now + YEAR)}
    if not pods:
        return situations
    own = Hold(run=run, pod=pods[0], since=now)
    other = replace(own, run=replace(run, name="other", uid="uid-other"))
    return situations | {
        AT_ONCE: holding(run, pods, now),
        LATER: holding(run, pods, now + YEAR),
        HOLDING: holding(run, pods, now, own),
        "a hold that has moved often, a year old": holding(
            run, pods, now + YEAR, replace(own, pod=pods[-1], moves=100)
        ),
        "a hold on the only candidate, a year old": holding(run, pods[:1], now + YEAR, own),
        "a Pod that another Run holds": holding(run, pods[1:], now + YEAR) | {"holds": (other,)},
    }


def holding(run: Run, pods: Sequence[RuntimePod], now: datetime, own: Hold | None = None) -> dict[str, Any]:
    """The arguments of `postfilter` where room could be held on these Pods, and no other Run holds any."""
    return {
        "run": run,
        "hold": own,
        "holds": (),
        "candidates": Candidates(run, pods, now, own),
        "now": now,
        "durations": (),
    }


def filled(pod: RuntimePod, end: datetime | None = None) -> RuntimePod:
    """The Pod without any room. end: when its Runs end at the latest."""
    usage = {resource: int(amount) for resource, amount in pod.capacity.items() if amount >= 1}
    return replace(pod, usage=FrozenMap(usage), latest_ends=((end, Request(usage)),) if end else ())
