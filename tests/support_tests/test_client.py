"""The tests' HTTP client, when its server is killed at the worst moment."""

import gc
import socket
import struct
from contextlib import closing

import pytest
import trustme

from realcluster.client import PODS, Client, KeptClient


@pytest.fixture
def client(tmp_path, monkeypatch):
    """Of a server that resets each connection before the client has begun with TLS."""
    trustme.CA().cert_pem.write_to_path(tmp_path / "ca.pem")
    connect = socket.socket.connect
    with socket.create_server(("127.0.0.1", 0)) as server:

        def connect_and_be_reset(self, address):
            connect(self, address)
            with server.accept()[0] as accepted:
                accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

        monkeypatch.setattr(socket.socket, "connect", connect_and_be_reset)
        yield Client(f"https://127.0.0.1:{server.getsockname()[1]}", ca_file=tmp_path / "ca.pem")


@pytest.mark.heavy
@pytest.mark.parametrize("verb", [Client.list, Client.watch])
def test_no_socket_is_left_open(client, verb):
    with pytest.raises(ConnectionError):
        verb(client, PODS)
    gc.collect()  # an open socket warns here, and a warning fails the test


def test_a_kept_client_connects_again(client):
    with closing(KeptClient(client)) as kept:
        for _ in range(2):
            with pytest.raises(ConnectionError):
                kept.list(PODS)
