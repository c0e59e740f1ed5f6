"""Exec credential plugins: the ExecCredential protocol of client.authentication.k8s.io.

The official client's provider hides the program's prompts, passes no cluster, and never stops the program.
"""

import base64
import json
import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kruntimes_core.cluster.client.child_process import output_of
from kruntimes_core.cluster.client.kubeconfig import Context, extension
from kruntimes_core.cluster.client.tls import read_regular_file
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import load_documents

_EXTENSION = "client.authentication.k8s.io/exec"
_CLUSTER_FIELDS = (
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "proxy-url",
    "disable-compression",
)


@dataclass(frozen=True, slots=True, repr=False)
class Login:
    """The result of a login: a token, a client certificate, or both."""

    token: str = ""
    certificate: bytes = b""
    key: bytes = b""
    expires: datetime | None = None


async def run_exec_plugin(context: Context, environment: Mapping[str, str], folder: str | None) -> Login:
    """Run the program of the context's user in `folder`. Raises `InputError`."""
    program = context.user["exec"]
    command = program["command"]
    executable = command if os.sep in command else shutil.which(command, path=environment.get("PATH"))
    if executable is None or not os.path.exists(executable):
        hint = " ".join(program.get("installHint", "install it").split())
        raise InputError(
            f"the user {context.user_name} logs in with {command}, which is not installed: {hint}"
        )
    mode = program.get("interactiveMode")
    interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not interactive:
        raise InputError("exec: interactiveMode is Always, and standard input is not a terminal")
    spec: dict[str, object] = {"interactive": interactive}
    if program.get("provideClusterInfo"):
        spec["cluster"] = _cluster_info(context.cluster)
    request = {"kind": "ExecCredential", "apiVersion": program["apiVersion"], "spec": spec}
    variables = {
        **environment,
        **{variable["name"]: variable.get("value", "") for variable in program.get("env", ())},
        "KUBERNETES_EXEC_INFO": json.dumps(request, default=str),
    }
    try:
        arguments = [executable, *program.get("args", ())]
        output = await output_of(arguments, variables, folder, interactive=interactive)
        return _parse_login(output, program["apiVersion"])
    except InputError as error:
        raise InputError(f"exec: {error}") from None


def _cluster_info(cluster: Mapping[str, Any]) -> dict[str, object]:
    info = {field: cluster[field] for field in _CLUSTER_FIELDS if cluster.get(field)}
    file = cluster.get("certificate-authority")
    authorities = read_regular_file(file) if file else cluster.get("certificate-authority-data")
    if authorities:
        info["certificate-authority-data"] = base64.b64encode(authorities).decode()
    return {**info, "config": extension(cluster, _EXTENSION)}


def _document(output: bytes) -> Any:
    """Return the first document of the output. Errors never quote the output, which has credentials."""
    # JSON comes first, because `load_documents` refuses a repeated key and kubectl does not.
    with suppress(ValueError, RecursionError):
        return json.loads(output)
    try:
        return next((value for _, value in load_documents(output, "")), None)
    except InputError:
        raise InputError("the output of the program is neither JSON nor YAML") from None


def _parse_login(output: bytes, version: str) -> Login:
    """Return the login in a program's output. Raises `InputError` unless it is a valid ExecCredential."""
    credential_json = _document(output)
    try:
        status = credential_json["status"]
        token, certificate, key = (
            (status.get(field) or "").encode()
            for field in ("token", "clientCertificateData", "clientKeyData")
        )
        time = status.get("expirationTimestamp")
        expires = None if time is None else datetime.fromisoformat(time)
        if (
            (credential_json["apiVersion"], credential_json.get("kind", "ExecCredential"))
            == (version, "ExecCredential")
            and (token or certificate)
            and bool(certificate) == bool(key)
            and (expires is None or expires.tzinfo)
        ):
            return Login(token.decode(), certificate, key, expires)
    except TypeError, KeyError, AttributeError, ValueError:
        pass
    raise InputError(f"the output of the program is not a valid ExecCredential of {version}")
