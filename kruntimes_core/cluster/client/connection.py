"""Builds the connection to the API server, from a kubeconfig or inside a Pod, and tests that it works."""

import asyncio
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from pathlib import Path
from typing import Protocol
from urllib.parse import urlsplit

import pydantic_core

from kruntimes_core.cluster.client.credentials import KubeconfigCredentials, TokenFile
from kruntimes_core.cluster.client.errors import redirect_text
from kruntimes_core.cluster.client.kubeconfig import Context, address_problem, existing_files, extension
from kruntimes_core.cluster.client.tls import RotatingTls, TlsSettings
from kruntimes_core.cluster.client.transport import Call, Response, Transport, TransportError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.loopback import is_loopback
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.messages import InputError

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
HOST = "KUBERNETES_SERVICE_HOST"
PORT = "KUBERNETES_SERVICE_PORT"
DEBUG_EXTENSION = "kruntimes.io/debug"
"""The extension of a kubeconfig's context whose `address` leads to the scheduler's debug pages."""
_ORIGIN = "in-cluster"
_CALL_SECONDS = 5.0
_PAUSE_SECONDS = 0.5
PATIENCE_SECONDS = 5.0
"""How long `try_connection` waits for a server that is still starting."""
_NO_API_SERVER = (400, 404)
"""No API server responds to GET /version with these codes, but a TLS port that is addressed without TLS does.
"""
_QUOTED_BYTES = 80
"""How many bytes of an unexpected response to quote in an error."""


class Credentials(Protocol):
    """What authenticates the scheduler, beside a client certificate."""

    async def authorization(self) -> str | None:
        """Return the value of the header `Authorization`, or None if no such header is sent."""

    async def renew(self) -> None:
        """Read the credentials again before their next use, because the API server has refused them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """Address, credentials, TLS and proxy of an API server, and whom to impersonate."""

    server: str
    """Base URL, without a slash at its end."""
    credentials: Credentials
    tls: ssl.SSLContext | None = None
    """The TLS context, or None for plain HTTP."""
    rotating_tls: RotatingTls | None = None
    """Gives `tls`, or its successor after a certificate or an authority was replaced."""
    impersonation: tuple[tuple[str, str], ...] = ()
    """Headers of every request."""
    server_name: str | None = None
    """The name in the server's certificate, where the URL has another."""
    proxy: str | None = None
    origin: str = ""
    """Where these values were read, for errors: a context and its file, or the Pod."""
    context: Context | None = None
    """The kubeconfig's context as it was first read, or None for a Pod's ServiceAccount."""
    namespace: str | None = None
    """The namespace of the Pod or of the context."""
    debug_address: str | None = None
    """`HOST:PORT` of the scheduler's debug pages, if the context specifies it."""
    advice_for_401: str = "log in again, or choose another context"


async def connect(
    kubeconfig: str | None,
    context: str | None,
    environment: Mapping[str, str],
    clock: Clock,
    program: str | None = None,
) -> Connection:
    """Return the connection of the given kubeconfig or context, else of the Pod, else of ~/.kube/config.

    As in controller-runtime, $KUBECONFIG also counts as a given kubeconfig. Raises `InputError`.

    program: "scheduler" or "guard", whose Pods are safe to delete. A command may run in a Pod that has Runs.
    """
    if (
        kubeconfig is None
        and context is None
        and not environment.get("KUBECONFIG")
        and in_cluster(environment)
    ):
        return connect_in_cluster(environment, clock, SERVICE_ACCOUNT, program)
    return await connect_by_kubeconfig(kubeconfig, context, environment, clock)


def in_cluster(environment: Mapping[str, str]) -> bool:
    """Return whether this process runs in a Pod."""
    return bool(environment.get(HOST) and environment.get(PORT))


def connect_in_cluster(
    environment: Mapping[str, str], clock: Clock, folder: Path = SERVICE_ACCOUNT, program: str | None = None
) -> Connection:
    """Return the connection of the Pod's ServiceAccount.

    program: see `connect`.
    Raises `InputError`.
    """
    host = environment[HOST]
    if isinstance(_address(host), IPv6Address):
        host = f"[{host}]"
    server = f"https://{host}:{environment[PORT]}"
    problem = address_problem(server)
    if not problem and server.count("/") > 2:
        problem = "has a path"
    if problem:
        raise InputError(f"{_ORIGIN}: the API server that ${HOST} and ${PORT} name {problem}: correct them")
    token = TokenFile(str(folder / "token"), clock)
    if not token.token:
        raise InputError(f"{_ORIGIN}: no token in {folder / 'token'}: mount the token of a ServiceAccount")
    tls = RotatingTls(TlsSettings(authorities=str(folder / "ca.crt")), _ORIGIN, clock)
    namespace = folder / "namespace"
    # A token belongs to the UID of its ServiceAccount, and the kubelet replaces it only when it gets old.
    remedy = f"delete the {program}'s Pods" if program else "run this in a new Pod"
    return Connection(
        server=server,
        credentials=token,
        tls=tls.current(),
        rotating_tls=tls,
        proxy=choose_proxy(server, environment),
        origin=_ORIGIN,
        namespace=namespace.read_text(encoding="ascii").strip() if namespace.is_file() else None,
        advice_for_401=f"if the ServiceAccount was deleted and created again, {remedy} to get a new token",
    )


async def connect_by_kubeconfig(
    path: str | None, context: str | None, environment: Mapping[str, str], clock: Clock
) -> Connection:
    """Return the connection of a kubeconfig's context. Raises `InputError`.

    path: the value of `--kubeconfig`; None for $KUBECONFIG, or else ~/.kube/config.
    context: None for the current one.
    """
    credentials = KubeconfigCredentials(existing_files(path, environment), context, environment, clock)
    await credentials.load()
    chosen = credentials.context
    configuration = credentials.configuration
    tls = credentials.tls
    return Connection(
        server=configuration.host,
        credentials=credentials,
        tls=tls.current() if tls else None,
        rotating_tls=tls,
        impersonation=chosen.impersonation,
        server_name=configuration.tls_server_name,
        proxy=choose_proxy(configuration.host, environment, chosen.cluster.get("proxy-url")),
        origin=chosen.origin,
        context=chosen,
        namespace=chosen.fields.get("namespace"),
        debug_address=_debug_address(extension(chosen.fields, DEBUG_EXTENSION)),
    )


def _debug_address(content: object) -> str | None:
    match content:
        case {"address": str(address)}:
            return address
    return None


class ServerAwayError(InputError):
    """The API server cannot be reached now, but a later try may succeed."""


async def try_connection(
    transport: Transport, connection: Connection, clock: Clock, patience_seconds: float = PATIENCE_SECONDS
) -> None:
    """Ask the server for its version; a server that is still starting gets `patience_seconds`.

    A refusal such as 403 or 503 counts as reachable. Raises `ServerAwayError` after that time, and
    `InputError` for a server that is not trusted, does not accept the credentials, or is not an API server.
    """
    where = f"the API server at {connection.server} ({connection.origin})"
    response = await _version_response(transport, where, clock, patience_seconds)
    if response.status == 401:
        raise InputError(f"{where} does not accept the credentials: {connection.advice_for_401}")
    if response.status in _NO_API_SERVER or (response.status < 400 and not _is_version(response)):
        excerpt = " ".join(response.body[:_QUOTED_BYTES].decode(errors="replace").split())
        detail = redirect_text(response.status, response.headers.get("location")) or excerpt
        received = f"{response.status}: {detail}" if detail else f"{response.status}"
        raise InputError(f"{where} does not respond like an API server ({received}): name the right server")


def _is_version(response: Response) -> bool:
    """Return whether a response is that of an API server: an object with its version."""
    try:
        received = pydantic_core.from_json(response.body)
    except ValueError:
        return False
    return response.status == 200 and isinstance(received, dict) and "major" in received


async def _version_response(
    transport: Transport, where: str, clock: Clock, patience_seconds: float
) -> Response:
    """Request `/version` until a response arrives, a retry cannot help, or the time is up."""
    deadline = clock.now().ticks + round(patience_seconds * SECOND)
    call = Call(method="GET", path="/version", timeout_seconds=_CALL_SECONDS)
    while True:
        try:
            return await transport.request(call)
        except TransportError as error:
            if error.lasting or clock.now().ticks >= deadline:
                kind = InputError if error.lasting else ServerAwayError
                raise kind(f"cannot reach {where}: {error}") from error
        await asyncio.sleep(_PAUSE_SECONDS)


_DEFAULT_PORTS = {"http": 80, "https": 443}


def choose_proxy(server: str, environment: Mapping[str, str], given: str | None = None) -> str | None:
    """Return the proxy for `server`, or None. The kubeconfig's proxy, `given`, overrides the environment.

    Raises `InputError` for a kind of proxy that is not supported, and for an invalid address.
    """
    proxy = given
    origin = "the proxy-url of the kubeconfig"
    if proxy is None and not bypasses(server, _variable(environment, "no_proxy")):
        name = f"{urlsplit(server).scheme}_proxy"
        proxy = _variable(environment, name) or None
        origin = f"the proxy that ${name.upper()} names"
    if not proxy:
        return None
    if "://" not in proxy:
        proxy = f"http://{proxy}"
    # The address may contain a proxy password, so errors never quote it.
    if not _is_address(proxy):
        raise InputError(f"{origin} is not a valid address: write http://HOST:PORT")
    if urlsplit(proxy).scheme not in ("http", "https"):
        raise InputError(f"{origin} is of a kind that is not supported: use an HTTP proxy")
    return proxy


def bypasses(server: str, no_proxy: str) -> bool:
    """Return whether `server` needs no proxy: it is this machine, or an entry of `no_proxy` covers it."""
    url = urlsplit(server)
    host = (url.hostname or "").lower()
    port = url.port or _DEFAULT_PORTS.get(url.scheme, 0)
    address = _address(host)
    if is_loopback(host):
        return True
    return any(_covers(entry.strip().lower(), host, port, address) for entry in no_proxy.split(","))


def _covers(entry: str, host: str, port: int, address: IPv4Address | IPv6Address | None) -> bool:
    """Return whether an entry of NO_PROXY matches a server.

    address: the host, if that is an IP address.
    """
    if entry in ("", "*"):
        return entry == "*"
    if "/" in entry:
        return address is not None and _in_network(address, entry)
    name = entry
    wanted_port = ""
    if _has_port(entry):
        name, _, wanted_port = entry.rpartition(":")
    if wanted_port and int(wanted_port) != port:
        return False
    name = name.strip("[]")
    if address is not None:
        return _address(name) == address
    name = name.removeprefix("*")
    return host.endswith(name) if name.startswith(".") else host == name or host.endswith(f".{name}")


def _has_port(entry: str) -> bool:
    """Return whether an entry ends with a port; an IPv6 address without brackets has none."""
    name, colon, port = entry.rpartition(":")
    return bool(colon) and port.isascii() and port.isdigit() and (":" not in name or name.endswith("]"))


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def _in_network(address: IPv4Address | IPv6Address, entry: str) -> bool:
    try:
        return address in ip_network(entry, strict=False)
    except ValueError:
        return False


def _variable(environment: Mapping[str, str], name: str) -> str:
    return environment.get(name.upper()) or environment.get(name) or ""


def _is_address(proxy: str) -> bool:
    try:
        url = urlsplit(proxy)
        return bool(url.hostname) and url.port != 0 and proxy.isprintable() and " " not in proxy
    except ValueError:
        return False
