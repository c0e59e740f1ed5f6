"""Finds, merges and checks kubeconfig files by the rules of client-go's clientcmd.

The official client merges them differently, and explains few mistakes. It gets the one context from here.
"""

import os
import re
import stat
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from kruntimes_core.cluster.client.kubeconfig_fields import checked_fields, cluster_problem, user_problem
from kruntimes_core.cluster.loopback import is_loopback
from kruntimes_core.model.messages import InputError, did_you_mean
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, load_documents, read_file

_DEFAULT = "~/.kube/config"
_SERVER_NAME = re.compile(r"[A-Za-z0-9_.:*-]{1,253}", re.ASCII)
_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class Context:
    """A context with its cluster and user.

    Paths are absolute, data is decoded, and empty fields are absent.
    """

    paths: Sequence[str]
    name: str
    fields: Mapping[str, Any]
    cluster: Mapping[str, Any]
    user: Mapping[str, Any]

    @property
    def server(self) -> str:
        """The base URL, without a trailing slash."""
        return str(self.cluster["server"]).rstrip("/")

    @property
    def user_name(self) -> str:
        """The name of the entry in `users`."""
        return str(self.fields.get("user", ""))

    @property
    def origin(self) -> str:
        """The context's name and files, for error messages."""
        return f"context {self.name} of {':'.join(self.paths)}"

    @property
    def kubeconfig_option(self) -> str | None:
        """The `--kubeconfig` that finds this context. It is None for ~/.kube/config and for several files."""
        is_default = self.paths[0] == os.path.abspath(os.path.expanduser(_DEFAULT))
        return None if is_default or self.kubeconfig_list else self.paths[0]

    @property
    def kubeconfig_list(self) -> str | None:
        """The $KUBECONFIG that finds this context if it has several files, which no option can express."""
        return ":".join(self.paths) if len(self.paths) > 1 else None

    @property
    def impersonation(self) -> tuple[tuple[str, str], ...]:
        """The headers for `as`, `as-uid`, `as-groups` and `as-user-extra`."""
        user = self.user
        headers: list[tuple[str, str]] = []
        if "as" in user:
            headers.append(("Impersonate-User", user["as"]))
        if "as-uid" in user:
            headers.append(("Impersonate-Uid", user["as-uid"]))
        headers.extend(("Impersonate-Group", group) for group in user.get("as-groups", ()))
        for key, values in user.get("as-user-extra", {}).items():
            headers.extend((f"Impersonate-Extra-{quote(key, safe='')}", value) for value in values)
        return tuple(headers)


def extension(entry: Mapping[str, Any], name: str) -> object:
    """Return the extension with this name of a cluster or context, or None if it has none."""
    for item in entry.get("extensions", ()):
        if item.get("name") == name:
            return item.get("extension")
    return None


def has_default_kubeconfig(environment: Mapping[str, str]) -> bool:
    """Return whether $KUBECONFIG is set, or ~/.kube/config exists."""
    return bool(environment.get("KUBECONFIG")) or os.path.exists(os.path.expanduser(_DEFAULT))


def existing_files(path: str | None, environment: Mapping[str, str]) -> list[str]:
    """Return the kubeconfig files that exist. Raises `InputError` if there is none.

    Their paths are absolute: they are read again where plugins may have changed the working directory.
    """
    if path == "":
        raise InputError("--kubeconfig is empty: name a kubeconfig")
    if path is not None:
        # Not `Path.expanduser`, which raises for a user without a home, as in many containers.
        expanded = os.path.expanduser(path)
        check_file(expanded, f"--kubeconfig {path}")
        return [os.path.abspath(expanded)]
    variable = environment.get("KUBECONFIG", "")
    paths = [os.path.expanduser(file) for file in (variable or _DEFAULT).split(":") if file]
    existing = [file for file in paths if Path(file).exists()]
    if not existing:
        tried = variable or _DEFAULT
        raise InputError(f"no cluster: there is no kubeconfig at {tried}: give --kubeconfig FILE")
    for file in existing:
        check_file(file, f"kubeconfig {file}")
    return [os.path.abspath(file) for file in existing]


def check_file(path: str, named: str) -> None:
    """Raise `InputError` if the path cannot be a kubeconfig.

    named: what the error calls it.
    """
    if problem := _file_problem(path):
        raise InputError(f"{named}: {problem}")


def _file_problem(path: str) -> str | None:
    """Return why a path cannot be a kubeconfig, or None if it can."""
    try:
        mode = os.stat(path).st_mode
    except FileNotFoundError, NotADirectoryError, ValueError:
        return "no such file: name a kubeconfig"
    except OSError as error:
        return f"{(error.strerror or '').lower()}: name another"
    if stat.S_ISDIR(mode):
        return "it is a directory: name a kubeconfig in it"
    if stat.S_ISFIFO(mode):
        return "it is a pipe, which can be read only once, and credentials expire: write it to a file"
    # The null device reads as an empty file: `read_context` says what that means.
    return None if stat.S_ISREG(mode) or path == os.devnull else "it is not a file: name a kubeconfig"


def read_context(paths: Sequence[str], name: str | None) -> Context:
    """Return the context `name` of these files, or the current one for None. Raises `InputError`.

    For `current-context` and for entries of the same name, the first file wins.
    """
    files = [file for file in map(_read, paths) if file is not None]
    if not files:
        raise InputError(f"kubeconfig {paths[0]} is empty: name another")
    try:
        return _choose_context(paths, files, name)
    except InputError as error:
        raise InputError(f"kubeconfig {':'.join(paths)}: {error}") from error


def _read(path: str) -> Mapping[str, Any] | None:
    """Return a file's content, with its lists as mappings by name, or None if the file is blank."""
    try:
        first = next((value for _, value in load_documents(read_file(path, SETTINGS_BYTES), path)), None)
    except OSError as error:
        raise InputError(f"kubeconfig {path}: {(error.strerror or '').lower()}: name another") from error
    if first is None:
        return None
    if not isinstance(first, Mapping):
        raise InputError(f"kubeconfig {path} is not a mapping of clusters, users and contexts: name another")
    try:
        file = checked_fields(first)
    except InputError as error:
        raise InputError(f"kubeconfig {path}: {error}") from error
    for entry in (*file["clusters"].values(), *file["users"].values()):
        _resolve_paths(entry, os.path.dirname(path))
    return file


def _resolve_paths(entry: dict[str, Any], folder: str) -> None:
    """Resolve the file paths in a cluster or a user against `folder`. A bare command stays as it is."""
    path_fields = [(entry, key) for key in _PATHS if key in entry]
    if os.sep in entry.get("exec", {}).get("command", ""):
        path_fields.append((entry["exec"], "command"))
    for owner, key in path_fields:
        owner[key] = os.path.normpath(os.path.join(folder, owner[key]))


def _choose_context(paths: Sequence[str], files: Sequence[Mapping[str, Any]], wanted: str | None) -> Context:
    """Look up a context with its cluster and user, and check them. Raises `InputError`."""

    def entry(kind: str, name: str, named_by: str) -> dict[str, Any]:
        entries = {key: value for file in reversed(files) for key, value in file[f"{kind}s"].items()}
        if name not in entries:
            raise InputError(
                f"{named_by} names the {kind} {name!r}, which is not there{did_you_mean(name, entries)}"
            )
        return dict(entries[name])

    name = wanted or next((file["current-context"] for file in files if "current-context" in file), None)
    if name is None:
        raise InputError("it has no current-context: give --context NAME")
    fields = entry("context", name, "--context" if wanted else "current-context")
    cluster_name = fields.get("cluster", "")
    user_name = fields.get("user")
    cluster = entry("cluster", cluster_name, f"the context {name}")
    user = entry("user", user_name, f"the context {name}") if user_name else {}
    if problem := address_problem(cluster.get("server", "")):
        raise InputError(f"the server of the cluster {cluster_name} {problem}: write https://HOST:PORT")
    # The name is checked because certificate errors quote it.
    if not _SERVER_NAME.fullmatch(cluster.get("tls-server-name", "none")):
        raise InputError(
            f"the tls-server-name of the cluster {cluster_name} is not a valid name:"
            " write the one in the server's certificate"
        )
    if problem := cluster_problem(cluster):
        raise InputError(f"the cluster {cluster_name} {problem}")
    if problem := user_problem(user):
        raise InputError(f"the user {user_name} {problem}")
    url = urlsplit(cluster["server"])
    cluster["server"] = url.geturl()  # the scheme in lower case
    if url.scheme == "http" and not is_loopback(url.hostname or ""):
        # As with kubectl, no credentials cross a network in plain text.
        user = {key: value for key, value in user.items() if key == "as" or key.startswith("as-")}
    if not user.keys() & {"client-certificate", "client-certificate-data"}:
        user = {key: value for key, value in user.items() if not key.startswith("client-key")}
    return Context(paths=paths, name=name, fields=fields, cluster=cluster, user=user)


def address_problem(address: str) -> str | None:
    """Return why this cannot be the address of an API server, or None if it can.

    The result never quotes the address. Other errors quote an accepted one, so it must have no credentials.
    """
    if "@" in address:
        return "has a user, a password or a token, which belongs in `users`"
    try:
        url = urlsplit(address)
        usable = url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0
    except ValueError:
        usable = False
    if not usable or not address.isprintable() or " " in address:
        return "is not a valid address"
    return "has a query or a fragment" if "?" in address or "#" in address else None
