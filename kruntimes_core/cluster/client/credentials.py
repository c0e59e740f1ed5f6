"""The credentials of a ServiceAccount or a kubeconfig, and their rotation."""

import asyncio
import logging
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Any

from kruntimes_core.cluster.client.exec_plugin import Login, run_exec_plugin
from kruntimes_core.cluster.client.kubeconfig import Context, read_context
from kruntimes_core.cluster.client.oidc import oidc_login
from kruntimes_core.cluster.client.tls import REREAD_TICKS, RotatingTls, TlsSettings, read_regular_file
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.messages import PIP_CHECK, InputError

_EARLY = timedelta(minutes=5)
"""How long before they expire credentials are fetched again, every `_EARLY_TICKS`."""
_EARLY_TICKS = 30 * SECOND
_RENEW_TICKS = 5 * SECOND
"""The shortest time between two logins after credentials were refused or have expired."""
_LONGEST_PROBLEM = 300
_NOT_FOR_THE_LOADER = ("exec", "auth-provider", "tokenFile", "extensions")


class TokenFile:
    """A token in a file that may be replaced. While the file cannot be read, the last token is used."""

    def __init__(self, path: str, clock: Clock, fallback: str = "") -> None:
        self._path = path
        self._clock = clock
        self._read_at = clock.now().ticks
        self.token = self._read() or fallback

    async def authorization(self) -> str | None:
        """Return the header with the file's token. The file is read again if 10 s have passed."""
        if self._clock.now().ticks - self._read_at >= REREAD_TICKS:
            await self.renew()
        return f"Bearer {self.token}"

    async def renew(self) -> None:
        """Read the file now."""
        self._read_at = self._clock.now().ticks
        self.token = self._read() or self.token

    def _read(self) -> str:
        try:
            return read_regular_file(self._path).decode("utf-8-sig").strip()
        except OSError, ValueError, InputError:
            return ""


class KubeconfigCredentials:
    """The credentials of one context, fetched again before they expire and when they are refused."""

    def __init__(
        self, paths: Sequence[str], context: str | None, environment: Mapping[str, str], clock: Clock
    ) -> None:
        """Read the context, or the current one for None. Raises `InputError`. Call `load` next."""
        self.context = read_context(paths, context)
        self.configuration: Any = None
        """The official client's configuration."""
        self.tls: RotatingTls | None = None
        # Plugins may change the environment and the working directory.
        self._environment = dict(environment)
        self._folder = _working_directory()
        self._clock = clock
        self._token_file: TokenFile | None = None
        self._login = Login()
        self._loaded_at = 0
        self._renewing: asyncio.Task[None] | None = None

    async def load(self) -> None:
        """Log in for the first time. Raises `InputError`."""
        await self._load(self.context)

    async def authorization(self) -> str | None:
        """Return the current header. This waits for a credential program only if the login has expired."""
        expires = self._login.expires
        if expires is not None:
            left = expires - self._clock.now().wall
            if left <= timedelta():
                await self.renew()
            elif left <= _EARLY:
                self._start_renewal(_EARLY_TICKS)
        if self._token_file is not None:
            return await self._token_file.authorization()
        if self._login.token:
            return f"Bearer {self._login.token}"
        header: str | None = self.configuration.api_key.get("BearerToken")
        return header

    async def renew(self) -> None:
        """Read the files and log in again; where that fails, the last credentials stay."""
        if self._token_file is not None:
            await self._token_file.renew()
        if renewing := self._start_renewal(_RENEW_TICKS):
            # A request that gives up must not kill a login halfway.
            await asyncio.shield(renewing)

    def _start_renewal(self, pause_ticks: int) -> asyncio.Task[None] | None:
        """Return the task of the renewal under way, or start one. Return None if the last is too recent."""
        if self._renewing is None or self._renewing.done():
            due = self._clock.now().ticks - self._loaded_at >= pause_ticks
            self._renewing = asyncio.create_task(self._renew()) if due else None
        return self._renewing

    async def _renew(self) -> None:
        """Read the context again and log in. If that fails, keep the last credentials."""
        original = self.context
        try:
            # The context is read by its name. Otherwise, after `kubectl config use-context`, the token of
            # another cluster would go to this one.
            context = read_context(original.paths, original.name)
            if (context.server, context.impersonation) != (original.server, original.impersonation):
                raise InputError("the context has another server or impersonation now")
            await self._load(context)
        except InputError as error:
            # Plugins may have replaced the log record factory or the handlers.
            with suppress(Exception):
                logging.getLogger(__name__).debug("credentials were not renewed: %s", error)
        self._loaded_at = self._clock.now().ticks

    async def _load(self, context: Context) -> None:
        """Log in with a context, and adopt its credentials and TLS settings. Raises `InputError`."""
        try:
            configuration = await _configuration(context)
            token_file = self._token_file_of(context)
            settings = TlsSettings(
                authorities=configuration.ssl_ca_cert or context.cluster.get("certificate-authority-data"),
                certificate=configuration.cert_file or context.user.get("client-certificate-data"),
                key=configuration.key_file or context.user.get("client-key-data"),
                verified=configuration.verify_ssl,
            )
            login = await self._log_in(context, has_certificate=bool(settings.certificate))
        except (InputError, OSError) as error:
            problem = str(error)
            if len(problem) > _LONGEST_PROBLEM:
                problem = f"{problem[: _LONGEST_PROBLEM - 3]}..."
            raise InputError(f"kubeconfig: {':'.join(context.paths)} cannot be used: {problem}") from error
        if login.certificate:
            settings = replace(settings, certificate=login.certificate, key=login.key)
        if self.tls is not None:
            self.tls.use(settings)
        elif context.server.startswith("https://"):
            self.tls = RotatingTls(settings, context.origin, self._clock)
        self.configuration = configuration
        self._token_file = token_file
        self._login = login
        self._loaded_at = self._clock.now().ticks

    def _token_file_of(self, context: Context) -> TokenFile | None:
        path = context.user.get("tokenFile")
        file = TokenFile(path, self._clock, context.user.get("token", "")) if path else None
        if file and not file.token:
            raise InputError(
                f"the tokenFile {path} of the user {context.user_name} has no token: name another"
            )
        return file

    async def _log_in(self, context: Context, *, has_certificate: bool) -> Login:
        """Log in with the user's provider or program, and return the result.

        As in client-go, no login takes place if the kubeconfig itself has credentials.
        """
        if not context.user.keys() & {"token", "tokenFile", "username"}:
            if "auth-provider" in context.user:
                return await oidc_login(context, self._environment, self._clock.now().wall)
            if "exec" in context.user and not has_certificate:
                return await run_exec_plugin(context, self._environment, self._folder)
        return Login()


def _working_directory() -> str | None:
    try:
        return os.getcwd()
    except OSError:
        return None


async def _configuration(context: Context) -> Any:
    """Return the context as the official client reads it. Its import takes most of a second and 54 MB."""
    try:
        from kubernetes.aio.client import Configuration
        from kubernetes.aio.config import ConfigException, load_kube_config_from_dict
    except RuntimeError as error:  # it looks for the home folder of the user
        raise InputError("this user has no home folder: set HOME") from error
    except ImportError as error:  # the installation of a plugin may have replaced it with an old version
        advice = f"{PIP_CHECK}, and install the version that it asks for"
        raise InputError(f"the package kubernetes cannot be imported ({error}): {advice}") from error

    def entry(kind: str, fields: Mapping[str, Any]) -> list[dict[str, Any]]:
        # The client would leave embedded keys in temporary files when the process is killed.
        kept = {k: v for k, v in fields.items() if k not in _NOT_FOR_THE_LOADER and not k.endswith("-data")}
        return [{"name": kind, kind: kept}]

    content = {
        "clusters": entry("cluster", context.cluster),
        "users": entry("user", {"password": "", **context.user}),
        "contexts": entry("context", {"cluster": "cluster", "user": "user"}),
    }
    configuration = Configuration()
    load: Any = load_kube_config_from_dict
    try:
        await load(content, context="context", client_configuration=configuration)
    except (ConfigException, ValueError) as error:
        raise InputError(str(error)) from error
    return configuration
