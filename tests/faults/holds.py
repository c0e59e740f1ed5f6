"""Judges the holds of one scheduler. The engine says only who holds which Pod; the rest is `oracle.py`."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta

from kruntimes_core import Run
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.runs import RunEntry
from tests.faults.oracle import Pod, View
from tests.faults.record import Record
from tests.faults.scenario import RUNTIMES, Rules, RunSpec


class HoldWatch:
    def __init__(self, name: str, engine: Engine, record: Record, specs: Mapping[str, RunSpec]) -> None:
        self._name, self._engine, self._record, self._specs = name, engine, record, specs
        self._placed_at: dict[RunEntry, datetime] = {}
        self._waiting: dict[str, dict[int, tuple]] = {}
        """By the UID of a holder: group and order of the Runs that waited when its hold was made."""
        set_hold, allocate = engine.holds.set, engine._assumed.allocate

        def held(entry, hold):
            set_hold(entry, hold)
            record.note(f"{name} lets {entry.run.uid} hold {hold and hold.pod.uid}")
            if hold is not None:
                record.count("a hold moves" if hold.moves else "a hold begins")
                pending = (one for one in engine.runs if one.observation.phase == "Pending")
                self._waiting[entry.run.uid] = {one.arrival: self._place(one) for one in pending}

        def allocated(entry, cause):
            allocate(entry, cause)
            seen = entry.observation
            if engine.current_profiles.holds and (seen.active or entry.assumption):
                since = seen.started_at or self._placed_at.get(entry) or engine._clock.now.wall
                self._placed_at[entry] = since
            else:
                self._placed_at.pop(entry, None)

        engine.holds.set, engine._assumed.allocate = held, allocated

    @property
    def placed_at(self) -> dict[str, datetime]:
        return {entry.run.uid: since for entry, since in self._placed_at.items()}

    @property
    def holders(self) -> dict[str, str]:
        """The UIDs of Runs, by those of the Pods that they hold."""
        return {hold.pod.uid: hold.run.uid for hold in self._engine.holds.all()}

    def keeps_out(self, run: Run, pod: Pod, view: View) -> bool:
        """Whether the Run would delay another one that holds the Pod."""
        holder = self.holders.get(pod.uid, run.uid)
        return holder != run.uid and view.delays(self._specs[run.uid], self._specs[holder], pod)

    def judge_placement(self, entry: RunEntry, pod: Pod, view: View) -> None:
        """No later Run delays a holder."""
        run, holder = entry.run, self.holders.get(pod.uid)
        if holder is None:
            return
        if not self.keeps_out(run, pod, view):
            self._record.count("a hold comes true" if holder == run.uid else "backfill")
        elif self._may_be_before(entry, self._engine.runs.get((run.namespace, holder))):
            self._record.count("an earlier Run ignores a hold")
        else:
            self._record.broken("delayed", f"{self._name} put {run.uid} on {pod.uid}, which {holder} holds")

    def judge_holds(self, namespace: str, asleep: list[Run], view: View, rules: Rules) -> None:
        """An idle leader has only holds that can come true, and all that are due."""
        for runtime in RUNTIMES:
            backfill = rules.of(runtime).backfill
            runs = {run.uid: run for run in asleep if run.runtime == runtime}
            pods = {pod.uid: pod for pod in view.pods}
            holds = [
                h
                for h in self._engine.holds.all()
                if (h.run.namespace, h.run.runtime) == (namespace, runtime)
            ]
            most = backfill.max_holds if backfill else 0
            if len(holds) > most or len({hold.pod.uid for hold in holds}) < len(holds):
                self._record.broken("hold", f"{self._name} has {len(holds)} holds on {runtime}")
            for hold in holds:
                run, pod = runs.pop(hold.run.uid, None), pods.pop(hold.pod.uid, None)
                if not (run and pod and view.lacks_only_room(self._specs[run.uid], run.labels, pod, rules)):
                    self._record.broken("hold", f"{self._name}: {hold.run.uid} holds {hold.pod.uid} in vain")
            if len(holds) >= most:
                continue
            # Only the first of equal Runs is asked, and that may be the youngest.
            due = view.now - timedelta(seconds=backfill.after_seconds)
            if any(run.created > due for run in runs.values()):
                continue
            for run in runs.values():
                spec = self._specs[run.uid]
                if any(view.is_due_a_hold(spec, run.labels, pod, rules) for pod in pods.values()):
                    self._record.broken("hold", f"{self._name} is idle, though {run.uid} is due a hold")

    def _place(self, entry: RunEntry) -> tuple:
        profile = self._engine.profiles.of(entry.run.runtime)
        return entry.run.labels.get("tenant") if profile.implementing("group_key") else None, entry.order

    def _may_be_before(self, entry: RunEntry, holder: RunEntry) -> bool:
        """Whether it waited when the hold was made, and not behind the holder in the same group."""
        waiting = self._waiting[holder.run.uid]
        if entry.arrival not in waiting:
            return False
        (group, order), (of_holder, holders_order) = waiting[entry.arrival], waiting[holder.arrival]
        return group != of_holder or order < holders_order
