"""One of the schedulers that share a cluster, as a process that may stop or be killed."""

import asyncio
import io
from datetime import timedelta
from typing import Any

from virtual.scheduler_cluster import virtual_scheduler
from virtual.time import VirtualClock

from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.leader_election.elector import (
    LeaderElector,
    LeaseDurations,
    LeaseTerm,
    register_election_metrics,
)
from kruntimes_core.cluster.observability.log import Level, Log
from kruntimes_core.testing.builders import NOW
from tests.cluster.leader_election.wire import LEASE_NAMESPACE, Traffic, Wire


class Replica:
    """One scheduler process."""

    def __init__(
        self,
        identity: str,
        way: Transport,
        traffic: Traffic,
        durations: LeaseDurations,
        skew_seconds: float,
        **options: Any,
    ) -> None:
        """skew_seconds: how far its wall clock is ahead. options: arguments of `Scheduler`."""
        self.identity = identity
        self.clock = VirtualClock(NOW + timedelta(seconds=skew_seconds))
        self.term = LeaseTerm(clock=self.clock, durations=durations)
        self.lines = io.StringIO()
        log = Log(self.lines, self.clock, Level.TRACE)
        self.wire = Wire(identity, way, traffic, lambda: self.elector.terms, self.term.lasts)
        self.lease_wire = Wire(identity, way, traffic, lambda: self.elector.terms, None)
        self.elector = LeaderElector(
            transport=self.lease_wire,
            clock=self.clock,
            log=log,
            term=self.term,
            namespace=LEASE_NAMESPACE,
            identity=identity,
        )
        self.scheduler = virtual_scheduler(
            **{"transport": self.wire, "clock": self.clock, "log": log, "leadership": self.elector} | options
        )
        register_election_metrics(self.scheduler.metrics, self.elector)
        self.running = asyncio.create_task(self.scheduler.run())

    @property
    def leading(self) -> bool:
        """Whether the replica believes that it is the leader."""
        return self.elector.leading

    @property
    def log(self) -> str:
        """All log lines so far."""
        return self.lines.getvalue()

    def why_not_ready(self) -> list[str]:
        """What keeps it from being ready."""
        return [check.why for check in self.scheduler.ready() if not check.passes]

    async def stop(self) -> None:
        """Stop as on SIGTERM, and wait for the shutdown."""
        self.scheduler.stop()
        await self.running

    async def crash(self) -> None:
        """Stop as on SIGKILL: nothing more is sent, but requests already sent still arrive."""
        self.wire.dead = self.lease_wire.dead = True
        self.running.cancel()
        await asyncio.wait([self.running])
