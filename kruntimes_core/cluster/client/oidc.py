"""Logs in with the auth-provider `oidc`, and lets kubectl refresh its token.

An issuer may accept a refresh token only once, so the next one must be stored in the user's kubeconfig, under
kubectl's lock. The official client would drop it, and does not verify the issuer's certificate.
"""

import base64
import json
import os
import shutil
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from kruntimes_core.cluster.client.child_process import output_of
from kruntimes_core.cluster.client.exec_plugin import Login
from kruntimes_core.cluster.client.kubeconfig import Context, read_context
from kruntimes_core.model.messages import InputError

_EARLY = timedelta(seconds=10)
"""How long before its end kubectl replaces a token."""


async def oidc_login(context: Context, environment: Mapping[str, str], now: datetime) -> Login:
    """Return the id-token of the context's user, refreshed if it has expired. Raises `InputError`."""
    if login := _stored_login(context, now):
        return login
    problem = "it stored no valid one"
    kubectl = shutil.which("kubectl", path=environment.get("PATH"))
    if kubectl is None:
        problem = "it is not on the PATH: install it, or use an exec credential plugin"
    else:
        arguments = [kubectl, f"--context={context.name}", "get", "--raw=/version"]
        try:
            await output_of(arguments, {**environment, "KUBECONFIG": os.pathsep.join(context.paths)}, None)
        except InputError as error:  # the token may be stored although the request failed
            problem = str(error)
    if login := _stored_login(read_context(context.paths, context.name), now):
        return login
    raise InputError(f"auth-provider oidc: the id-token has expired, and kubectl must refresh it: {problem}")


def _stored_login(context: Context, now: datetime) -> Login | None:
    """Return the login with the kubeconfig's id-token, or None if that is missing or about to expire."""
    token = context.user.get("auth-provider", {}).get("config", {}).get("id-token")
    if not token:
        return None
    try:
        _, claims, _ = token.split(".")
        seconds = json.loads(base64.urlsafe_b64decode(f"{claims}==")).get("exp", 0)
        expires = datetime.fromtimestamp(seconds, UTC) - _EARLY
    except ValueError, TypeError, AttributeError, OverflowError, OSError:
        raise InputError("auth-provider oidc: the id-token is not a valid JWT: log in again") from None
    return Login(token, expires=expires) if now < expires else None
