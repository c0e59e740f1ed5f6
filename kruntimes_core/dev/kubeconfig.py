"""Writes the kubeconfig that leads kubectl, and any other client, to a development cluster."""

import errno
import fcntl
import os
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from kruntimes_core.cluster.client.connection import DEBUG_EXTENSION
from kruntimes_core.model.messages import InputError

_NAME = "kruntimes-dev"
_MARK = "# Written by `kruntimes dev`, which removes it when it ends.\n"
_TEMPLATE = """\
apiVersion: v1
kind: Config
current-context: {name}
clusters:
- name: {name}
  cluster: {{server: "{url}"}}
users:
- name: {name}
  user: {{}}
contexts:
- name: {name}
  context:
    cluster: {name}
    user: {name}
    namespace: default
    extensions:
    - name: {extension}
      extension: {{address: "{debug_address}"}}
"""


def default_path(port: int, environment: Mapping[str, str]) -> Path:
    """Return the default path of the kubeconfig. Raise `InputError` if the user has no home folder.

    The path is in a private folder, because a kubeconfig can make a client run programs.
    """
    # https://specifications.freedesktop.org/basedir: a relative path does not count.
    named = (environment.get(name, "") for name in ("XDG_RUNTIME_DIR", "XDG_CACHE_HOME"))
    home = environment.get("HOME") or os.path.expanduser("~")
    base = next(filter(os.path.isabs, named), os.path.join(home, ".cache"))
    if not os.path.isabs(base):
        raise InputError("this user has no home folder for the kubeconfig: give --kubeconfig-out FILE")
    return Path(base) / "kruntimes" / f"dev-{port}.kubeconfig"


@contextmanager
def kubeconfig(path: Path, url: str, debug_address: str = "") -> Iterator[None]:
    """Write the file, and remove it on exit. A lock on it tells other processes that its cluster runs.

    Raise `InputError` if the file cannot be written, or belongs to another `kruntimes dev` that still runs.
    Do so too for a file from elsewhere that is not empty, because it may contain credentials.

    url: the URL of the API server.
    debug_address: `HOST:PORT` of the debug pages, for commands such as `kruntimes why`.
    """
    text = _MARK + _TEMPLATE.format(
        name=_NAME, url=url, extension=DEBUG_EXTENSION, debug_address=debug_address
    )
    try:
        locked = _write(path, text)
    except OSError as error:
        raise InputError(
            f"cannot write the kubeconfig {path}: {error.strerror}: choose another --kubeconfig-out"
        ) from error
    with locked:
        try:
            yield
        finally:
            if _has_content(path, text):
                path.unlink(missing_ok=True)


def _write(path: Path, text: str) -> IO[str]:
    """Write and lock the file, and return it. It stays locked while it is open."""
    _create_folder(path.parent)
    with _replaceable(path):
        # The file must appear whole, because a script may read it as soon as it exists.
        handle, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
        file = open(handle, "w", encoding="utf-8")  # noqa: SIM115 - open while the cluster runs
        try:
            os.fchmod(handle, 0o600)
            file.write(text)
            file.flush()
            _lock(file)
            os.replace(temporary, path)
        except BaseException:
            file.close()
            Path(temporary).unlink(missing_ok=True)
            raise
    return file


def _create_folder(folder: Path) -> None:
    """Create a folder, and those above it, for the user alone: a plugin may have changed the umask."""
    for ancestor in reversed([folder, *folder.parents]):
        if not ancestor.exists():
            ancestor.mkdir(mode=0o700, exist_ok=True)
            ancestor.chmod(0o700)


@contextmanager
def _replaceable(path: Path) -> Iterator[None]:
    """Keep any other `kruntimes dev` from replacing an existing file during the block.

    Raises: `InputError` unless the file is empty, or was left by a `kruntimes dev` that has exited.
    """
    if not path.exists():
        yield
        return
    if not path.is_file() and not path.is_dir():
        raise InputError(f"{path} is not a regular file: choose another --kubeconfig-out")
    with path.open("r+", encoding="utf-8", errors="replace") as opened:
        if opened.read(len(_MARK)) not in ("", _MARK):
            raise InputError(
                f"{path} is not from kruntimes dev: remove it, or choose another --kubeconfig-out"
            )
        if not _lock(opened):
            running = "belongs to another kruntimes dev that is still running"
            raise InputError(f"{path} {running}: stop it, or choose another --kubeconfig-out")
        yield


def _lock(file: IO[str]) -> bool:
    """Lock the file. Return False if another process has the lock, and True if locks are not supported."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        return error.errno != errno.EWOULDBLOCK
    return True


def _has_content(path: Path, text: str) -> bool:
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(len(text) + 1) == text
    except OSError:
        return False
