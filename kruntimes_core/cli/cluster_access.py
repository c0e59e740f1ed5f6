"""Gives commands access to a cluster's objects and to the debug pages of its leading scheduler.

Objects come from the API server. The transport is read-only unless the caller asks to write, which only
`scale` and `drain` do. The address of the debug pages comes from `--debug-address` or from the kubeconfig's
context. If neither has one, we find the leader by its Lease, and kubectl forwards a local port to it.
"""

import asyncio
import json
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import cached_property
from http.client import HTTPConnection, HTTPException
from typing import Any, Self, cast
from urllib.parse import urlencode

from kruntimes_core import __version__
from kruntimes_core.cli.options import ClusterOptions
from kruntimes_core.cli.port_forward import port_forward
from kruntimes_core.cluster.client.connection import Connection, connect, connect_by_kubeconfig
from kruntimes_core.cluster.client.errors import ApiFailure, redirect_text
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.kubeconfig import existing_files, has_default_kubeconfig, read_context
from kruntimes_core.cluster.client.retries import RetryingTransport
from kruntimes_core.cluster.client.transport import ReadOnlyTransport, Transport
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.leader_election.leader_lookup import (
    LeaderLookup,
    LeaderPod,
    SchedulerUnreachableError,
)
from kruntimes_core.cluster.observability.endpoints import ERROR_CODE_HEADER, NO_SUCH_PAGE, PageError
from kruntimes_core.engine.events import ObjectsListed, ObjectsUnavailable
from kruntimes_core.framework.profile import Profiles
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.watch import Source
from kruntimes_core.planner.live_events import RunEvent, read_events
from kruntimes_core.planner.live_objects import list_runs, needed_sources, read_live, read_watched
from kruntimes_core.planner.manifest_reader import Reading
from kruntimes_core.planner.planner import PlanInput

__all__ = ["ClusterAccess", "PageError", "SchedulerUnreachableError", "both_failed"]

_PAGE_SECONDS = 60.0
_LONGEST_PROBLEM = 500
_MAY_NOT_READ = "forbidden: ask for the permission to list Runs, Pods and PersistentWorkspaces"
_NOT_FOUND_IN_GO = "404 page not found\n"
"""What an API server or the Go scheduler responds if the user gave its port by mistake."""


class ClusterAccess:
    """A context manager that connects when it is first used, and ends its port-forward at the exit.

    Each method raises `InputError` for a kubeconfig that cannot be used.
    """

    def __init__(self, options: ClusterOptions) -> None:
        self._options = options
        self._environment = dict(os.environ)  # plugins may change it
        self._clock = SystemClock()
        self._runner = asyncio.Runner(loop_factory=asyncio.SelectorEventLoop)
        self._forwarding = ExitStack()
        self._address: str | None = None
        self._run_namespace: str | None = None
        self._asked_api_server = False
        self.leader: LeaderPod | None = None
        """The Pod to which a port is forwarded now."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.disconnect()
        self._runner.close()

    @cached_property
    def connection(self) -> Connection:
        """The connection to the API server."""
        # As in kubectl, which must reach the same cluster, a kubeconfig comes before a Pod's ServiceAccount.
        connector = connect_by_kubeconfig if self._has_kubeconfig else connect
        return self._runner.run(
            connector(self._options.kubeconfig, self._options.context, self._environment, self._clock)
        )

    @property
    def namespace(self) -> str:
        """The namespace of the context, else `default`."""
        if self._options.debug_address and not self._has_kubeconfig:
            return "default"
        return self.connection.namespace or "default"

    @property
    def reached(self) -> ClusterOptions:
        """The options that lead to this cluster from another terminal too, for the commands that we print."""
        options = self._options
        if options.debug_address and not self._asked_api_server and not self._named_kubeconfig_works():
            return options  # the scheduler at that address may belong to any cluster
        context = self.connection.context
        if context is None:
            return options
        return options._replace(
            kubeconfig=context.kubeconfig_option,
            context=context.name,
            kubeconfig_list=context.kubeconfig_list,
        )

    def _named_kubeconfig_works(self) -> bool:
        """Return whether the user has named a kubeconfig or a context, and it can be read."""
        try:
            return bool(self._options.flags and self.connection.context)
        except InputError:
            return False

    def context_change(self, *, with_namespace: bool) -> str | None:
        """Read the kubeconfig again. Return why our options may now lead elsewhere, or None."""
        before = self.connection.context
        if before is None:
            return "a kubeconfig has appeared" if self._has_kubeconfig else None
        try:
            files = existing_files(self._options.kubeconfig, self._environment)
            now = read_context(files, self._options.context)
        except InputError as error:
            return f"the kubeconfig can no longer be used ({error})"
        # The server alone does not tell, because a gateway can serve several clusters at one address.
        if now.name != before.name:
            return f"the current context has changed from {before.name} to {now.name}"
        if now.server != before.server:
            return f"the context's server has changed from {before.server} to {now.server}"
        namespace = now.fields.get("namespace", "default")
        if with_namespace and namespace != self.namespace:
            return f"the context's namespace has changed from {self.namespace} to {namespace}"
        return None

    def read(self, namespace: str | None) -> Reading:
        """Read the objects of a namespace, or of all for None, as the input of a plan.

        Raises: `InputError` if they cannot be listed.
        """
        try:
            return self._with_api(lambda transport: read_live(transport, namespace, self._clock))
        except ApiFailure as failure:
            # The API server's own words for a missing permission are long, and say the same again.
            problem = f"cannot {failure.request}: {_MAY_NOT_READ}" if failure.by_rbac else failure
            raise InputError(f"{problem} ({self.connection.origin})") from failure

    def read_events(self, namespace: str | None) -> list[RunEvent]:
        """List the scheduler's Events about the Pending Runs of a namespace, or of all for None.

        Raises: `InputError` if they cannot be listed.
        """
        return self.call(lambda transport: read_events(transport, namespace, self._clock))

    def with_watched(self, world: PlanInput, profiles: Profiles) -> PlanInput:
        """Return a plan's input together with the live objects that the profiles' plugins watch.

        Raises: `InputError` if a request fails.
        """
        sources = needed_sources(world, profiles)
        if not sources:
            return world
        return replace(world, watched=self.call(lambda api: read_watched(api, sources, self._clock)))

    def list_objects(self, sources: Iterable[Source]) -> list[ObjectsListed | ObjectsUnavailable]:
        """Return for each source its objects, or the reason why they are unavailable.

        Raises: `InputError` if a request fails in another way.
        """
        listed = self.call(lambda transport: read_watched(transport, sources, self._clock)).listed
        return cast("list[ObjectsListed | ObjectsUnavailable]", list(listed))

    def list_runs[T](self, namespace: str | None, decode: Callable[[Mapping[str, Any]], T]) -> list[T]:
        """List the Runs of a namespace, or of all for None, and convert each with `decode`.

        Raises: `InputError` if they cannot be listed.
        """
        return self.call(lambda transport: list_runs(transport, namespace, self._clock, decode))

    def call[T](self, use: Callable[[Transport], Awaitable[T]], *, may_write: bool = False) -> T:
        """Call `use` with a transport to the API server, and return its result.

        Raises: `InputError` if `use` raises `ApiFailure`.
        """
        try:
            return self._with_api(use, may_write=may_write)
        except ApiFailure as failure:
            raise InputError(f"{failure} ({self.connection.origin})") from failure

    def ask_about(self, namespace: str | None) -> None:
        """Send later requests to the leader that serves this namespace.

        If the namespace is None, the cluster must have only one leader.
        """
        if namespace != self._run_namespace:
            self.disconnect()
        self._run_namespace = namespace

    def choose_namespace(self, given: str | None, all_namespaces: bool) -> str | None:
        """Return the namespace that `-n` and `-A` select, or None for all, and `ask_about` it."""
        namespace = None if all_namespaces else given or self.namespace
        self.ask_about(namespace)
        return namespace

    def get(self, path: str, query: Mapping[str, str] | None = None) -> Any:
        """Fetch a debug page of the leader, and return its JSON document.

        Raises: `PageError` if the page reports an error, or `SchedulerUnreachableError` if it cannot be read.
        After the latter, the next call looks for the leader again.
        """
        address = self.address()
        try:
            return _fetch_document(address, path, query or {})
        except (OSError, HTTPException, UnicodeError) as error:
            target = f"the leader {self.leader}" if self.leader else f"the scheduler at {address}"
            reason = getattr(error, "strerror", None) or str(error).strip()
            self.disconnect()
            raise SchedulerUnreachableError(
                f"cannot read {path} of {target}: {reason[:1].lower()}{reason[1:]}"
            ) from error

    def address(self, local_port: int = 0) -> str:
        """Return the `HOST:PORT` of the leader's debug pages, and start a port-forward if it needs one.

        local_port: the port on which a new port-forward listens, or 0 for any free port.
        Raises: `SchedulerUnreachableError` if the leader cannot be found or reached.
        """
        if self._address is None:
            self._address = (
                self._options.debug_address or self._address_of_context or self._forward_to_leader(local_port)
            )
        return self._address

    def find_leader(self) -> LeaderPod:
        """Look up the Pod that has the Lease now, or raise `SchedulerUnreachableError`."""
        namespaces = self._options.lease_namespace, self.namespace, self._run_namespace
        return self._with_api(lambda transport: LeaderLookup(transport, self._clock).find(*namespaces))

    def disconnect(self) -> None:
        """End the port-forward, if there is one."""
        self._forwarding.close()
        self._address = None
        self.leader = None

    def _forward_to_leader(self, local_port: int) -> str:
        """Start a port-forward to the leader, and return its local address."""
        leader = self.find_leader()
        forwarding = port_forward(leader, self._options.flags, self._environment, local_port)
        address = self._forwarding.enter_context(forwarding)
        self.leader = leader
        return address

    @property
    def _address_of_context(self) -> str | None:
        return None if self._options.lease_namespace else self.connection.debug_address

    @property
    def _has_kubeconfig(self) -> bool:
        return self._options.kubeconfig is not None or has_default_kubeconfig(self._environment)

    def _with_api[T](self, use: Callable[[Transport], Awaitable[T]], *, may_write: bool = False) -> T:
        """Connect to the API server, and run `use` with a transport that retries failed requests."""

        async def connected(connection: Connection) -> T:
            # `drain` follows Pods and rollouts side by side, and a long list must not delay the other.
            async with HttpTransport(
                connection, user_agent=f"kruntimes/{__version__}", connections=2
            ) as http:
                # `scale` and `drain` must notice each outage, because the scheduler may lag after it, and a
                # Pod that looks empty may then still get a Run. They repeat their reads themselves.
                transport = RetryingTransport(http, self._clock, repeats_lost_reads=not may_write)
                return await use(transport if may_write else ReadOnlyTransport(transport))

        self._asked_api_server = True
        return self._runner.run(connected(self.connection))


def both_failed(planning: InputError, problem: str, asking: Exception | None) -> InputError:
    """Build the error for a plan that failed after the scheduler gave no usable response.

    If both failed at the API server in the same way, as they do for a user without permissions, the error
    reports the cause only once.

    planning: the error of the plan.
    problem: why the scheduler gave no usable response.
    asking: the error behind that problem, if there was one.
    """
    first = asking and asking.__cause__
    second = planning.__cause__
    same = isinstance(first, ApiFailure) and isinstance(second, ApiFailure) and first.kind is second.kind
    return InputError(str(planning) if same else f"{planning}; {problem}")


def _fetch_document(address: str, path: str, query: Mapping[str, str]) -> Any:
    """Fetch a debug page and parse its JSON.

    Raises: `PageError` if the scheduler reports an error, or `HTTPException` for any other bad response.
    """
    with closing(HTTPConnection(address, timeout=_PAGE_SECONDS)) as connection:
        connection.request("GET", f"{path}?{urlencode(query)}")
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
    if redirect := redirect_text(response.status, response.headers.get("location")):
        raise HTTPException(f"the response ({response.status}) is {redirect}: name the debug port")
    if text in (NO_SUCH_PAGE, _NOT_FOUND_IN_GO):
        raise HTTPException("there is no such page: name the debug port, or upgrade the scheduler")
    if response.status != 200 and response.headers.get_content_type() == "text/plain":
        problem = " ".join(text.split())[:_LONGEST_PROBLEM]
        raise PageError(response.status, problem, response.headers.get(ERROR_CODE_HEADER, ""))
    if response.status != 200 or response.headers.get_content_type() != "application/json":
        raise HTTPException(f"the response ({response.status}) is not a scheduler's: name the debug port")
    try:
        return json.loads(text)
    except ValueError as error:
        raise HTTPException("the response is not JSON") from error
