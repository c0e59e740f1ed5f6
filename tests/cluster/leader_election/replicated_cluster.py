"""A cluster with several scheduler replicas that elect a leader, and helpers for tests of their faults."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from itertools import count, groupby, pairwise
from typing import Any

from virtual.scheduler_cluster import VirtualCluster

from kruntimes_core.cluster.client.resources import LEASE
from kruntimes_core.cluster.leader_election.elector import LeaseDurations
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import MERGE
from kruntimes_core.fake_cluster.apiserver.requests import Patch
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.framework.configuration import Profiles
from tests.cluster.leader_election.replica import Replica
from tests.cluster.leader_election.wire import LEASE_NAMESPACE, Traffic


class Leases:
    """Reads and writes the Lease directly, as a client other than the replicas."""

    def __init__(self, server: ApiServer) -> None:
        self.server = server
        self.resource = server.resources.named("leases")

    @property
    def spec(self) -> dict[str, Any]:
        """The record as it stands."""
        spec: dict[str, Any] = self.server.get(self.resource, LEASE_NAMESPACE, LEASE)["spec"]
        return spec

    @property
    def holder(self) -> str:
        """Who holds it; empty when no replica does."""
        return str(self.spec.get("holderIdentity", ""))

    def write(self, **spec: Any) -> None:
        """Create the Lease, or merge something into its record, as a client that is no replica."""
        body = {"metadata": {"name": LEASE}, "spec": spec}
        if any(obj["metadata"]["name"] == LEASE for obj in self.server.list(self.resource)):
            self.server.patch(self.resource, LEASE_NAMESPACE, LEASE, Patch(MERGE, {"spec": spec}))
        else:
            self.server.create(self.resource, LEASE_NAMESPACE, body)

    def delete(self) -> None:
        """Delete it."""
        self.server.delete(self.resource, LEASE_NAMESPACE, LEASE)


class ReplicatedCluster(VirtualCluster):
    """An API server in virtual time, with several replicas of the scheduler that elect a leader."""

    def __init__(self, profiles: Profiles, durations: LeaseDurations | None = None) -> None:
        super().__init__()
        self.profiles = profiles
        self.durations = durations or LeaseDurations()
        self.leases = Leases(self.server.api)
        self.traffic = Traffic()
        self.replicas: list[Replica] = []
        self.start_beating()
        self._numbers = count(1)

    def replica(self, identity: str, skew_seconds: float = 0.0, **options: Any) -> Replica:
        """Start one. skew_seconds: how far its wall clock is ahead. options: arguments of `Scheduler`."""
        started = Replica(
            identity, self.api, self.traffic, self.durations, skew_seconds, profiles=self.profiles, **options
        )
        self.replicas.append(started)
        return started

    async def pair(self) -> tuple[Replica, Replica]:
        """A leader and a standby."""
        first = self.replica("first")
        await self.passes(5)
        second = self.replica("second")
        await self.passes(1)
        assert (first.leading, second.leading) == (True, False)
        return first, second

    def more_runs(self, number: int) -> None:
        """Create more Runs."""
        for _ in range(number):
            self.run(f"r{next(self._numbers):04}")

    async def passes(self, seconds: float) -> None:
        """Let virtual time pass. A replica that ended with a defect raises it here."""
        await super().passes(seconds)
        for one in self.replicas:
            if one.running.done() and not one.running.cancelled():
                one.running.result()

    async def until(self, holds: Callable[[], bool], seconds: float) -> float:
        """Let time pass until something is true; gives how long that took. Fails after `seconds`."""
        began = asyncio.get_running_loop().time()
        while not holds():
            passed = asyncio.get_running_loop().time() - began
            assert passed <= seconds, f"still not so after {seconds} s"
            await self.passes(0.01)
        return asyncio.get_running_loop().time() - began

    def leaders(self) -> list[str]:
        """The replicas that believe that they are the leader."""
        return [one.identity for one in self.replicas if one.leading and not one.running.done()]

    def check(self) -> None:
        """Nothing overcommitted, nothing bound twice, and the binds of two terms never mixed."""
        assert self.traffic.broken == []
        terms = [key for key, _ in groupby((bind.replica, bind.term) for bind in self.traffic.binds)]
        assert len(terms) == len(set(terms)), terms

    def writes_of(self, identity: str, since: float = 0.0) -> list[float]:
        """The times at which a replica sent writes to Runs."""
        return [
            one.at
            for one in self.traffic.sent
            if one.replica == identity and one.what.plural == "runs" and one.at >= since
        ]

    def longest_without_lease_write(self, identity: str) -> float:
        """The longest time between two of its writes of the Lease."""
        times = [
            one.at for one in self.traffic.sent if one.replica == identity and one.what.plural == "leases"
        ]
        return max((after - before for before, after in pairwise(times)), default=0.0)

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        """After a scene, stop all that still runs, and check the invariants of every history."""
        try:
            yield
        finally:
            for one in self.replicas:
                if not one.running.done():
                    one.wire.dead = one.lease_wire.dead = True
                    await one.crash()
            self.stop_beating()
        self.check()
