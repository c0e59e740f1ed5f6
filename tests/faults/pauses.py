"""Judges what one scheduler does while a namespace of its `namespaces` is paused."""

import json
import re
from collections import Counter
from collections.abc import Sequence, Set

from virtual.calls import Target

from kruntimes_core.cluster.client.resources import WORKSPACES
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.engine.plugin_work import PlanWork
from tests.faults.loop import now
from tests.faults.record import Record

_NEEDED = ("runs", "pods")
_MOST_LOOKS = 2
"""How often a paused Run may be read, written or taken from the queue, to end what was begun before."""
_OUTAGE_SECONDS = 40.0
"""An outage is logged when it begins. It lasts up to 16 s here, and a 403 prolongs it by about 20 s."""


class PauseWatch:
    """Knows the pauses from the responses that the scheduler got, and not from the scheduler."""

    def __init__(self, name: str, record: Record) -> None:
        self._name, self._record = name, record
        self._unfollowed: dict[str, set[str]] = {}
        """By paused namespace: the resources that were refused, and have had no new watch since."""
        self._since: dict[str, float] = {}
        self._looks: dict[str, Counter[str]] = {}
        """By paused namespace: how often each thing was done to each Run during this pause."""

    def paused(self, namespace: str | None) -> bool:
        return namespace in self._unfollowed

    def refused(self, what: Target) -> None:
        """The scheduler gets a 403 or a 500."""
        if what.verb not in ("list", "watch") or what.plural not in _NEEDED or what.namespace is None:
            return
        if not self.paused(what.namespace):
            self._record.note(f"{self._name} must pause {what.namespace}")
            self._since[what.namespace], self._looks[what.namespace] = now(), Counter()
        self._unfollowed.setdefault(what.namespace, set()).add(what.plural)

    def follows(self, what: Target) -> None:
        """A watch has opened."""
        if self.paused(what.namespace):
            self._unfollowed[what.namespace].discard(what.plural)
            if not self._unfollowed[what.namespace]:
                self._record.note(f"{self._name} may resume {what.namespace}")
                del self._unfollowed[what.namespace]

    def reloaded(self) -> None:
        """A reload queues all waiting Runs again."""
        for looks in self._looks.values():
            looks.clear()

    def judge_request(self, what: Target, body: bytes | None) -> None:
        if what.plural not in _NEEDED or what.name is None:
            return
        written = json.loads(body)["status"] if body else {}
        binds = bool(written.get("assignedPod"))
        if not self.paused(what.namespace):
            if binds and self._unfollowed:
                self._record.count("a bind beside a paused namespace")
        elif now() == self._since[what.namespace]:
            return  # its task may have been created just before the 403 came
        elif "assignedPod" in written:
            sent = "a bind" if binds else "a take-back"
            self._record.broken("paused", f"{self._name} sent {sent} of {what.namespace}/{what.name}")
        else:
            self.looked(what.namespace, f"{what.verb} {what.name}")

    def judge_work(self, work: object) -> None:
        if isinstance(work, PlanWork) and self.paused(work.run.namespace):
            self._record.broken("paused", f"{self._name} began a cycle for {work.run.uid}")

    def looked(self, namespace: str, what: str) -> None:
        if self.paused(namespace):
            self._looks[namespace][what] += 1
            if self._looks[namespace][what] == _MOST_LOOKS + 1:
                self._record.broken("polled", f"{self._name} goes on to {what} in {namespace}")

    def judge_readiness(self, checks: Sequence[HealthCheck], paused: Set[str]) -> None:
        """Other faults make a replica unready too, so this looks only at the checks that name a 403."""
        if self._record.result.counters["permission withdrawn"] or len(self._record.refused) != 1:
            return
        # Writes are refused in one namespace and the other is paused, so the replica can place nothing.
        serves_none = set(self._record.scenario.namespaces) - self._record.refused <= paused
        for check in checks:
            if check.name == "permissions" and serves_none:
                continue
            if not check.passes and "forbidden" in check.why and not self._follows_an_outage(check):
                self._record.broken("unready", f"{self._name}: {check.why}")

    def judge_words(self, checks: Sequence[HealthCheck]) -> None:
        """Nothing is called forbidden, and no Role is blamed, unless there was a 403."""
        counters = self._record.result.counters
        if counters["permission withdrawn"] or counters["a namespace fails: 403"]:
            return
        for text in (check.why or check.note for check in checks):
            if "forbidden" in text or "Role" in text:
                self._record.broken("blamed", f"{self._name}: {text}")

    def _follows_an_outage(self, check: HealthCheck) -> bool:
        """A 403 for workspaces whose watch had just failed counts as a part of that outage for a while."""
        if check.name != WORKSPACES.title:
            return False
        failure = re.compile(rf" *([\d.]+) {self._name} logs WARNING cannot \w+ {check.name}(?!.*forbidden)")
        failed_at = [float(found[1]) for found in map(failure.match, self._record.result.history) if found]
        return bool(failed_at) and now() - failed_at[-1] < _OUTAGE_SECONDS
