"""Runs a command in Linux namespaces of its own, and never without them.

The platform's runtimes listen on all interfaces and execute commands for anyone who connects, so the
network has only loopback. The PID namespace ends all processes with the command. The files of the machine
stay readable and writable: this is no protection against the platform's programs themselves.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

WORKSPACE = "/workspace"
"""runtimed has no option for this path, so the command gets a root folder in which it exists."""


def problem() -> str | None:
    """Why this machine gives us no namespaces, or None."""
    tried = subprocess.run([*_unshare(), "true"], capture_output=True, text=True, check=False)
    if tried.returncode:
        return f"cannot create namespaces ({tried.stderr.strip()}): run as root, or allow user namespaces"
    return None


def run(command: Sequence[str]) -> int:
    """Run a command in new namespaces, and return its exit code."""
    root = tempfile.mkdtemp(prefix="kruntimes-root-")
    try:
        with subprocess.Popen([*_unshare(), sys.executable, "-m", __name__, root, *command]) as process:
            # Ctrl-C also reaches the command, which then cleans up.
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            signal.signal(signal.SIGTERM, lambda *_: process.kill())
        return process.returncode
    finally:
        # Never remove this recursively: inside the namespaces, the whole machine is mounted below it.
        os.rmdir(root)


def require_loopback_only() -> None:
    """Raise an error if another network interface is up."""
    links = json.loads(subprocess.check_output(["ip", "-json", "link", "show"]))  # noqa: S607
    if others := [link["ifname"] for link in links if "UP" in link["flags"] and link["ifname"] != "lo"]:
        raise RuntimeError(f"others could reach the runtimes through {others}: use `tox -e platform`")


def _unshare() -> list[str]:
    user = ["--map-root-user"] if os.geteuid() else []
    return ["unshare", *user, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def _call(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def _change_root(root: Path) -> None:
    """Change to a root that has all folders of the real one, and an empty WORKSPACE."""
    _call("mount", "-t", "tmpfs", "-o", "mode=755", "root", root)
    _call("mount", "--make-unbindable", root)
    workspace = root / Path(WORKSPACE).name
    workspace.mkdir()
    for entry in Path("/").iterdir():
        copy = root / entry.name
        if copy == workspace:
            continue
        if entry.is_symlink():
            copy.symlink_to(entry.readlink())
        elif entry.is_dir():
            copy.mkdir()
            _call("mount", "--rbind", entry, copy)
    folder = Path.cwd()
    os.chroot(root)
    os.chdir(folder)


def _as_first_process(root: Path, command: Sequence[str]) -> int:
    if os.getpid() != 1:
        raise RuntimeError("not in new namespaces: use `tox -e platform`")
    _call("ip", "link", "set", "lo", "up")
    _change_root(root)
    with subprocess.Popen(command) as process:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
    return process.returncode


if __name__ == "__main__":
    sys.exit(_as_first_process(Path(sys.argv[1]), sys.argv[2:]))
