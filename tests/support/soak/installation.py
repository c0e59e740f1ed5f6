"""What the soak strikes: API servers, schedulers, Pods that beat, and Runs that come and go."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from http.client import HTTPException
from pathlib import Path
from random import Random

from embedded.bodies import run_body
from faultproxy.faults import Fault, Match
from faultproxy.proxy import FaultProxy, Streams, fault_proxy
from kruntimes_core.bench.objects import near, rather_near
from realcluster.client import RUNS, KeptClient, Object, Reachable
from realcluster.ledger import Ledger, Statuses
from realcluster.scheduler import SchedulerProcess, running_scheduler
from realcluster.server_pair import ServerPair, server_pair
from realcluster.servers import Cluster
from realcluster.workload import Workload, now_text

LEASE_SECONDS = 6.0
_ELECTION = (
    "--leader-elect",
    f"--leader-elect-lease-duration={LEASE_SECONDS:g}s",
    "--leader-elect-renew-deadline=4s",
    "--leader-elect-retry-period=1s",
)
_CONFIGURATION = "heartbeatStalenessSeconds: 12\n"
_BEAT_SECONDS = 2.0
_ROUND_SECONDS = 0.2
_AWAY = (OSError, HTTPException, AssertionError)
"""What a server that is away, or that has forgotten an object, comes to in a client of the tests."""

PODS = tuple(f"py-{number}" for number in range(6))
SLOTS = 3
_OPEN = 24
"""More Runs than there are slots, so that some always wait."""
HOPELESS = "hopeless"
FOLLOWED = ("runs", "pods", "persistentworkspaces")


class SoakError(Exception):
    """Something that must be true did not."""


class Member:
    """One of the schedulers. A new process takes the place of one that ended.

    It connects to a balancer of its own, so lost packets meet its own sockets. Behind the balancer, it has
    a proxy for each API server.
    """

    def __init__(
        self, name: str, balanced: Reachable, proxies: list[FaultProxy], folder: Path, namespace: str
    ) -> None:
        self.name = name
        self.proxies = proxies
        self._balanced = balanced
        self._folder = folder
        self._where = (f"--namespaces={namespace}", f"--lease-namespace={namespace}", *_ELECTION)
        self._running = ExitStack()
        self.scheduler = self._started()

    def disturb(self, match: Match, fault: Fault, times: int) -> None:
        """Let a fault meet its next requests to each server."""
        for proxy in self.proxies:
            proxy.disturb(match, fault, times)

    def streams(self, *plurals: str) -> list[Streams]:
        """Return its watches of these resources, on both servers."""
        return [proxy.streams(plural) for proxy in self.proxies for plural in plurals]

    def restart(self) -> None:
        """Start it again; what still runs is killed."""
        self.close()
        self.scheduler = self._started()

    def require_running(self) -> None:
        """Raises `SoakError` for a scheduler that ended by itself: no fault is a reason to."""
        if self.scheduler.ended:
            raise SoakError(f"{self.name} ended by itself: {self.scheduler.lines[-3:]}")

    def stop(self) -> None:
        """SIGTERM. Raises `SoakError` for a scheduler that does not end as it should."""
        began = self.scheduler.said("started")
        code = self.scheduler.stop()
        # Before its first line, a signal may come before Python takes signals.
        if began and code != 0:
            raise SoakError(f"{self.name} ended with {code} after SIGTERM: {self.scheduler.lines[-3:]}")

    def close(self) -> None:
        """End it."""
        self._running.close()

    def _started(self) -> SchedulerProcess:
        cluster = self._balanced
        return self._running.enter_context(
            running_scheduler(
                cluster, cluster.token, self._folder, *self._where, configuration=_CONFIGURATION
            )
        )


class Load:
    """Keeps Runs of several shapes open, lets those that are placed end, and deletes some in any state.

    Each round is one of a thread's own. Nothing here is judged: the owner of a Run may do all of it.
    """

    def __init__(self, client: KeptClient, namespace: str, ledger: Ledger, random: Random) -> None:
        self.width = _OPEN
        """How many are open at a time."""
        self.spares_waiting = False
        """Whether no Run is deleted while it waits: else one that a scheduler forgot would soon be gone."""
        self._client = client
        self._namespace = namespace
        self._ledger = ledger
        self._random = random
        self._made = 0

    def round(self) -> None:
        """End and delete some, and create as many as are missing."""
        now = {name: status for name, status in self._ledger.now.items() if not name.startswith(HOPELESS)}
        still_open = 0
        for name, status in now.items():
            phase = status.get("phase", "Pending")
            if phase in ("Succeeded", "Failed"):
                self._client.delete(RUNS, name, self._namespace)
            elif phase == "Scheduled" and self._random.random() < 0.5:
                self._end(name)
            elif self._random.random() < 0.002 and not (self.spares_waiting and phase == "Pending"):
                self._client.delete(RUNS, name, self._namespace)
            else:
                still_open += 1
        for _ in range(min(self.width - still_open, _OPEN)):
            self._made += 1
            self._client.create(RUNS, _run(self._made), self._namespace)

    def _end(self, name: str) -> None:
        if self._random.random() < 0.1:
            self._client.delete(RUNS, name, self._namespace)
            return
        # Guarded, as the writes of runtimed are: a scheduler may take the Run back meanwhile.
        found = self._client.get(RUNS, name, self._namespace)
        if found.status == 200 and found.body["status"]["phase"] == "Scheduled":
            guard = {"resourceVersion": found.body["metadata"]["resourceVersion"]}
            status = {"phase": "Succeeded", "completionTime": now_text()}
            self._client.patch(RUNS, name, {"metadata": guard, "status": status}, self._namespace, "status")


def _run(number: int) -> Object:
    """One of the shapes in turn: plain, two slots, beside its cohort, rather beside its cohort."""
    name, cohort = f"r{number:06}", f"c{number % 3}"
    labels = {"cohort": cohort}
    match number % 5:
        case 1:
            return run_body(name, spec={"resources": {"requests": {"runs": 2}}})
        case 2:
            return run_body(name, labels=labels, spec={"affinity": near("cohort", cohort)})
        case 3:
            return run_body(name, labels=labels, spec={"affinity": rather_near("cohort", cohort)})
    return run_body(name)


class SoakInstallation:
    """The servers and schedulers of a soak test, with the state that outlasts a single fault."""

    def __init__(self, cluster: Cluster, pair: ServerPair, work: Workload, members: list[Member]) -> None:
        """pair: the servers of the schedulers. work: for the thread of the soak."""
        self.cluster = cluster
        self.pair = pair
        self.ledger = work.ledger
        self.members = members
        self.stopped = threading.Event()
        self.silent_pod = ""
        """One that misses its heartbeats."""
        self.sockets: list[socket.socket] = []
        self._work = work
        self._hopeless: list[str] = []

    def pause(self, seconds: float) -> None:
        """Let time go by, unless the soak is over."""
        self.stopped.wait(seconds)

    def beat(self, work: Workload) -> None:
        """A heartbeat of each Pod; one that is gone comes again with another UID."""
        for pod in PODS:
            if pod == self.silent_pod:
                continue
            try:
                work.beat(pod)
            except AssertionError:
                work.pod(pod, runs=SLOTS)

    def delete_pod(self, name: str) -> None:
        """End a Pod at once, with all that it carries."""
        self._work.delete_pod(name)

    def replace_hopeless(self, names: list[str]) -> None:
        """Runs that fit nowhere, in the place of those before, which are deleted as they stand."""
        before, self._hopeless = self._hopeless, [f"{HOPELESS}-{name}" for name in names]
        for name in before:
            self._work.client.delete(RUNS, name, self._work.namespace)
        for name in self._hopeless:
            self._work.run(name, resources={"requests": {"runs": SLOTS + 1}})

    def be_calm(self) -> None:
        """End what outlasts a fault."""
        self.silent_pod = ""
        for one in self.sockets:
            one.close()
        self.sockets.clear()
        for member in self.members:
            for streams in member.streams(*FOLLOWED):
                streams.release()


def hopeless_have_messages(now: Statuses) -> bool:
    """Whether each Run that fits nowhere says what it waits for."""
    return all(status.get("message") for name, status in now.items() if name.startswith(HOPELESS))


@contextmanager
def site_on(
    cluster: Cluster, namespace: str, ledger: Ledger, folder: Path, random: Random, slower: float = 1.0
) -> Iterator[tuple[SoakInstallation, Load]]:
    """Two API servers, three schedulers, and the threads that beat and load, until the block ends."""
    client = cluster.client()
    with ExitStack() as running:
        own, beating, loading = (running.enter_context(closing(KeptClient(client))) for _ in range(3))
        pair = running.enter_context(server_pair(cluster, folder))
        members = [running.enter_context(_member(name, pair, folder / name, namespace)) for name in "abc"]
        site = SoakInstallation(cluster, pair, Workload(own, namespace, ledger), members)
        load = Load(loading, namespace, ledger, Random(random.random()))
        work = Workload(beating, namespace, ledger)
        running.enter_context(_repeated(lambda: site.beat(work), _BEAT_SECONDS, beating))
        running.enter_context(_repeated(load.round, _ROUND_SECONDS * slower, loading))
        yield site, load


@contextmanager
def _member(name: str, pair: ServerPair, folder: Path, namespace: str) -> Iterator[Member]:
    with ExitStack() as running:
        proxies = []
        for number, server in enumerate(pair.servers):
            (place := folder / f"proxy-{number}").mkdir(parents=True)
            proxies.append(running.enter_context(fault_proxy(server, place)))
        authorities = folder / "authorities.pem"
        authorities.write_text("".join(proxy.cluster.ca_file.read_text() for proxy in proxies))
        balancer = running.enter_context(pair.balancer(*(proxy.cluster.url for proxy in proxies)))
        balanced = replace(proxies[0].cluster, url=balancer.url, ca_file=authorities)
        yield running.enter_context(closing(Member(name, balanced, proxies, folder, namespace)))


@contextmanager
def _repeated(action: Callable[[], None], seconds: float, client: KeptClient) -> Iterator[None]:
    """Do it again and again on a thread until the block ends, also while the server is away."""
    over = threading.Event()

    def run() -> None:
        while not over.wait(seconds):
            try:
                action()
            except _AWAY:
                client.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        with suppress(RuntimeError):
            thread.join(60)
