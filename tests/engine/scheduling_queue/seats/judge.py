"""Judges each bind, and each moment at which the scheduler rests, by the rules for seats.

It asks the engine only which Pods are held or paused, because other tests judge those.
"""

from collections import Counter
from math import inf

from tests.engine.scheduling_queue.seats.account import LICENCES

PATIENCE_SECONDS = 600
_SLACK_SECONDS = 5
"""Plans take time, so the scheduler learns of a claim later than the judge."""


class Judge:
    def __init__(self, account):
        self.account = account
        self.reached = Counter()
        """How often each rule had something to judge."""
        self._urgent_since = {}
        """For each limit: since when urgent Runs have waited under it, without a rest that had none."""
        self._unchanged = {}
        """For each limit: its usage and its urgent claimants, and since when these are the same."""
        self._claims = {}
        """Each Run that has a Pod and waits at its only limit, and the namespaces that have passed it."""
        self._keepers = {}
        """The first urgent claimant of each limit at the latest rest."""

    def disturbed(self):
        """Forget the claims after a change that may end them, until the scheduler has come to rest."""
        self._claims = {}
        self._keepers = {}
        self._unchanged = {}

    def observe(self, second):
        """Note the urgent Runs. Call this after each change."""
        for job in self.account.waiting.values():
            for limit in self.account.limits_of(job) if job.urgency else ():
                self._urgent_since.setdefault(limit, second)
        self._unchanged = {
            limit: (state, since)
            for limit, (state, since) in self._unchanged.items()
            if state[0] == self.account.used(limit)
        }

    # Binds

    def bind(self, job, withheld, second):
        """Judge a Run that has just got its Pod, and that the account still has as waiting.

        withheld: the names of the Pods that are held or paused.
        """
        account = self.account
        assert not account.full_limits(job), f"exceeded limit: {job}"
        limits = account.limits_of(job)
        for limit, claimants in account.urgent_claimants().items():
            if (
                limit in limits
                and self._none_gave_up(limit, second)
                and claimants[0] is self._keepers.get(limit)
            ):
                self.reached["a bind beside an urgent claimant"] += 1
                assert not account.takes_from(job, claimants[0], limit), f"kept seat taken: {job}"
        self._claims.pop(job, None)
        for other, passed_by in self._claims.items():
            if limits.keys() & account.limits_of(other).keys():
                self._judge_turn(job, other, passed_by, withheld)

    def _judge_turn(self, job, other, passed_by, withheld):
        """Judge a Run that has got a seat for which another waits."""
        account = self.account
        namespace = job.place.namespace
        could_start = not account.full_limits(other) and set(account.free_pods(other)) - withheld
        if could_start and not self._keepers_before(other):
            self.reached["a seat that two could take"] += 1
            assert job.urgency >= other.urgency, f"out of turn: {job} before the more urgent {other}"
            # Two limits may order two Runs in opposite ways.
            if job.urgency == other.urgency and len(account.limits_of(job)) == 1:
                assert namespace not in passed_by, f"out of turn: {job} is the second before {other}"
                if namespace == other.place.namespace and account.has_plain_order:
                    assert job.position < other.position, f"out of turn: {job} has passed {other}"
        if namespace == other.place.namespace:
            passed_by.clear()
        else:
            passed_by.add(namespace)

    # Rest

    def rest(self, paused_pods, holders, second):
        """Judge a scheduler that has nothing to do. holders: the name of the holder of each held Pod."""
        account = self.account
        claimants = account.urgent_claimants()
        self._note_claimants(claimants, second)
        claims = {}
        for job in account.waiting.values():
            pods = set(account.free_pods(job)) - paused_pods
            if job.place.namespace in account.paused or not pods:
                continue
            if account.full_limits(job):
                if len(account.limits_of(job)) == 1 and account.can_ever_start(job) and pods - holders.keys():
                    claims[job] = self._claims.get(job, set())
            elif all(self._is_held(job, holders.get(pod)) for pod in pods):
                self.reached["a held Pod"] += 1
            else:
                self._judge_idle_seat(job, second)
        self._claims = claims
        for name in holders.values():
            self._judge_hold(account.waiting[name], second)

    def _judge_hold(self, job, second):
        if job.place.namespace in self.account.paused:
            return
        for limit in self.account.limits_of(job):
            if limit in self._keepers and self._none_gave_up(limit, second):
                self.reached["a hold beside an urgent claimant"] += 1
                assert not self.account.takes_from(job, self._keepers[limit], limit), f"hold in vain: {job}"

    def _note_claimants(self, claimants, second):
        account = self.account
        urgent = [job for job in account.waiting.values() if job.urgency]
        in_use = {limit for job in urgent for limit in account.limits_of(job)}
        self._urgent_since = {limit: self._urgent_since[limit] for limit in in_use}
        unchanged = {}
        for limit, jobs in claimants.items():
            state = (account.used(limit), jobs)
            former, since = self._unchanged.get(limit, (None, second))
            unchanged[limit] = (state, since if state == former else second)
        self._unchanged = unchanged
        # A Run that the user's own rule has rejected keeps nothing, and nothing says when it was last asked.
        self._keepers = {
            limit: jobs[0] for limit, jobs in claimants.items() if LICENCES not in account.limits_of(jobs[0])
        }

    def _is_held(self, job, name):
        holder = self.account.waiting.get(name)
        return holder is not None and holder is not job and holder.urgency >= job.urgency

    def _judge_idle_seat(self, job, second):
        limits = self._keepers_before(job)
        assert limits, f"idle seat: {job} could start"
        explained = (
            self.account.takes_from(job, self._keepers[limit], limit)
            if limit in self._keepers and self._none_gave_up(limit, second)
            else True
            for limit in limits
        )
        assert any(explained), f"idle seat: {job} takes nothing from the first urgent claimant"
        self.reached["a kept seat"] += 1
        assert second <= max(map(self._kept_until, limits)), f"patience exceeded: {job} could start"

    def _none_gave_up(self, limit, second):
        return second - self._urgent_since[limit] < PATIENCE_SECONDS

    def _keepers_before(self, job):
        """Return the limits of a Run of which a more urgent Run may keep what it needs."""
        account = self.account
        claimants = account.urgent_claimants()
        return [
            limit
            for limit in account.limits_of(job)
            if any(account.takes_from(job, other, limit) for other in claimants.get(limit, ()))
        ]

    def _kept_until(self, limit):
        """Return the second by which all urgent claimants have given up, if nothing changes."""
        (_, claimants), since = self._unchanged[limit]
        if any(LICENCES in self.account.limits_of(job) for job in claimants):
            return inf  # its claim comes and goes with that other sum
        # A patience that has doubled is ten minutes longer than all former ones together.
        patience = PATIENCE_SECONDS + since - self._urgent_since[limit]
        return since + patience * (2 ** len(claimants) - 1) + _SLACK_SECONDS
