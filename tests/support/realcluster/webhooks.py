"""Admission webhooks for one namespace of a real API server, served on loopback by the test."""

import base64
import json
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import trustme

from embedded.bodies import run_body
from realcluster.client import RUNS, Object, Resource
from realcluster.servers import Cluster

Review = Callable[[Object, Object], Object]
"""Gets the new and the old object; returns fields of the AdmissionResponse, or none to let the write pass."""

_HOST = "127.0.0.1"
_GROUP = "admissionregistration.k8s.io"
_PROBE = "webhook-probe"


def denied(message: str, code: int = 403) -> Object:
    return {"allowed": False, "status": {"code": code, "message": message}}


def replaced(path: str, value: object) -> Object:
    patch = json.dumps([{"op": "add", "path": path, "value": value}])
    return {"patchType": "JSONPatch", "patch": base64.b64encode(patch.encode()).decode()}


def configurations_of(kind: str) -> Resource:
    return Resource(_GROUP, "v1", f"{kind.lower()}webhookconfigurations")


@contextmanager
def silent_webhook(cluster: Cluster, namespace: str, kind: str, seconds: int) -> Iterator[None]:
    """A webhook on all resources, but no subresource, that never responds and fails open after `seconds`."""
    client = cluster.client()
    name = f"{kind.lower()}.{namespace}.example.com"
    # As with a frozen process, the kernel accepts connections, and nobody reads from them.
    with socket.create_server((_HOST, 0)) as frozen:
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "scope": "Namespaced"}
        webhook = {
            "name": name,
            "clientConfig": {"url": f"https://{_HOST}:{frozen.getsockname()[1]}"},
            "rules": [{**rule, "operations": ["CREATE", "UPDATE"]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "failurePolicy": "Ignore",
            "timeoutSeconds": seconds,
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        made = client.create(
            configurations_of(kind), {"metadata": {"name": namespace}, "webhooks": [webhook]}
        )
        assert made.status == 201, made

        def in_force() -> bool:
            client.request("POST", RUNS.path(namespace), run_body(_PROBE), query={"dryRun": "All"})
            return f'fail_open_count{{name="{name}"' in client.request("GET", "/metrics").body

        try:
            cluster.server.wait_until(in_force, 60, "call of the webhook")
            yield
        finally:
            client.delete(configurations_of(kind), namespace)


@contextmanager
def status_webhook(
    cluster: Cluster, namespace: str, kind: str, review: Review, **fields: object
) -> Iterator[None]:
    """A webhook on `runs/status`, in force until the block ends. kind: `Mutating` or `Validating`.

    fields: further fields of the webhook.
    """
    client, authority = cluster.client(), trustme.CA()
    configurations = configurations_of(kind)
    with _serving(authority, review) as url:
        rule = {"apiGroups": [RUNS.group], "apiVersions": ["*"], "resources": ["runs", "runs/status"]}
        webhook = {
            "name": "policy.example.com",
            "clientConfig": {"url": url, "caBundle": base64.b64encode(authority.cert_pem.bytes()).decode()},
            "rules": [{**rule, "operations": ["CREATE", "UPDATE"]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            **fields,
        }
        made = client.create(configurations, {"metadata": {"name": namespace}, "webhooks": [webhook]})
        assert made.status == 201, made

        def in_force() -> bool:
            answer = client.request("POST", RUNS.path(namespace), run_body(_PROBE), query={"dryRun": "All"})
            return answer.status != 201 and "in force" in answer.message

        try:
            cluster.server.wait_until(in_force, 20, "call of the webhook")
            yield
        finally:
            client.delete(configurations, namespace)


@contextmanager
def _serving(authority: trustme.CA, review: Review) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request, response = asked.pop("request"), {}
            if request["name"] == _PROBE:
                response = denied("in force")
            elif request.get("subResource") == "status":
                response = review(request["object"], request["oldObject"])
            body = json.dumps({**asked, "response": {"uid": request["uid"], "allowed": True, **response}})
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            with suppress(OSError):  # the API server has stopped waiting
                self.end_headers()
                self.wfile.write(body.encode())

        def log_message(self, *_: object) -> None:
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert(_HOST).configure_cert(context)
    with ThreadingHTTPServer((_HOST, 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"https://{_HOST}:{server.server_port}"
        finally:
            server.shutdown()
