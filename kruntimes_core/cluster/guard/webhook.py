"""The HTTPS server that the API server calls before it deletes or evicts a Runtime Pod.

API servers send no client certificate by default, so the path that retires Pods contains a secret. The error
of a failed call shows its URL to the client, so the API server is told to ignore failures of that path. It
also calls an open path, which changes nothing, and whose failure refuses the request.

The secret and the certificate are read from their files whenever they are needed, so a renewal needs no
restart.
"""

import re
import secrets
import ssl
from pathlib import Path

from aiohttp import web

from kruntimes_core.cluster.client.json_body import read_json
from kruntimes_core.cluster.client.tls_context import StandardContext
from kruntimes_core.cluster.guard.admission import DeletionReviewer
from kruntimes_core.cluster.observability.endpoints import NO_SUCH_PAGE
from kruntimes_core.cluster.observability.log import RareWarning
from kruntimes_core.model.fields import members, text
from kruntimes_core.model.messages import InputError

_OPEN_PATH = b"/check"
_PROBE = "runtime-probe"
"""The Pod that operators evict to learn whether the API server reaches the guard. It does not exist."""
_SECRET = re.compile(r"[a-z0-9][a-z0-9-]{14,251}[a-z0-9]")
"""The API server accepts only such parts in the path of a webhook's Service."""
_MOST_SECRET_BYTES = 1_024
_MOST_REVIEW_BYTES = 8 * 2**20
"""A review contains one Pod, and the API server accepts no object above 3 MiB."""


class Webhook:
    """Responds to AdmissionReviews. If a file becomes unusable, it warns and keeps what it read last."""

    def __init__(self, cert_dir: Path, secret_file: Path, warn: RareWarning) -> None:
        """Read the files. Raises `InputError` if one of them cannot be used."""
        self._cert_dir = cert_dir
        self._secret_file = secret_file
        self._warn = warn
        self._path = _read_path(secret_file)
        self.tls = self._newest_tls = _read_certificate(cert_dir)
        self.tls.sni_callback = self._choose_certificate

    def _choose_certificate(self, connection: ssl.SSLObject | ssl.SSLSocket, *_: object) -> None:
        """Read the certificate again during a TLS handshake, and use the newest usable one."""
        try:
            self._newest_tls = _read_certificate(self._cert_dir)
        except InputError as error:
            self._warn(str(error), meanwhile="using the earlier certificate")
        connection.context = self._newest_tls

    async def respond(self, reviewer: DeletionReviewer, request: web.BaseRequest) -> web.Response:
        """Return the response to one HTTP request."""
        try:
            self._path = _read_path(self._secret_file)
        except InputError as error:
            self._warn(str(error), meanwhile="using the earlier secret")
        path = request.path.encode(errors="replace")
        has_secret = secrets.compare_digest(path, self._path)
        if request.method != "POST" or not (has_secret or path == _OPEN_PATH):
            return web.Response(text=NO_SUCH_PAGE, status=404)
        try:
            body = await request.clone(client_max_size=_MOST_REVIEW_BYTES).read()
            admission_request = members(members(read_json(body)).get("request"))
        except ValueError:
            admission_request = {}
        uid = text(admission_request.get("uid"))
        if not uid:
            return web.Response(text="the body is not an AdmissionReview\n", status=400)
        response: dict[str, object] = {"uid": uid, "allowed": True}
        if has_secret and admission_request.get("name") == _PROBE:
            # A failure of this path is ignored, so the probe needs a sign of success.
            response["warnings"] = ["the kruntimes guard can be reached"]
        decide = reviewer.review if has_secret else reviewer.check
        refusal = await decide(admission_request)
        if refusal is not None:
            reason = {"reason": "TooManyRequests"} if refusal.code == 429 else {}
            response |= {"allowed": False, "status": {**refusal._asdict(), **reason}}
        return web.json_response(
            {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
        )


def _read_path(secret_file: Path) -> bytes:
    """Return the URL path that contains the file's secret. Raise `InputError` if there is no usable one."""
    try:
        with secret_file.open("rb") as file:
            secret = file.read(_MOST_SECRET_BYTES).decode("utf-8-sig", "replace").strip()
    except OSError as error:
        raise InputError(f"cannot read {secret_file}: {error.strerror}") from error
    if not _SECRET.fullmatch(secret):
        raise InputError(
            f"{secret_file} has no usable secret: write 16 to 253 lower-case letters or digits into it"
        )
    return f"/review/{secret}".encode()


def _read_certificate(folder: Path) -> ssl.SSLContext:
    context = StandardContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        # Without a password, OpenSSL would ask for that of an encrypted key on the terminal.
        context.load_cert_chain(folder / "tls.crt", folder / "tls.key", password="")
    except ssl.SSLError as error:
        problem = f"tls.crt and tls.key in {folder} are not a certificate and its unencrypted key, as PEM"
        raise InputError(problem) from error
    except OSError as error:
        raise InputError(f"cannot read tls.crt and tls.key in {folder}: {error.strerror}") from error
    return context
