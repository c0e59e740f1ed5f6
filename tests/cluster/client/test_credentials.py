"""Credentials rotate while a client runs. Exec plugins can prompt the user, and end with the command."""

# ruff: noqa: S106

import asyncio
import json
import os
import pty
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest
from whoami import (
    INTERMEDIATE,
    ROOT,
    STRANGER,
    ask,
    config,
    credential,
    encoded,
    login,
    pair,
    script,
    serving,
    transport_of,
)

from kruntimes_core.cluster.client import child_process
from kruntimes_core.cluster.client.connection import connect_by_kubeconfig, connect_in_cluster
from kruntimes_core.cluster.client.transport import TransportError
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.model.messages import InputError


class SetClock:
    seconds = 0

    def now(self):
        return Now(datetime(2026, 1, 2, tzinfo=UTC) + timedelta(seconds=self.seconds), self.seconds * SECOND)


@pytest.fixture
def server():
    with serving() as started:
        yield started


async def connected(folder, clock):
    return await connect_by_kubeconfig(str(folder / "config"), None, {"PATH": os.defpath}, clock)


def put(folder, server, kind, name):
    """Give the user `name` credentials of this kind."""
    certificate, key = pair(name)
    for file, text in {"token": f"{name}\n", "crt": certificate, "key": key}.items():
        (folder / file).write_text(text)
    status = (
        {"token": name}
        if kind == "exec token"
        else {"clientCertificateData": certificate, "clientKeyData": key}
    )
    script(folder / "login", credential(**status, expirationTimestamp="2026-01-02T00:00:10Z"))
    user = {
        "token": {"token": name},
        "tokenFile": {"tokenFile": "token"},
        "certificate files": {"client-certificate": "crt", "client-key": "key"},
        "certificate data": {
            "client-certificate-data": encoded(certificate),
            "client-key-data": encoded(key),
        },
    }.get(kind, login())
    (folder / "config").write_text(json.dumps(config(server.url, user)))


async def name_at(transport):
    who = await ask(transport)
    return who and next(iter(who.values()))[0].removeprefix("Bearer ")


BY_THEMSELVES = ["tokenFile", "certificate files", "exec token", "exec certificate"]


@pytest.mark.parametrize(
    ("kind", "refused"),
    [(kind, True) for kind in ["token", "certificate data", *BY_THEMSELVES]]
    + [(kind, False) for kind in BY_THEMSELVES],
)
def test_rotated_credentials_are_used_after_a_refusal_or_after_ten_seconds(tmp_path, server, kind, refused):
    async def main():
        clock = SetClock()
        put(tmp_path, server, kind, "ann")
        async with transport_of(await connected(tmp_path, clock)) as transport:
            assert await name_at(transport) == "ann"
            put(tmp_path, server, kind, "bob")
            clock.seconds = 5 if refused else 10
            if refused:
                server.refused = {"ann", "Bearer ann"}
                assert await name_at(transport) is None
            assert await name_at(transport) == "bob"

    asyncio.run(main())


def test_a_new_certificate_is_not_used_until_its_key_is_replaced_too(tmp_path, server):
    async def main():
        clock = SetClock()
        put(tmp_path, server, "certificate files", "ann")
        async with transport_of(await connected(tmp_path, clock)) as transport:
            for file, text, name in zip(("crt", "key"), pair("bob"), ("ann", "bob"), strict=True):
                (tmp_path / file).write_text(text)
                clock.seconds += 10
                assert await name_at(transport) == name

    asyncio.run(main())


@pytest.mark.parametrize("change", ["current-context", "server"])
def test_the_token_of_another_cluster_is_never_sent(tmp_path, server, change):
    async def main():
        clock = SetClock()
        put(tmp_path, server, "token", "ann")
        connection = await connected(tmp_path, clock)
        other = json.dumps(config("https://127.0.0.1:1", {"token": "other"}))
        (tmp_path / "config").write_text(other if change == "server" else other.replace('"one"', '"two"'))
        clock.seconds = 10
        await connection.credentials.renew()
        assert await connection.credentials.authorization() == "Bearer ann"

    asyncio.run(main())


def test_a_pod_trusts_an_intermediate_authority_and_follows_its_replacement(tmp_path, server):
    async def main():
        clock = SetClock()
        (tmp_path / "token").write_text("ann")
        STRANGER.cert_pem.write_to_path(tmp_path / "ca.crt")
        pod = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(server.server_port)}
        async with transport_of(connect_in_cluster(pod, clock, tmp_path)) as transport:
            with pytest.raises(TransportError, match="not trusted"):
                await ask(transport)
            for authority in (INTERMEDIATE, ROOT):
                authority.cert_pem.write_to_path(tmp_path / "ca.crt")
                clock.seconds += 10
                assert await name_at(transport) == "ann"

    asyncio.run(main())


CONNECT = """
import asyncio, os, sys
from kruntimes_core.cluster.client.exec_plugin import run_exec_plugin
from kruntimes_core.cluster.client.kubeconfig import read_context
print(asyncio.run(run_exec_plugin(read_context([sys.argv[1]], None), os.environ, None)).token)
"""


def logging_in(folder, text, **streams):
    script(folder / "login", text)
    user = login(interactiveMode="IfAvailable")
    (folder / "config").write_text(json.dumps(config("https://127.0.0.1:1", user)))
    return subprocess.Popen(
        [sys.executable, "-c", CONNECT, folder / "config"], start_new_session=True, **streams
    )


def test_a_person_at_a_terminal_sees_the_prompt_and_answers_it(tmp_path):
    ours, theirs = pty.openpty()
    text = f"echo code 1234 >&2; read answer; {credential(token='ANSWER')} | sed s/ANSWER/$answer/"
    with (
        open(ours, "r+b", buffering=0) as terminal,
        logging_in(tmp_path, text, stdin=theirs, stderr=theirs, stdout=subprocess.PIPE) as command,
    ):
        os.close(theirs)
        assert terminal.readline().strip() == b"code 1234"
        terminal.write(b"yes\n")
        assert command.stdout.read() == b"yes\n"


def test_an_exec_plugin_and_its_children_end_when_the_command_is_killed(tmp_path):
    # They hold this pipe open for as long as they live.
    os.mkfifo(alive := tmp_path / "alive")
    with logging_in(tmp_path, f"exec 3>{alive}; sleep 600; true") as command, alive.open() as pipe:
        command.kill()
        assert pipe.read() == ""


def test_an_exec_plugin_that_hangs_times_out(tmp_path, monkeypatch):
    monkeypatch.setattr(child_process, "_SECONDS", 0.05)
    with pytest.raises(InputError, match=r"no credentials after 0\.05 s"):
        asyncio.run(child_process.output_of(["sleep", "600"], {"PATH": os.defpath}, None))


def test_an_exec_plugin_that_prints_without_end_is_stopped():
    with pytest.raises(InputError, match="printed more than 1 MiB"):
        asyncio.run(child_process.output_of(["yes"], {"PATH": os.defpath}, None))
