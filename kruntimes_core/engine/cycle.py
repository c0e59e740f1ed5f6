"""The state of one scheduling cycle, between two pieces of its work."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from dataclasses import dataclass
from typing import Any

from kruntimes_core.engine.decisions import NONE_TURNED_DOWN, Decision, PodRejection
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import EquivalenceClass
from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import (
    Profile,
)
from kruntimes_core.framework.runtime import (
    HoldsView,
    PreFilterState,
)
from kruntimes_core.framework.runtime.holds_view import held_rejection
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Snapshot


@dataclass(slots=True, eq=False)
class Cycle:
    """A scheduling cycle of one Run. Only the engine changes it, and only between two pieces of work."""

    entry: RunEntry
    token: int
    run: Run
    profile: Profile
    snapshot: Snapshot
    version: int
    """The version of the namespace when the snapshot was taken."""
    equivalence_class: EquivalenceClass | None = None
    """The class whose first Run this is, if it was taken from one."""
    before: PreFilterState | None = None
    """The prefilter state from the last plan of a waiting Run."""
    holds: HoldsView | None = None
    """The holds when the snapshot was taken; None unless the profile has `postfilter`."""
    turned_down: Mapping[str, PodRejection] = NONE_TURNED_DOWN
    """Pods that refused the reservation in this cycle, by name."""
    overtaken: bool = False
    """Whether a plan found no Pod, but was outdated when it ended: a Pod found later is due to a change."""
    steps: Generator[Any, Any, None] | None = None
    """The generator that receives the result of each piece of work; None until the cycle begins."""

    @property
    def void(self) -> bool:
        """Whether the cycle is obsolete, because something else moved the Run to another stage."""
        return self.entry.token != self.token

    def begin(self, steps: Generator[Any, Any, None]) -> None:
        """Begin with the first of the steps."""
        self.steps = steps
        next(steps)

    def enter(self, stage: Stage) -> None:
        """Move the Run to a stage."""
        self.entry.enter(stage)
        self.token = self.entry.token

    def renew(self, profile: Profile, snapshot: Snapshot, version: int) -> None:
        """Go on with the Run, its profile and the namespace as they are now."""
        if profile is not self.profile:
            self.turned_down = NONE_TURNED_DOWN
        self.run = self.entry.run
        self.profile = profile
        self.snapshot = snapshot
        self.version = version

    def see(self, holds: HoldsView | None) -> None:
        """Go on with the holds as they are now."""
        self.holds = holds

    @property
    def may_change_holds(self) -> bool:
        """Whether the plan may begin, move or end a hold. The plans of later Runs depend on its result."""
        return self.holds is not None and (self.holds.asked or self.holds.own is not None)

    @property
    def excluded(self) -> Mapping[str, PodRejection]:
        """For the record: the Pods that the Run may not use although the filters may let them pass."""
        if self.holds is None or not (barred := self.holds.barred):
            return self.turned_down
        plugin = self.profile.implementing("postfilter")[0].name
        held = {pod: PodRejection(plugin, held_rejection(hold)) for pod, hold in barred.items()}
        return {**held, **self.turned_down}

    def turn_down(self, plugin: str | None, rejects: Mapping[str, Reject]) -> None:
        """Exclude these Pods for the rest of the cycle. plugin: who rejected them; None for the host."""
        refused = {pod: PodRejection(plugin, reject) for pod, reject in rejects.items()}
        self.turned_down = {**self.turned_down, **refused}

    def decision(self, **what: Any) -> Decision:
        """The decision that this cycle came to."""
        return Decision(
            run=self.run,
            profile=self.profile,
            snapshot=self.snapshot,
            turned_down=self.excluded,
            **what,
        )
