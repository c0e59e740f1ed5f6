"""A connection trusts the CA that it names and no other, whatever a library has done to `ssl` or aiohttp."""

import asyncio
import json
import ssl
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime

import aiohttp
import pytest
import trustme
import truststore
from whoami import ROOT, STRANGER, ask, config, encoded, serving, transport_of, without_key_identifiers

from kruntimes_core.cluster.client.connection import connect_by_kubeconfig, connect_in_cluster
from kruntimes_core.cluster.client.transport import TransportError
from kruntimes_core.engine.clock import SECOND, Now

SYSTEM = trustme.CA()
AUTHORITIES = {"named": ROOT, "unknown": STRANGER, "system": SYSTEM}
KNOWN = {"authorization": ["Bearer secret"]}


class Hands:
    seconds = 0

    def now(self):
        return Now(datetime(2026, 1, 2, tzinfo=UTC), self.seconds * SECOND)


@pytest.fixture(scope="module")
def running_servers():
    """A server for each authority. They are made while `ssl` is as Python ships it."""
    with ExitStack() as stack:
        servers = {name: stack.enter_context(serving()) for name in AUTHORITIES}
        for name, server in servers.items():
            server.certify(AUTHORITIES[name])
        yield servers


@pytest.fixture
def servers(running_servers, tmp_path, monkeypatch):
    SYSTEM.cert_pem.write_to_path(tmp_path / "system.crt")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.crt"))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path / "none"))
    ROOT.cert_pem.write_to_path(tmp_path / "ca.crt")
    (tmp_path / "token").write_text("secret")
    for server in running_servers.values():
        server.requests = 0
    yield running_servers
    truststore.extract_from_ssl()


async def by_service_account(server, folder, clock=None):
    environment = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(server.server_port)}
    return connect_in_cluster(environment, clock or Hands(), folder)


async def by_kubeconfig(server, folder, cluster=None):
    (folder / "config").write_text(json.dumps(config(server.url, {"token": "secret"}, cluster)))
    return await connect_by_kubeconfig(str(folder / "config"), None, {}, Hands())


async def is_reached(connection):
    async with transport_of(connection) as transport:
        return await is_reached_by(transport)


async def is_reached_by(transport):
    try:
        return await ask(transport) == KNOWN
    except TransportError as error:
        if "its certificate is not trusted" not in str(error):
            raise
        return False


def asked(servers):
    return [name for name, server in servers.items() if server.requests]


def proxy_context(authority):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    return context


@asynccontextmanager
async def https_proxy(context):
    """Yield the URL of a proxy that is reached with TLS, and the tunnels that it was asked for."""
    tunnels = []
    handlers = []
    transports = []
    loop = asyncio.get_running_loop()
    create_connection = loop.create_connection

    async def create_and_remember(*args, **kwargs):
        transport, protocol = await create_connection(*args, **kwargs)
        transports.append(transport)
        return transport, protocol

    loop.create_connection = create_and_remember

    async def copy(reader, writer):
        with suppress(OSError):
            while data := await reader.read(65_536):
                writer.write(data)
        writer.transport.abort()

    async def tunnel(reader, writer):
        handlers.append(asyncio.current_task())
        target = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
        tunnels.append(target)
        far_reader, far_writer = await asyncio.open_connection(*target.split(":"))
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))

    async with await asyncio.start_server(tunnel, "127.0.0.1", ssl=context) as proxy:
        yield f"https://127.0.0.1:{proxy.sockets[0].getsockname()[1]}", tunnels
        # After a failed handshake inside a tunnel, old Pythons leave the client's connection open.
        for transport in transports:
            transport.abort()
        await asyncio.gather(*handlers)


@pytest.mark.parametrize("moment", ["before the start", "at a plugin's import", "in a hook"])
@pytest.mark.parametrize("proxied", [False, True], ids=["direct", "through an HTTPS proxy"])
@pytest.mark.parametrize("connect", [by_service_account, by_kubeconfig])
def test_only_a_server_of_the_named_ca_gets_requests(servers, tmp_path, connect, proxied, moment):
    async def reach(server, proxy):
        if moment == "before the start":
            truststore.inject_into_ssl()
        connection = replace(await connect(server, tmp_path), proxy=proxy if proxied else None)
        if moment == "at a plugin's import":
            truststore.inject_into_ssl()
        async with transport_of(connection) as transport:
            if moment == "in a hook":
                await asyncio.to_thread(truststore.inject_into_ssl)
            reached = await is_reached_by(transport)
        truststore.extract_from_ssl()
        return reached

    async def main():
        async with https_proxy(proxy_context(ROOT)) as (proxy, tunnels):
            reached = [name for name, server in servers.items() if await reach(server, proxy)]
        return reached, len(tunnels)

    assert asyncio.run(main()) == (["named"], 3 if proxied else 0)
    assert asked(servers) == ["named"]


@pytest.mark.parametrize("authority", ["unknown", "system"])
def test_a_proxy_of_another_ca_is_asked_for_no_tunnel(servers, tmp_path, authority):
    async def main():
        async with https_proxy(proxy_context(AUTHORITIES[authority])) as (proxy, tunnels):
            connection = await by_kubeconfig(servers["named"], tmp_path, {"proxy-url": proxy})
            truststore.inject_into_ssl()
            return await is_reached(connection), tunnels

    assert asyncio.run(main()) == (False, [])


def test_a_new_ca_file_replaces_the_old_one_after_the_class_was_replaced(servers, tmp_path):
    async def main():
        clock = Hands()
        connection = await by_service_account(servers["named"], tmp_path, clock)
        truststore.inject_into_ssl()
        STRANGER.cert_pem.write_to_path(tmp_path / "ca.crt")
        clock.seconds = 10
        return [await is_reached(replace(connection, server=server.url)) for server in servers.values()]

    assert asyncio.run(main()) == [False, True, False]


@pytest.mark.parametrize("moment", ["never", "before", "after"])
def test_without_a_named_ca_only_the_system_is_trusted(servers, tmp_path, moment):
    async def main():
        if moment == "before":
            truststore.inject_into_ssl()
        connection = await by_kubeconfig(servers["system"], tmp_path, {"certificate-authority-data": None})
        # Only truststore's class finds the CAs of a Mac's keychain.
        assert issubclass(type(connection.tls), truststore.SSLContext) == (moment == "before")
        if moment == "after":
            truststore.inject_into_ssl()
        for server in servers.values():
            await is_reached(replace(connection, server=server.url))

    asyncio.run(main())
    assert asked(servers) == ["system"]


def test_a_plugins_own_connections_keep_truststore(servers, tmp_path):
    truststore.inject_into_ssl()
    assert asyncio.run(is_reached(asyncio.run(by_service_account(servers["named"], tmp_path))))
    assert type(ssl.create_default_context()) is truststore.SSLContext


def test_each_of_two_cas_with_one_subject_is_trusted_and_no_third(tmp_path):
    namesakes = [trustme.CA(organization_unit_name="the same") for _ in range(3)]
    bundle = b"".join(without_key_identifiers(authority) for authority in namesakes[:2])

    async def reach(server, authority):
        server.certify(authority)
        connection = await by_kubeconfig(server, tmp_path, {"certificate-authority-data": encoded(bundle)})
        assert len(connection.rotating_tls.others(connection.tls)) == 2
        return await is_reached(connection)

    with serving() as server:
        assert [asyncio.run(reach(server, authority)) for authority in namesakes] == [True, True, False]
        assert server.requests == 2


@pytest.mark.parametrize("forced", [lambda: False, ssl.create_default_context])
def test_nothing_is_sent_if_a_plugin_forces_its_own_trust_on_aiohttp(servers, tmp_path, monkeypatch, forced):
    original = aiohttp.ClientSession._request

    def patched(session, *args, **kwargs):
        return original(session, *args, **kwargs | {"ssl": forced()})

    monkeypatch.setattr(aiohttp.ClientSession, "_request", patched)
    connection = asyncio.run(by_service_account(servers["system"], tmp_path))
    with pytest.raises(TransportError, match="so nothing was sent: remove the plugin"):
        asyncio.run(is_reached(connection))
    assert asked(servers) == []


PROGRAM = """
{before}
import asyncio, pathlib, ssl, sys
from kruntimes_core.cluster.client.connection import connect_in_cluster
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import Call, TransportError
from kruntimes_core.cluster.clock import SystemClock

async def main():
    pods = [dict(KUBERNETES_SERVICE_HOST="127.0.0.1", KUBERNETES_SERVICE_PORT=port) for port in sys.argv[2:]]
    connections = [connect_in_cluster(pod, SystemClock(), pathlib.Path(sys.argv[1])) for pod in pods]
    {later}
    for connection in connections:
        async with HttpTransport(connection, user_agent="test/1", connections=1) as transport:
            try:
                print((await transport.request(Call(method="GET", path="/", timeout_seconds=60))).status)
            except TransportError as error:
                print(str(error).partition(":")[0])

asyncio.run(main())
"""
INJECT = "import truststore; truststore.inject_into_ssl()"
GEVENT = "import gevent.monkey; gevent.monkey.patch_all()"
UNVERIFIED = "ssl.create_default_context = ssl._create_default_https_context = ssl._create_unverified_context"


@pytest.mark.parametrize(
    ("before", "later"),
    [
        pytest.param(INJECT, "", id="truststore at the start of Python"),
        pytest.param(INJECT, "truststore.extract_from_ssl()", id="taken back", marks=pytest.mark.heavy),
        pytest.param(f"import ssl; {UNVERIFIED}", "", id="unverified defaults", marks=pytest.mark.heavy),
        pytest.param(GEVENT, "", id="gevent at the start", marks=pytest.mark.slow),
        pytest.param("", GEVENT, id="gevent later", marks=pytest.mark.slow),
        pytest.param(INJECT, GEVENT, id="both", marks=pytest.mark.slow),
    ],
)
def test_in_a_new_process_only_the_named_ca_is_trusted(servers, tmp_path, before, later):
    ports = [str(server.server_port) for server in servers.values()]
    command = [sys.executable, "-c", PROGRAM.format(before=before, later=later), tmp_path, *ports]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == ["200", *["its certificate is not trusted"] * 2], done.stderr
    assert asked(servers) == ["named"]
