"""Pins the command of `drain` to the drained cluster and namespace, through its `KUBECONFIG`.

The pin is a kubeconfig at both ends of that list, so it also reaches the clients in a script. For kubectl and
Helm, the first file wins. The official Python client takes a context from the first file that has it, but
`current-context` from the last. Helm must not follow the pin to another namespace, where
`helm upgrade --install` would install a second release.
"""

import json
import os
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from kruntimes_core.cluster.client.connection import SERVICE_ACCOUNT, Connection, in_cluster
from kruntimes_core.cluster.client.kubeconfig import Context, existing_files, read_context
from kruntimes_core.model.messages import InputError

NO_HELM_NAMESPACE = "under kruntimes drain, give helm its release's namespace with -n/--namespace"
"""The slash makes Helm refuse this name before it sends a request, and its error quotes the name."""
_OF_THE_POD = "in-cluster"


@dataclass(frozen=True, slots=True, kw_only=True)
class Pin:
    """Where `drain` drains Pods, and the environment that the user gave it."""

    connection: Connection
    namespace: str | None
    """None stands for all namespaces."""
    environment: Mapping[str, str]

    @property
    def moves_helm(self) -> bool:
        """Whether a Helm without `-n` would use another context or namespace than without the pin."""
        if self.environment.get("HELM_NAMESPACE"):
            return False
        if self.connection.context is None:
            return self.namespace not in (None, self._default_namespace)
        current = self.readable_context(None, None)
        if current is None or not self.is_ours(current):
            return True
        return self._namespace_of(current) != (self.namespace or self._default_namespace)

    def readable_context(self, kubeconfig: str | None, name: str | None) -> Context | None:
        """Return the context that these options select without the pin, or None if it cannot be read."""
        try:
            return read_context(existing_files(kubeconfig, self.environment), name)
        except InputError, OSError:
            return None

    def is_ours(self, context: Context) -> bool:
        """Return whether a context leads to the drained cluster."""
        ours = self.connection.context
        return ours is not None and _route(context) == _route(ours)

    @contextmanager
    def applied(self) -> Iterator[dict[str, str]]:
        """Yield the environment of the command. Raises `InputError` if the pin cannot be passed to it."""
        with ExitStack() as cleanup:
            try:
                # It has a folder, because kubectl puts a lock file beside it to store a renewed token.
                folder = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kruntimes-drain-"))
                file = Path(folder, "kubeconfig")
                file.write_text(json.dumps(self._kubeconfig()), "utf-8")
            except OSError as error:
                raise InputError(
                    "cannot write a temporary kubeconfig for the command: set TMPDIR to a writable folder"
                ) from error
            variables = {"KUBECONFIG": self._kubeconfig_list(file)}
            if self.moves_helm:
                variables["HELM_NAMESPACE"] = NO_HELM_NAMESPACE
            yield {**self.environment, **variables}

    def _kubeconfig_list(self, pin: Path) -> str:
        """Return the value of `KUBECONFIG`. Raises `InputError` for a path that clients would split."""
        why = "has a colon in its path, so KUBECONFIG cannot pass it to the command"
        if os.pathsep in str(pin):
            raise InputError(f"the temporary kubeconfig {pin} {why}: set TMPDIR to a folder without one")
        context = self.connection.context
        if context is None:
            return str(pin)
        for path in context.paths:
            if os.pathsep in path:
                raise InputError(f"the kubeconfig {path} {why}: rename the file or folder")
        return os.pathsep.join([str(pin), *context.paths, str(pin)])

    def _kubeconfig(self) -> dict[str, object]:
        """Return the content of the pin. It only refers to credentials."""
        context = self.connection.context
        content: dict[str, object] = {"apiVersion": "v1", "kind": "Config"}
        if context is None:
            name = _OF_THE_POD
            fields = {"cluster": name, "user": name}
            authority = str(SERVICE_ACCOUNT / "ca.crt")
            cluster = {"server": self.connection.server, "certificate-authority": authority}
            content["clusters"] = [{"name": name, "cluster": cluster}]
            content["users"] = [{"name": name, "user": {"tokenFile": str(SERVICE_ACCOUNT / "token")}}]
        else:
            name = context.name
            fields = {"cluster": context.fields.get("cluster", ""), "user": context.user_name}
        fields["namespace"] = self.namespace or self._default_namespace
        return {**content, "current-context": name, "contexts": [{"name": name, "context": fields}]}

    @property
    def _default_namespace(self) -> str:
        """The namespace that kubectl and Helm use with the drain's connection, but without the pin."""
        if self.connection.context is None:
            return self.environment.get("POD_NAMESPACE") or self.connection.namespace or "default"
        return self._namespace_of(self.connection.context)

    def _namespace_of(self, context: Context) -> str:
        return str(context.fields.get("namespace") or _pod_namespace(self.environment) or "default")


def _route(context: Context) -> tuple[object, ...]:
    """Return what tells clusters apart. A gateway can serve several of them at one address."""
    return (
        context.name,
        context.server,
        context.cluster.get("proxy-url"),
        context.cluster.get("tls-server-name"),
    )


def _pod_namespace(environment: Mapping[str, str]) -> str | None:
    """Return the namespace that kubectl and Helm use in a Pod if their context has none, or else None."""
    # As in client-go, a Pod without a token does not count.
    if not in_cluster(environment) or not os.path.isfile(SERVICE_ACCOUNT / "token"):
        return None
    if environment.get("POD_NAMESPACE"):
        return environment["POD_NAMESPACE"]
    with suppress(OSError, UnicodeError):
        return (SERVICE_ACCOUNT / "namespace").read_text("utf-8").strip()
    return None
