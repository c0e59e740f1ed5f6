"""The leader elector: acquires the Lease, leads while it renews that, steps down, and stands by again.

Each write of the Lease is guarded by its `resourceVersion`, so one of two candidates fails. The identity is
the hostname and a new UUID, so a restarted process is a new candidate. A renewal counts only if the Lease in
the response has the holder, duration and time that were sent.

Four measures keep a leader from writing after the renew deadline:

- It reads the clock in the same step in which it hands a write to the socket.
- That clock goes on while the machine is suspended.
- At the deadline, it closes the connections on which writes are under way.
- Every write to another object has a timeout, here and at the API server, that ends before the Lease expires.

The leader steps down at once if the Lease is gone or has another holder. Its binds with an unknown outcome
keep their capacity until a read resolves them. If the Lease was deleted, a standby still waits until the
record that it saw last has expired.

The leader keeps leading through an outage that is shorter than the renew deadline, but its next bind may wait
for a write's timeout and a retry period. After a longer outage it may take its own Lease again at once.
"""

import asyncio
from dataclasses import dataclass
from math import ceil

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.client.lasting_refusal import RefusalTimer
from kruntimes_core.cluster.client.resources import LEASE_VERBS
from kruntimes_core.cluster.client.transport import Gate, Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.leader_election import LEASE_SECONDS, RENEW_DEADLINE_SECONDS, RETRY_SECONDS
from kruntimes_core.cluster.leader_election.lease_lock import (
    OUTCOMES,
    Lease,
    LeaseConflictError,
    LeaseLock,
    ObservedLease,
    held,
    released,
)
from kruntimes_core.cluster.leader_election.protocol import LeaderCallbacks, WriteLimits
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.observability.metrics import Metrics, Samples, counted
from kruntimes_core.engine.clock import SECOND, ticks
from kruntimes_core.model.messages import InputError

JITTER = 1.2
"""Electors in Go stretch the retry period by at most this factor, and check the deadline against it."""
_LONGEST_LEASE_REQUEST_SECONDS = 5.0
"""Outlasts Gatekeeper's two webhooks, which fail open after 4 s together. A much longer request could delay
a stop beyond the Pod's grace period."""
_LONGEST_WRITE_SECONDS = 4.0
_MARGIN_SECONDS = 1.0
_SHORTEST_WRITE_SECONDS = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseDurations:
    """The three durations of an election, in seconds."""

    lease: float = LEASE_SECONDS
    """How long a record must be unchanged before another elector acquires the Lease."""
    deadline: float = RENEW_DEADLINE_SECONDS
    """How long the holder writes after it sent the last renewal that was applied."""
    retry: float = RETRY_SECONDS
    """How often it renews."""

    def check(self) -> None:
        """Raise `InputError` if the durations would allow two leaders, or no stable leader."""
        if self.retry <= 0:
            raise InputError("--leader-elect-retry-period must be longer than 0")
        if self.deadline <= self.retry * JITTER:
            raise InputError(
                f"--leader-elect-renew-deadline {self.deadline:g}s is too short:"
                f" make it longer than {JITTER:g} times --leader-elect-retry-period ({self.retry:g}s)"
            )
        shortest = self.deadline + _MARGIN_SECONDS + _SHORTEST_WRITE_SECONDS
        if self.lease < shortest:
            raise InputError(
                f"--leader-elect-lease-duration {self.lease:g}s is too short: make it {shortest:g}s or"
                " longer, so that a write that began before --leader-elect-renew-deadline"
                f" ({self.deadline:g}s) ends before the Lease expires"
            )

    @property
    def write_seconds(self) -> float:
        """The time limit of each write except those of the Lease.

        A write that begins at the deadline ends before the Lease expires.
        """
        return min(self.lease - self.deadline - _MARGIN_SECONDS, _LONGEST_WRITE_SECONDS)

    @property
    def request_seconds(self) -> float:
        """The time limit of a request for the Lease. As in Go, two fit into the renew deadline.

        It may exceed `write_seconds`, because a late write fails if another elector has written the Lease.
        """
        return min(self.deadline / 2, _LONGEST_LEASE_REQUEST_SECONDS)

    @property
    def pause_seconds(self) -> float:
        """The shortest time from a successful renewal to the next, in which the server's cache catches up.

        An API server whose cache lacks the last renewal calls its mutating webhooks twice for the next one.
        """
        return self.retry / 10

    @property
    def absent_ticks(self) -> int:
        """How long a Lease must be missing before it is created. A leader would renew in that time."""
        return ticks(self.retry * JITTER + _MARGIN_SECONDS)

    @property
    def written_seconds(self) -> int:
        """The duration that is written into the Lease: `lease`, rounded up to whole seconds."""
        return ceil(self.lease)


class LeaseTerm:
    """The time for which a Lease entitles its holder to write.

    It ends by itself at the renew deadline, by a clock that goes on while the machine is suspended.
    """

    def __init__(self, *, clock: Clock, durations: LeaseDurations) -> None:
        self.durations = durations
        self._clock = clock
        self._until = 0

    def lasts(self) -> bool:
        """Return whether a write may be handed to the socket now. `HttpTransport` uses this as its gate."""
        return self._clock.now().ticks < self._until

    @property
    def left_seconds(self) -> float:
        """How long the term lasts from now, or 0 if it has ended."""
        return max(self._until - self._clock.now().ticks, 0) / SECOND

    def renewed(self, sent: int) -> None:
        """Extend the term after a successful renewal sent at `sent`, in ticks. Never shortens it."""
        self._until = max(self._until, sent + ticks(self.durations.deadline))

    def end(self) -> None:
        """End the term now."""
        self._until = 0


_POLL_SECONDS = 0.5
"""How often a standby reads the Lease (docs/design/leader-election.md), and a leader checks its clock:
the loop's timers stand still while the machine is suspended."""
_HEAD_START_SECONDS = 3.0
"""How long a scheduler that lets the others go first leaves a free Lease to them."""
_RELEASE_TRIES = 3


class LeaderElector:
    """A `Leadership` by Lease. A process has one elector, which campaigns once."""

    def __init__(
        self,
        *,
        transport: Transport,
        clock: Clock,
        log: Log,
        term: LeaseTerm,
        namespace: str,
        identity: str,
    ) -> None:
        """Create an elector that stands by.

        transport: used for the Lease alone, so that a renewal waits behind no other request.
        term: the gate of every other write.
        """
        durations = term.durations
        self._durations = durations
        self.limits = WriteLimits(durations.write_seconds, durations.lease)
        self.identity = identity
        self.lock = LeaseLock(
            transport=transport,
            clock=clock,
            namespace=namespace,
            timeout_seconds=durations.request_seconds,
        )
        self.since = 0
        self.terms = 0
        """How often it began to lead."""
        self._clock = clock
        self._log = log
        self._election_log = ElectionLog(log, clock, namespace, identity)
        self.term = term
        self._observed = ObservedLease(ticks(durations.lease), durations.absent_ticks)
        self._lease: Lease | None = None
        """The Lease, if its current state is known; None if it must be read first."""
        self._renewal_due = 0
        self._held = False
        self._closing = False
        self._writing = asyncio.Lock()

    @property
    def leading(self) -> bool:
        """Whether this process leads at this very moment, by the local clock."""
        return self._held and self.term.lasts()

    def checks(self) -> list[HealthCheck]:
        """Return the readiness check of the Lease. A standby is ready, unless it cannot reach the Lease."""
        failure = self._election_log.failure
        if failure is not None:
            return [HealthCheck("lease", str(failure), without_names=failure.without_names)]
        if self.leading:
            return [HealthCheck("lease", note="leading")]
        holder = self._observed.holder
        note = f"standby; held by {holder!r}" if holder else "standby"
        return [HealthCheck("lease", note=note, without_names="standby")]

    async def campaign(self, callbacks: LeaderCallbacks) -> None:
        """Acquire and renew the Lease until cancelled, and call back whenever leadership begins or ends."""
        while not self._closing:
            await self._acquire(callbacks)
            await self._lead(callbacks)
        await asyncio.get_running_loop().create_future()

    async def release(self) -> None:
        """Stop leading, and release the Lease. A Lease that cannot be released is left to expire."""
        self._closing = True
        async with self._writing:
            if not self.leading:
                return
            left = self.term.left_seconds
            self.term.end()
            self._held = False
            try:
                async with asyncio.timeout(left):
                    if await self._clear_holder():
                        self._log.info("released the lease")
            except TimeoutError:
                self._log.warning("could not release the lease: it is left to expire", problem="no response")
            except ApiFailure as failure:
                self._log.warning("could not release the lease: it is left to expire", problem=failure)

    # Standing by

    async def _acquire(self, callbacks: LeaderCallbacks) -> None:
        """Read the Lease at intervals until this process has acquired it."""
        while not (self._held or self._closing):
            began = self._clock.now().ticks
            async with self._writing:
                await self._try_to_acquire(callbacks)
            if not self._held:
                elapsed = (self._clock.now().ticks - began) / SECOND
                await asyncio.sleep(max(_POLL_SECONDS - elapsed, 0.0))

    async def _try_to_acquire(self, callbacks: LeaderCallbacks) -> None:
        try:
            lease = await self._read()
            self._election_log.standing_by(self._observed)
            if self._may_acquire(callbacks):
                self._acquired(await self._write_own_record(lease, None), callbacks)
            self._election_log.reachable()
        except LeaseConflictError:
            self._log.debug("another scheduler wrote the lease first", namespace=self.lock.namespace)
        except ApiFailure as failure:
            self._election_log.unreachable(failure)

    def _may_acquire(self, callbacks: LeaderCallbacks) -> bool:
        """Return whether the Lease is free, and this process is fit to lead and need not wait for others."""
        now = self._clock.now().ticks
        if self._closing or not self._observed.free(self.identity, now):
            return False
        why = callbacks.why_not_begin()
        if not why and not self._observed.free(self.identity, now - ticks(_HEAD_START_SECONDS)):
            why = callbacks.why_others_first()
        self._election_log.not_acquired(why)
        return not why

    def _acquired(self, lease: Lease, callbacks: LeaderCallbacks) -> None:
        """Begin to lead, unless the response came so late that the term has already ended."""
        if not self.term.lasts():
            return
        self._held = True
        self.terms += 1
        self.since = self._clock.now().ticks
        self._election_log.leading(lease)
        callbacks.changed()

    # Leading

    async def _lead(self, callbacks: LeaderCallbacks) -> None:
        """Renew the Lease until that fails for too long, or the Lease is seen to have another holder."""
        while self._held and not self._closing:
            left = self.term.left_seconds
            if not left:
                self._step_down(callbacks, "the lease was not renewed within the renew deadline")
            elif self._skips_renewal(callbacks):
                due = self._seconds_to_renewal or _POLL_SECONDS
                await asyncio.sleep(min(due, _POLL_SECONDS, left))
            else:
                await self._renew_within(left, callbacks)

    def _skips_renewal(self, callbacks: LeaderCallbacks) -> bool:
        """Return True if no renewal is to be sent now: none is due, or this scheduler should not go on."""
        why = callbacks.why_not_go_on()
        self._election_log.not_renewed(why)
        return bool(why) or self._seconds_to_renewal > 0

    async def _renew_within(self, seconds: float, callbacks: LeaderCallbacks) -> None:
        """Schedule the next renewal, and try this one for at most `seconds`."""
        self._renew_in(self._durations.retry)
        try:
            async with asyncio.timeout(seconds), self._writing:
                if self._held and not self._closing:
                    await self._try_to_renew(callbacks)
        except TimeoutError:
            self._lease = None

    async def _try_to_renew(self, callbacks: LeaderCallbacks) -> None:
        try:
            why = await self._renew()
        except LeaseConflictError:
            # Another process wrote the Lease: the next read, which is due soon, says who holds it now.
            self._renew_in(min(_POLL_SECONDS, self._durations.retry))
        except ApiFailure as failure:
            self._election_log.unreachable(failure)
        else:
            self._election_log.reachable()
            if why:
                self._step_down(callbacks, why)

    def _step_down(self, callbacks: LeaderCallbacks, why: str) -> None:
        self.term.end()
        self._held = False
        self._lease = None
        self._log.warning("not leading any more", why=why)
        callbacks.changed()

    # The Lease

    @property
    def _seconds_to_renewal(self) -> float:
        return max(self._renewal_due - self._clock.now().ticks, 0) / SECOND

    def _renew_in(self, seconds: float) -> None:
        self._renewal_due = self._clock.now().ticks + ticks(seconds)

    async def _read(self) -> Lease | None:
        lease = await self.lock.get()
        self._observed.see(lease, self._clock.now().ticks)
        return lease

    async def _renew(self) -> str | None:
        """Renew the Lease. Return why it is lost, or None if it was renewed.

        Raises `LeaseConflictError` if the Lease changed meanwhile, and `ApiFailure`.
        """
        # The state of the Lease is unknown until the response arrives.
        before = self._lease or await self._read()
        self._lease = None
        if before is None:
            return "the lease is gone"
        if before.holder != self.identity:
            return "another scheduler holds the lease"
        await self._write_own_record(before, self.term.lasts)
        return None

    async def _write_own_record(self, before: Lease | None, gate: Gate | None) -> Lease:
        """Acquire or renew the Lease, extend the term, and return the Lease as it was stored.

        before: the Lease as it was read, or None to create it.
        gate: see `LeaseLock.replace`.
        Raises `LeaseConflictError` if another scheduler wrote first, and `ApiFailure`.
        """
        sent = self._clock.now()
        spec = held(before, self.identity, self._durations.written_seconds, sent.wall)
        if before is None:
            lease = await self.lock.create(spec)
        else:
            lease = await self.lock.replace(before, spec, gate)
        self._lease = lease
        self._observed.see(lease, self._clock.now().ticks)
        # Others cannot have seen the record before it was sent, so the term counts from then.
        self.term.renewed(sent.ticks)
        after_pause = self._clock.now().ticks + ticks(self._durations.pause_seconds)
        self._renewal_due = max(sent.ticks + ticks(self._durations.retry), after_pause)
        return lease

    async def _clear_holder(self) -> bool:
        """Clear the Lease's holder. Return False if it has another holder, or keeps changing.

        Raises `ApiFailure`.
        """
        for _ in range(_RELEASE_TRIES):
            before = self._lease or await self._read()
            self._lease = None
            if before is None or before.holder != self.identity:
                return False
            try:
                await self.lock.replace(before, released(before, self._clock.now().wall), None)
            except LeaseConflictError:
                continue
            return True
        return False


class ElectionLog:
    """Logs each change of an election once, because a standby reads the Lease twice a second."""

    def __init__(self, log: Log, clock: Clock, namespace: str, identity: str) -> None:
        self._refusals = RefusalTimer(clock)
        self.failure: ApiFailure | None = None
        """Why the Lease could not be reached the last time; None if it could."""
        self._log = log
        self._namespace = namespace
        self._identity = identity
        self._leader = ""
        """The other leader that was logged last."""
        self._idle_because: str | None = None
        """The last logged reason for not acquiring or renewing the Lease."""

    def standing_by(self, observed: ObservedLease) -> None:
        """Log that this process stands by. A healthy standby logs nothing else."""
        if observed.holder in ("", self._identity, self._leader):
            return
        self._log.info(
            "new leader elected" if self._leader else "standing by",
            namespace=self._namespace,
            holder=observed.holder,
            since=observed.acquired,
        )
        self._leader = observed.holder

    def leading(self, lease: Lease) -> None:
        """Log that this process has acquired the Lease."""
        self._leader = ""
        self._log.info(
            "leading", namespace=self._namespace, identity=self._identity, transitions=lease.transitions
        )

    def not_acquired(self, why: str | None) -> None:
        """Log why this process does not acquire a free Lease, unless `why` is None or unchanged."""
        if why and why != self._idle_because:
            self._log.info("the lease is free, and not taken yet", why=why)
        self._idle_because = why

    def not_renewed(self, why: str | None) -> None:
        """Log why this process does not renew its Lease, unless `why` is None or unchanged."""
        if why and why != self._idle_because:
            self._log.warning("stopped renewing the lease", why=why)
        self._idle_because = why

    def unreachable(self, failure: ApiFailure) -> None:
        """Record a failed request for the Lease, and log it if it differs from the last failure."""
        failure = self._refusals.note_failure(failure)
        if str(failure) != str(self.failure):
            self._log.warning(str(failure))
        self.failure = failure

    def reachable(self) -> None:
        """Clear the failure after a successful request for the Lease, and log the recovery."""
        if self.failure is not None:
            self._log.info("the lease can be reached again")
        self.failure = None
        self._refusals.reset()


def register_election_metrics(metrics: Metrics, elector: LeaderElector) -> None:
    """Add the metrics of an election; every series exists from the start."""
    requests: Samples = {(verb, outcome): 0.0 for verb in LEASE_VERBS for outcome in OUTCOMES}
    metrics.gauge("leading", "Whether this scheduler leads.", (), lambda: {(): elector.leading})
    metrics.counter("lease_terms", "How often this scheduler began to lead.", (), lambda: {(): elector.terms})
    metrics.counter(
        "lease_requests",
        "Requests for the Lease, by verb and what came of them.",
        ("verb", "outcome"),
        lambda: {**requests, **counted(elector.lock.outcomes)},
    )
