"""`python -m realcluster.build FOLDER [NAME ...]`: builds the newest Kubernetes with Go, and links to it.

conda-forge is some releases behind, so `tox -e newest-kubernetes` uses these binaries instead. Their versions
are in the `go.mod` beside this file. The first build takes minutes, and its result stays in the cache.
The links are put into FOLDER. With names, such as `etcd`, only those binaries are built.
"""

import os
import re
import shutil
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterable
from pathlib import Path

from realcluster.assets import AssetsError, cache
from realcluster.download import locked, say

_HERE = Path(__file__).parent
_KUBERNETES = "k8s.io/kubernetes"
ETCD = "go.etcd.io/etcd/server/v3"
# The Go module and the Go package of each binary.
_SOURCES = {
    "etcd": (ETCD, ETCD),
    "kube-apiserver": (_KUBERNETES, f"{_KUBERNETES}/cmd/kube-apiserver"),
    "kubectl": (_KUBERNETES, f"{_KUBERNETES}/cmd/kubectl"),
}
_USUAL_GO = "/usr/local/go/bin/go"
_LINES_KEPT = 30
_SECONDS_BETWEEN_LINES = 20


def main(folder: Path, names: Iterable[str]) -> None:
    """Build the binaries that are not in the cache yet, and put a link to each one into the folder."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in names:
        if name not in _SOURCES:
            raise AssetsError(f"{name} cannot be built: choose from {', '.join(_SOURCES)}")
        module, package = _SOURCES[name]
        version = version_of(module)
        target = cache() / f"{name}-{version}" / name
        with locked("build"):
            if not target.exists():
                _build(package, _link_flags(module, version), target)
        (folder / name).unlink(missing_ok=True)
        (folder / name).symlink_to(target)


def version_of(module: str) -> str:
    found = re.search(rf"^\s*{re.escape(module)} (v\S+)", (_HERE / "go.mod").read_text(), re.MULTILINE)
    if found is None:
        raise AssetsError(f"{_HERE / 'go.mod'} requires no version of {module}: add it")
    return found[1]


def _build(package: str, link_flags: str, target: Path) -> None:
    go = shutil.which("go") or shutil.which(_USUAL_GO)
    if go is None:
        raise AssetsError(f"no Go to build {target.name} with: install it from https://go.dev/dl/")
    target.parent.mkdir(exist_ok=True)
    unfinished = target.with_suffix(".unfinished")
    command = [go, "build", "-v", "-o", str(unfinished), f"-ldflags={link_flags}", package]
    environment = {**os.environ, "CGO_ENABLED": "0", "GOWORK": "off"}
    # The build fills every core for minutes, so it gets a low priority.
    with subprocess.Popen(
        ["/usr/bin/env", "nice", *command], cwd=_HERE, env=environment, stderr=subprocess.PIPE, text=True
    ) as process:
        assert process.stderr is not None
        last = _show_progress(f"building {target.parent.name}", process.stderr)
    if process.returncode:
        raise AssetsError(f"{target.name} could not be built in {_HERE}:\n" + "\n".join(last))
    unfinished.replace(target)


def _link_flags(module: str, version: str) -> str:
    """Return flags that drop the symbols, and set the version of Kubernetes, which is otherwise v0.0.0."""
    if module != _KUBERNETES:
        return "-s -w"
    major, minor, _ = version.removeprefix("v").split(".", 2)
    values = {"gitVersion": version, "gitMajor": major, "gitMinor": minor}
    return " ".join(
        ["-s -w", *(f"-X k8s.io/component-base/version.{key}={value}" for key, value in values.items())]
    )


def _show_progress(what: str, lines: Iterable[str]) -> deque[str]:
    """Count the packages that Go lists as it compiles them, and return the last lines for an error."""
    terminal, last = sys.stderr.isatty(), deque[str](maxlen=_LINES_KEPT)
    started = shown = time.monotonic()
    say(what)
    for count, line in enumerate(lines, 1):
        last.append(line.rstrip())
        now = time.monotonic()
        if now - shown > (1 if terminal else _SECONDS_BETWEEN_LINES):
            shown = now
            text = f"{what}: {count} packages, {now - started:.0f} s"
            say(text, end="\r" if terminal else "\n")
    say(f"{what}: done in {time.monotonic() - started:.0f} s".ljust(70 * terminal))
    return last


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]), sys.argv[2:] or _SOURCES)
    except AssetsError as error:
        sys.exit(str(error))
