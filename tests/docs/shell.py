"""A reader's shell: an environment, what the page tells the reader to write, and commands that are run."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
import venv
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from selectors import EVENT_READ, DefaultSelector
from tempfile import TemporaryFile

from tests.docs.pages import ROOT

_MARK = "--- end of output ---"
_COMMAND_SECONDS = 180
CTRL_C = "kill -INT $!; cat <&3 > /dev/null"
_SECONDS = re.compile(r" in \d+\.\d+s\b")
# How long a Run of the tutorial's cluster has waited, in the output of `why` and `queue`.
_AGE = re.compile(r"(?<=run-0002 has been Pending for )\d+s|\b\d+s +(?=run-0002)")

# pip fetches nothing: what the packages of a page need is there already.
_PIP = {
    "PIP_NO_INDEX": "1",
    "PIP_NO_DEPS": "1",
    # The cache is the business of pip, and not of the page that leaves nothing behind.
    "PIP_NO_CACHE_DIR": "1",
    "PIP_NO_BUILD_ISOLATION": "0",
    "PIP_DISABLE_PIP_VERSION_CHECK": "1",
    "PIP_ROOT_USER_ACTION": "ignore",
}
# This profile of Hypothesis draws the same examples in every run, and has no time limits.
_PYTEST = {"PYTEST_ADDOPTS": "--hypothesis-profile=ci"}
_SHIMS = {"kruntimes": "kruntimes_core.cli", "pip": "pip"}
# What a checkout has for a reader who installs from it.
_CHECKOUT = (
    "LICENSE",
    "README.md",
    "conftest.py",
    "pyproject.toml",
    "kruntimes_core",
    "plugins",
    "docs/examples",
)


@dataclass(frozen=True, slots=True)
class Command:
    """A command as it is shown, and the output that is shown below it."""

    line: str
    shown: str

    @property
    def to_run(self) -> tuple[str, str]:
        """Line and output. If that ends with `^C`, the reader waits for the line above and presses Ctrl-C."""
        if not self.shown.endswith("\n^C\n"):
            return self.line, self.shown
        line, shown = Command(self.line, self.shown.removesuffix("^C\n")).to_start
        return f"{line}; {CTRL_C}", shown

    @property
    def to_start(self) -> tuple[str, str]:
        """Line and output. The reader waits for the last line shown; the command runs until `CTRL_C`."""
        last = shlex.quote(self.shown.splitlines()[-1])
        start = (
            f"exec 3< <(exec timeout --foreground {_COMMAND_SECONDS} {self.line.strip()} 2>&1 < /dev/null)"
        )
        return f"{start}; grep -Fx -m1 -B99 {last} <&3", self.shown


def commands(text: str) -> Iterator[Command]:
    """The commands of a console block: `$ ` begins one, `> ` goes on with it, the rest is output."""
    line, shown = "", ""
    for part in text.splitlines(keepends=True):
        if part.startswith("$ "):
            if line:
                yield Command(line, shown)
            line, shown = part[2:], ""
        elif part.startswith("> ") and not shown:
            line += part[2:]
        else:
            shown += part
    yield Command(line, shown)


class Shell:
    """A reader's folder, and what running commands in it prints."""

    def __init__(self, folder: Path, environment: dict[str, str]) -> None:
        self.folder = folder
        self._environment = {"HOME": str(folder), "LANG": "C.UTF-8", **_PIP, **_PYTEST, **environment}

    def run(self, lines: Iterable[str]) -> list[str]:
        """What each of these commands prints; see `typed`."""
        return typed(lines, self.folder, self._environment)


def typed(
    lines: Iterable[str], folder: Path, environment: Mapping[str, str], seconds: float = _COMMAND_SECONDS
) -> list[str]:
    """Run commands one after the other in one shell; gives what each printed, errors included.

    Raises `TimeoutError` for a command that takes more than `seconds`. All that the shell started is ended.
    """
    lines, printed = list(lines), bytearray()
    with TemporaryFile("w+") as script:
        # The status goes on from command to command, so that `echo $?` shows what the reader would see.
        script.writelines(f"{line}\nstatus=$?; echo '{_MARK}'; (exit $status)\n" for line in lines)
        script.seek(0)
        with subprocess.Popen(
            ["/bin/bash", "--noprofile", "--norc"],
            stdin=script,
            cwd=folder,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        ) as shell:
            try:
                _read_to_the_end(shell.stdout.fileno(), printed, seconds)
            except BaseException as error:  # also the time limit of the whole test, and Ctrl-C
                *done, unfinished = _outputs(printed)
                line = [*lines, "(something that was left in the background)"][len(done)]
                error.add_note(f"$ {line.rstrip()}\n{unfinished}")
                raise
            finally:
                # macOS reports EPERM if the group has only processes that have exited.
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(shell.pid, signal.SIGKILL)
    return _outputs(printed)[:-1]


def _read_to_the_end(pipe: int, printed: bytearray, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    with DefaultSelector() as selector:
        selector.register(pipe, EVENT_READ)
        while (left := deadline - time.monotonic()) > 0 and selector.select(left):
            ended, piece = printed.count(_MARK.encode()), os.read(pipe, 65_536)
            if not piece:
                return
            printed += piece
            if printed.count(_MARK.encode()) > ended:
                deadline = time.monotonic() + seconds
    raise TimeoutError(f"this command did not end within {seconds:g} s:")


def _outputs(printed: bytearray) -> list[str]:
    return printed.decode(errors="replace").split(f"{_MARK}\n")


def installed(folder: Path, examples: str = "docs/examples") -> Shell:
    """A reader who has installed kruntimes with the supplied plugins, and has the examples at this path."""
    _copy("docs/examples", folder / examples)
    library = _library(folder, lambda name: "kruntimes_example_" not in name)
    venv.create(folder / ".venv", symlinks=True)
    bin_folder = folder / ".venv" / "bin"
    (site,) = (folder / ".venv" / "lib").glob("python*/site-packages")
    # By site, which also follows the links of packages that are installed as editable.
    (site / "library.pth").write_text(f"import site; site.addsitedir({str(library)!r})\n")
    for name, module in _SHIMS.items():
        shim = bin_folder / name
        shim.write_text(f'#!/bin/sh\nexec {bin_folder}/python -m {module} "$@"\n')
        shim.chmod(0o755)
    return Shell(folder, {"PATH": f"{bin_folder}:{os.environ['PATH']}"})


def newcomer(folder: Path) -> Shell:
    """A reader whose home has a checkout, as `kruntimes`, and who has nothing of it installed."""
    for name in _CHECKOUT:
        _copy(name, folder / "kruntimes" / name)
    library = _library(folder, lambda name: "kruntimes" not in name)
    bin_folder, session = (folder / ".library" / name for name in (".bin", ".session"))
    for made in (bin_folder, session):
        made.mkdir(mode=0o700)
    (bin_folder / "python3").write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} "$@"\n')
    (bin_folder / "python3").chmod(0o755)
    return Shell(
        folder,
        {
            "PATH": f"{bin_folder}:{os.defpath}",
            "PYTHONPATH": str(library),
            "XDG_RUNTIME_DIR": str(session),
        },
    )


def writing(name: str, text: str) -> str:
    """The command that writes a file as the reader is told to."""
    return f"mkdir -p {Path(name).parent} && cat > {name} << '{_MARK}'\n{text}{_MARK}"


def _copy(name: str, to: Path) -> None:
    source = ROOT / name
    to.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, to, ignore=shutil.ignore_patterns("__pycache__", "*.egg-info", "dist", ".*"))
    else:
        shutil.copy(source, to)


def _library(folder: Path, wanted: Callable[[str], bool]) -> Path:
    """The packages of the environment that runs the tests, without some."""
    # Under another name hypothesis takes the packages for the reader's code, and parses all of them.
    library = folder / ".library" / "site-packages"
    library.mkdir(parents=True)
    for package in Path(sysconfig.get_paths()["purelib"]).iterdir():
        if wanted(package.name):
            (library / package.name).symlink_to(package)
    return library


def alike(shown: str, printed: str) -> bool:
    """Whether an output is as shown. Durations may differ.

    A line `...` stands for any lines, and ` ...` at the end of a line for the rest of that line.
    """
    parts = [re.escape(_plain(part)) for part in re.split(r"^\.\.\.$\n?", shown, flags=re.MULTILINE)]
    pattern = "(?s:.*)".join(parts).replace(re.escape(" ...\n"), " .*\n")
    return re.fullmatch(pattern, _plain(printed)) is not None


def _plain(text: str) -> str:
    lines = [_AGE.sub("AGE", _SECONDS.sub(" in 0.01s", line.rstrip())) for line in text.splitlines()]
    return "".join(f"{line}\n" for line in lines)
