"""A loopback server that tells each client who it is, and kubeconfigs for it. Also an OIDC issuer."""

import base64
import json
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote

import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import Call

V1 = "client.authentication.k8s.io/v1"
ROOT, STRANGER = trustme.CA(), trustme.CA()
INTERMEDIATE = ROOT.create_child_ca()


def without_key_identifiers(authority: trustme.CA) -> bytes:
    """The same authority, as old tools make it."""
    old = x509.load_pem_x509_certificate(authority.cert_pem.bytes())
    key = serialization.load_pem_private_key(authority.private_key_pem.bytes(), None)
    builder = x509.CertificateBuilder(
        old.issuer, old.subject, old.public_key(), 1, old.not_valid_before_utc, old.not_valid_after_utc
    )
    made = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=False)
    return made.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def pair(name: str) -> tuple[str, str]:
    """A client certificate and its key."""
    leaf = ROOT.issue_cert(f"{name}.example", common_name=name)
    return leaf.cert_chain_pems[0].bytes().decode(), leaf.private_key_pem.bytes().decode()


def encoded(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def jwt(expires: float) -> str:
    claims = base64.urlsafe_b64encode(json.dumps({"exp": int(expires)}).encode()).decode()
    return f"e30.{claims.rstrip('=')}.c2ln"


def script(path: Path, text: str) -> None:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def credential(version: str = V1, **status: str) -> str:
    """A shell command that prints an ExecCredential."""
    return f"printf %s '{json.dumps({'apiVersion': version, 'kind': 'ExecCredential', 'status': status})}'"


def login(**changed: object) -> dict:
    """A user who logs in with `./login`."""
    return {"exec": {"apiVersion": V1, "command": "./login", "interactiveMode": "Never", **changed}}


def config(server: str, user: dict, cluster: dict | None = None) -> dict:
    trust = {"certificate-authority-data": encoded(ROOT.cert_pem.bytes())}
    return {
        "current-context": "one",
        "clusters": [{"name": "c", "cluster": {"server": server, **trust, **(cluster or {})}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "one", "context": {"cluster": "c", "user": "u"}}],
    }


def transport_of(connection: Connection) -> HttpTransport:
    return HttpTransport(connection, user_agent="test/1", connections=1)


async def ask(transport: HttpTransport) -> dict | None:
    """Who the server takes the client for; None if it is refused."""
    answer = await transport.request(Call(method="GET", path="/whoami", timeout_seconds=60))
    return json.loads(answer.body) if answer.status == 200 else None


class Server(ThreadingHTTPServer):
    def __init__(self, *, secure: bool) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"{'https' if secure else 'http'}://127.0.0.1:{self.server_port}"
        self.refused: set[str] = set()
        """Authorization headers and names of certificates that get 401."""
        self.refresh_token, self.id_token = "first", jwt(time.time() + 3600)
        self.requests = 0
        self.tls = None
        if secure:
            self.certify(INTERMEDIATE)

    def certify(self, authority: trustme.CA) -> None:
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert("127.0.0.1", "kubernetes", common_name="common").configure_cert(self.tls)
        ROOT.configure_trust(self.tls)
        self.tls.verify_mode = ssl.CERT_OPTIONAL

    def finish_request(self, request, client_address) -> None:
        with (
            suppress(OSError),
            self.tls.wrap_socket(request, server_side=True) if self.tls else request as to,
        ):
            super().finish_request(to, client_address)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.server.requests += 1
        if self.path.endswith("openid-configuration"):
            return self._send(200, {"token_endpoint": f"{self.server.url}/token"})
        who = {}
        for name, value in self.headers.items():
            if name.lower().startswith(("authorization", "impersonate-", "proxy-authorization")):
                who.setdefault(unquote(name).lower(), []).append(value)
        if self.server.tls and (certificate := self.connection.getpeercert()):
            who["certificate"] = [dict(part[0] for part in certificate["subject"])["commonName"]]
        refused = any(values[0] in self.server.refused for values in who.values())
        return self._send(401 if refused else 200, who)

    def do_POST(self) -> None:
        """Takes each refresh token once."""
        form = parse_qs(self.rfile.read(int(self.headers["content-length"])).decode())
        if form["refresh_token"] != [self.server.refresh_token]:
            return self._send(400, {"error": "invalid_grant"})
        self.server.refresh_token += "+1"
        tokens = {"id_token": self.server.id_token, "refresh_token": self.server.refresh_token}
        return self._send(200, {"access_token": "unused", **tokens})

    def _send(self, status: int, content: dict) -> None:
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serving(*, secure: bool = True) -> Iterator[Server]:
    with Server(secure=secure) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
