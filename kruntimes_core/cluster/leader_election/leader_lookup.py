"""Finds a leader from outside: a Lease gives its Pod, whose arguments give its debug port and namespaces."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind, in_namespace
from kruntimes_core.cluster.client.requests import get_object, server_time
from kruntimes_core.cluster.client.resources import LEASE, LEASES, PODS, ApiResource
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.leader_election import LEASE_SECONDS
from kruntimes_core.cluster.leader_election.lease_lock import Json, Lease
from kruntimes_core.model.fields import is_subdomain
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.times import parse_time

USUAL_NAMESPACE = "kruntimes-system"
"""Where the manifests and the documentation install the scheduler."""
_DEBUG_PORT = re.compile(r"-debug-bind-address[= ](?:\S*:([0-9]{1,5}))?", re.ASCII)
_NAMESPACES = re.compile(r"--?namespaces(?:=(.*))?", re.DOTALL)


class SchedulerUnreachableError(InputError):
    """The debug pages of the leader cannot be reached. `str()` says why and what to do, in one line."""


class NamespaceNotServedError(SchedulerUnreachableError):
    """Leaders were found, but none of them has the namespace in its `--namespaces`."""

    def __init__(self, namespace: str, *, saw_all: bool) -> None:
        """Build the message.

        saw_all: whether the Leases of all namespaces were searched.
        """
        super().__init__(
            f"found no leader that has {namespace} in its --namespaces:"
            " check that a scheduler runs for it, or give --lease-namespace"
        )
        self.saw_all = saw_all


@dataclass(frozen=True, slots=True)
class LeaderPod:
    """The Pod of a scheduler that holds a Lease."""

    namespace: str
    name: str
    debug_port: int
    """The port on the Pod's loopback address, or 0 if its arguments give none."""
    namespaces: frozenset[str] = frozenset()
    """The namespaces whose Runs it places. Empty if it may place those of any namespace."""

    def serves(self, namespace: str) -> bool:
        """Return whether it may place the Runs of a namespace."""
        return not self.namespaces or namespace in self.namespaces

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class LeaderLookup:
    """Reads Leases and Pods to find the leader."""

    def __init__(self, transport: Transport, clock: Clock) -> None:
        self._transport = transport
        self._clock = clock
        self._saw_all_leases = True

    async def find(
        self, lease_namespace: str | None, own_namespace: str, run_namespace: str | None = None
    ) -> LeaderPod:
        """Return the leader's Pod. Raises `SchedulerUnreachableError` unless there is one, with a debug port.

        lease_namespace: None searches all namespaces or, without the permission to do so, `USUAL_NAMESPACE`
        and `own_namespace`.
        run_namespace: the search leaves out the leaders that do not serve it.
        """
        try:
            if lease_namespace:
                leases = await self._leases_in(lease_namespace)
                run_namespace = None
            else:
                leases = await self._search(own_namespace)
                if not self._saw_all_leases and not run_namespace:
                    leases = leases[:1]
            pods = await self._leaders(leases, run_namespace)
        except ApiFailure as failure:
            raise SchedulerUnreachableError(str(failure)) from failure
        if problem := _problem(leases, pods, lease_namespace):
            raise SchedulerUnreachableError(problem)
        return pods[0]

    async def rival(
        self, namespaces: Sequence[str], own_lease_namespace: str | None, own_namespace: str
    ) -> tuple[str, str] | None:
        """Return the holder and the namespace of a live Lease for some of the same Runs, or None.

        Only the Leases that may be read count. Raises `ApiFailure` for any failure but a missing permission.

        namespaces: those whose Runs the new scheduler places, or none for all.
        own_lease_namespace: where it takes part in the election, and so waits for the holder.
        own_namespace: as for `find`.
        """
        # The time comes first, so that a Lease does not age while a slow response is on its way.
        now = await server_time(self._transport, self._clock)
        try:
            leases = await self._search(own_namespace)
        except ApiFailure as failure:
            if failure.kind is not FailureKind.FORBIDDEN:
                raise
            return None
        for lease in leases:
            is_other = _namespace(lease) != own_lease_namespace
            if is_other and _is_live(lease, now) and await self._serves_any(lease, namespaces):
                return lease.holder, _namespace(lease)
        return None

    async def _serves_any(self, lease: Lease, namespaces: Sequence[str]) -> bool:
        """Return whether the holder of a Lease may serve one of these namespaces, or any if empty."""
        if not namespaces:
            return True
        try:
            pod = await self._holder(lease)
        except ApiFailure as failure:
            if failure.kind is not FailureKind.FORBIDDEN:
                raise
            return True
        # Nothing tells the namespaces of a holder that is no Pod, and shards outside Pods must start.
        return pod is not None and any(map(pod.serves, namespaces))

    async def _search(self, own_namespace: str) -> list[Lease]:
        """Return the schedulers' Leases in all namespaces or, if that is forbidden, in the likely ones."""
        try:
            listed = await self._read(LEASES, None, LEASE)
        except ApiFailure as failure:
            if failure.kind is not FailureKind.FORBIDDEN:
                raise
            self._saw_all_leases = False
            return await self._leases_in(USUAL_NAMESPACE, own_namespace)
        return [Lease(item) for item in listed.get("items") or ()]

    async def _leases_in(self, *namespaces: str) -> list[Lease]:
        """Return the Leases of these namespaces. A failure counts only if no Lease is found."""
        leases = []
        failures = []
        for namespace in dict.fromkeys(namespaces):
            try:
                if found := await self._read(LEASES, namespace, LEASE):
                    leases.append(Lease(found))
            except ApiFailure as failure:
                failures.append(failure)
        if failures and not leases:
            raise failures[0]
        return leases

    async def _leaders(self, leases: list[Lease], run_namespace: str | None) -> list[LeaderPod]:
        """Return the Pods that hold these Leases and, if a namespace is given, serve it."""
        pods = []
        failures = []
        for lease in leases:
            try:
                # An installation that was removed leaves its Lease behind, but not its Pod.
                if pod := await self._holder(lease):
                    pods.append(pod)
            except ApiFailure as failure:
                # A team may have the permission to read the Pods of its own shard only.
                if not run_namespace or failure.kind is not FailureKind.FORBIDDEN:
                    raise
                failures.append(failure)
        serving = [pod for pod in pods if not run_namespace or pod.serves(run_namespace)]
        if failures and not serving:
            raise failures[0]
        if run_namespace and pods and not serving:
            raise NamespaceNotServedError(run_namespace, saw_all=self._saw_all_leases)
        return serving

    async def _holder(self, lease: Lease) -> LeaderPod | None:
        """Return the Pod that holds a Lease, or None if the holder is no Pod in the Lease's namespace."""
        # An identity begins with the host name, which in a Pod is the Pod's name.
        namespace = _namespace(lease)
        name = lease.holder.partition("_")[0]
        pod = await self._read(PODS, namespace, name) if is_subdomain(name) else None
        return LeaderPod(namespace, name, debug_port(pod), _listed_namespaces(pod)) if pod else None

    async def _read(self, resource: ApiResource, namespace: str | None, name: str) -> Json:
        """Return one object, which is empty if it is missing. Without a namespace, list all of that name."""
        verb = "get" if namespace else "list"
        title = in_namespace(resource.title, namespace)
        path = resource.path(namespace, name if namespace else None)
        query = () if namespace else (("fieldSelector", f"metadata.name={name}"),)
        return await get_object(self._transport, self._clock, path, title, verb=verb, query=query) or {}


def debug_port(pod: Json) -> int:
    """Return the port of the last `--debug-bind-address` among a Pod's arguments, or 0 if it has none."""
    words = [word for container in pod["spec"]["containers"] for word in _command_line(container)]
    ports = _DEBUG_PORT.findall(" ".join(words))
    return int(ports[-1] or 0) if ports else 0


def _is_live(lease: Lease, now: datetime) -> bool:
    """Return whether a Lease has a holder, and has not expired."""
    renewed = parse_time(lease.spec.get("renewTime"))
    if not lease.holder or renewed is None:
        return False
    return (now - renewed).total_seconds() < (lease.seconds or LEASE_SECONDS)


def _listed_namespaces(pod: Json) -> frozenset[str]:
    """Return the names in every `--namespaces` of a scheduler's Pod, or none if they cannot be told."""
    # Another container may have an option of the same name.
    lines = [_command_line(container) for container in pod["spec"]["containers"]]
    words = max(lines, key=lambda line: [flag in " ".join(line) for flag in ("-debug-bind", "-leader-elect")])
    values = []
    for word, following in pairwise([*words, ""]):
        option = _NAMESPACES.fullmatch(word)
        if option:
            values.append(following if option[1] is None else option[1])
    # The scheduler also takes `namespace/NAME`. A `$(VARIABLE)` gets its value only when the Pod starts.
    names = frozenset(name.strip().rpartition("/")[2] for value in values for name in value.split(","))
    return names if all(map(is_subdomain, names)) else frozenset()


def _command_line(container: Json) -> list[str]:
    return [word for key in ("command", "args") for word in container.get(key) or ()]


def _problem(leases: list[Lease], pods: list[LeaderPod], lease_namespace: str | None) -> str | None:
    """Return why there is not exactly one leader with a debug port, or None if there is."""
    if not leases:
        where = f" in {lease_namespace}" if lease_namespace else ""
        return f"found no Lease of a scheduler{where}: give --lease-namespace or --debug-address"
    if not pods:
        lease = max(leases, key=lambda lease: str(lease.spec.get("renewTime")))
        if not lease.holder:
            return f"no scheduler holds the Lease in {_namespace(lease)}: check that a scheduler runs"
        return (
            f"the Lease in {_namespace(lease)} is held by {lease.holder}, which is not a Pod there:"
            " check that a scheduler runs, or give --debug-address"
        )
    if len(pods) > 1:
        return f"several schedulers lead ({', '.join(map(str, pods))}): choose one with --lease-namespace"
    if not pods[0].debug_port:
        return f"the leader {pods[0]} has no debug port: set debug.port in the chart, or --debug-bind-address"
    return None


def _namespace(lease: Lease) -> str:
    return str(lease.object["metadata"]["namespace"])
