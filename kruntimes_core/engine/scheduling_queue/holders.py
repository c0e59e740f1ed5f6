"""How a Run gets, keeps and loses its hold on its way through the queue. `holds.py` stores the holds.

Tests: `tests/engine/scheduling_queue/holds_and_shares/test_placed_holders.py`.
"""

from dataclasses import replace

from kruntimes_core.engine.clock import EngineClock, Timers
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.backoff import RunBackoff
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.holds import Holds
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.framework.runtime import NO_PODS, Held, HoldsView
from kruntimes_core.framework.runtime.plan_results import HoldResult
from kruntimes_core.model.hold import Hold, delayed
from kruntimes_core.model.pod import RuntimePod

_AFTER_REFUSAL = (Stage.BACKOFF, Stage.AWAITING_READ)
"""The stages in which a Run may keep its hold after its bind was refused."""


class Holders:
    """Applies the holds that plans choose, and follows their Runs through binds and backoffs."""

    def __init__(
        self,
        profiles: CurrentProfiles,
        holds: Holds,
        unschedulable: UnschedulableRuns,
        active: ActiveQueue,
        backoff: RunBackoff,
        clock: EngineClock,
        timers: Timers,
    ) -> None:
        self._profiles = profiles
        self._holds = holds
        self._unschedulable = unschedulable
        self._active = active
        self._backoff = backoff
        self._clock = clock
        self._timers = timers
        self.refused: set[RunEntry] = set()
        """The Pending Runs that have already kept their hold through one backoff, and may not do so again."""

    def review(self, former: Profiles) -> None:
        """End the holds that the current profiles have no use for, after they have replaced the former ones.

        A hold stays if the same plugin decides on it with the same arguments. With others, such as a lower
        limit on holds, the plugin might never have made it.
        """
        for entry in self._holds.entries():
            if _hold_rule(former.of(entry.run.runtime)) == _hold_rule(self._profiles.of(entry.run)):
                self._holds.reorder(entry, self._profiles.group_of(entry.run))
            else:
                self._holds.end(entry)

    def view(self, entry: RunEntry, waiting: EquivalenceClass | None = None) -> HoldsView:
        """Return the current holds in a Run's Runtime, in the form that a plan for this Run needs.

        waiting: the class whose first Run this is. Without it, the Run may not begin a new hold.
        """
        run = entry.run
        profile = self._profiles.of(run)
        dependencies = self._profiles.dependencies(profile)
        may_hold: frozenset[str] | None = NO_PODS
        if waiting is not None:
            is_scanned = self._active.scan_of(run) is not None
            may_hold = self._unschedulable.may_hold(waiting, out_of_order=is_scanned)
        return HoldsView(
            run=run,
            group=dependencies.group_of(run),
            order=entry.order,
            version=self._holds.version_of(run.namespace, run.runtime),
            held=self._holds.of_runtime(run.namespace, run.runtime),
            own=self._holds.of(entry),
            may_hold=may_hold,
            may_take_over=dependencies.takeovers,
        )

    def unchanged(self, view: HoldsView) -> bool:
        """Return whether the holds of a Runtime are still as this view shows them."""
        return view.version == self._holds.version_of(view.run.namespace, view.run.runtime)

    def apply(self, entry: RunEntry, result: HoldResult) -> None:
        """Give a Run the hold that its plan chose. If it takes one over, wake the Run that loses it."""
        run = entry.run
        if result.replaced:
            former_holder = self._holds.holder_of(run.namespace, run.runtime, result.replaced)
            if former_holder is not None:
                self._holds.end(former_holder)
                self._unschedulable.wake_class_of(former_holder, WakeupSource.RESERVATION_RELEASED)
        self.give(entry, result.hold)

    def give(self, entry: RunEntry, hold: Hold | None) -> None:
        """Begin, renew or move the hold of a Run, or end its hold if `hold` is None."""
        if hold is None:
            self._holds.end(entry)
            return
        self._holds.set(entry, Held(hold, self._profiles.group_of(entry.run), entry.order))
        # The Pod may have changed since the snapshot of the plan.
        pod = self._present(hold.pod)
        if pod is not None and pod is not hold.pod:
            self._holds.follow(pod)

    def placed(self, entry: RunEntry, pod: RuntimePod) -> bool:
        """Park the hold of a Run that was placed, and update another Run's hold if the Run has delayed it.

        Return whether the Run has delayed a hold.

        pod: the Pod on which the Run was placed, as it was before the placement.
        """
        now = self._clock.now.wall
        if self._holds.of(entry) is not None:
            self._holds.park(entry, pod)
        holder = self._holds.holder_of(pod.namespace, pod.runtime, pod.name)
        if holder is None:
            return False
        hold = self._holds.of(holder)
        if hold is None:
            return False
        # Whether the hold allows the Run is judged on the Pod as it was without the Run.
        hold_before = replace(hold, pod=pod)
        if hold_before.allows(entry.run, now):
            return False
        self.give(holder, delayed(hold_before, now))
        self._unschedulable.wake_class_of(holder, WakeupSource.RESERVATION_RELEASED)
        return True

    def entered(self, entry: RunEntry, former: Stage) -> None:
        """End the hold of a Run that has entered a stage in which it does not wait for a Pod.

        There are two exceptions. The Run keeps its hold while it awaits its key after a reload, and after
        its first refused bind (see `_resume_after_refusal`).

        former: the stage that the Run has left.
        """
        awaits_key_after_reload = entry.stage is Stage.AWAITING_QUEUE_KEY and entry.keyed_for is None
        if entry.stage in _AFTER_REFUSAL:
            self._resume_after_refusal(entry, former)
        elif not awaits_key_after_reload:
            self._holds.end(entry)

    def _resume_after_refusal(self, entry: RunEntry, former: Stage) -> None:
        """Resume or end the hold of a Run that backs off or waits for a read.

        After its first refused bind, the Run gets its hold back for the length of the shortest backoff.
        Otherwise other Runs would take the capacity that it has waited for.
        """
        # The order matters: `resume` removes the parked hold that `is_first_refusal` looks for, and would
        # end the hold of a Run that is already in `refused`.
        first_refusal = self.is_first_refusal(entry, former)
        resumed = self.resume(entry)
        if first_refusal and entry.stage is Stage.BACKOFF:
            self.refused.add(entry)
        if resumed:
            self._end_after_shortest_backoff(entry)
        elif not (first_refusal and entry.holder):
            # Only a Run that comes from waiting for a read keeps its hold here. It has its timer already.
            self._holds.end(entry)

    def _end_after_shortest_backoff(self, entry: RunEntry) -> None:
        """Set a timer that ends the hold of a Run if it still backs off or waits for a read then."""
        self._timers.at(
            self._backoff.until(1) + 1,
            lambda: entry.holder and entry.stage in _AFTER_REFUSAL,
            lambda: self._holds.end(entry),
        )

    def is_first_refusal(self, entry: RunEntry, stage: Stage) -> bool:
        """Return whether a holder is back from a failed bind and has not yet kept its hold through a backoff.

        stage: the stage that the Run is leaving.
        """
        if entry in self.refused:
            return False
        comes_from_bind = self._holds.parked(entry) is not None
        comes_from_read = stage is Stage.AWAITING_READ and entry.holder
        return comes_from_bind or comes_from_read

    def resume(self, entry: RunEntry) -> bool:
        """Resume the parked hold of a Run whose bind has failed, and return whether it was resumed.

        The result is False if the Run has no parked hold. The hold ends, and the result is False too, if
        the Pod is gone, if an older hold is on it, or if the Run has already kept its hold through a backoff.
        Runs that lose their holds to this one are woken (see `Holds.resume`).
        """
        hold = self._holds.parked(entry)
        if hold is None:
            return False
        pod = self._present(hold.pod)
        if pod is None or entry in self.refused:
            self._holds.end(entry)
            return False
        for former_holder in self._holds.resume(entry, pod):
            self._unschedulable.wake_class_of(former_holder, WakeupSource.RESERVATION_RELEASED)
        return entry.holder

    def _present(self, pod: RuntimePod) -> RuntimePod | None:
        """Return the current value of a Pod, or None if it is gone or now has another UID."""
        found = self._unschedulable.pods_of(pod.namespace, pod.runtime).get(pod.name)
        if found is None or found.uid != pod.uid:
            return None
        return found


def _hold_rule(profile: Profile) -> list[tuple[str, object]]:
    """Return the name and the arguments of the plugin that decides on a profile's holds, if it has one."""
    return [(plugin.name, plugin.arguments) for plugin in profile.implementing("postfilter")]
