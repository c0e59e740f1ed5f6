"""The holds of a Runtime as a plan sees them: whom each hold binds, and where the Run may begin one.

A hold is not a filter, because its result depends on the time and on the Run's place in the queue, and the
result cache knows neither.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.runtime.waiting_message import ROOM_HELD
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.run import Run

NO_PODS: frozenset[str] = frozenset()


class Held(NamedTuple):
    """A hold, with the place of its Run in the queue."""

    hold: Hold
    group: str | None
    order: tuple[Any, ...]

    def binds(self, group: str | None, order: tuple[Any, ...]) -> bool:
        """Whether a Run must respect the hold. Only one that is before the holder in its group need not."""
        return group != self.group or not order < self.order


@dataclass(frozen=True, slots=True, kw_only=True)
class HoldsView:
    """The holds of a Runtime for one Run at one moment. Making it costs the same for any number."""

    run: Run
    group: str | None
    order: tuple[Any, ...]
    now: datetime
    version: int
    """Of the holds. It differs after any hold has changed."""
    held: Mapping[str, Held]
    """All holds, by the name of their Pod."""
    own: Hold | None = None
    may_hold: frozenset[str] | None = NO_PODS
    """The Pods on which the Run may begin a hold, because no Run before it waits for them; None for all."""

    @property
    def asked(self) -> bool:
        """Whether it is the Run's turn to begin a hold."""
        return self.may_hold is None or bool(self.may_hold)

    @property
    def others(self) -> tuple[Hold, ...]:
        """The holds of other Runs."""
        return tuple([held.hold for held in self.held.values() if held.hold is not self.own])

    @property
    def barred(self) -> dict[str, Hold]:
        """The holds that keep the Run off their Pods, by the name of the Pod."""
        return {pod: held.hold for pod, held in self.held.items() if self.bars(pod)}

    def bars(self, pod: str) -> bool:
        """Whether a hold keeps the Run off this Pod."""
        held = self.held.get(pod)
        if held is None or held.hold is self.own or not held.binds(self.group, self.order):
            return False
        return not held.hold.allows(self.run, self.now)


def held_rejection(hold: Hold) -> Reject:
    """What a record or an explanation says of a Pod that a hold keeps from a Run."""
    return Reject(ROOM_HELD, f"held for {hold.run.name}")
