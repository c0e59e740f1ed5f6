"""A signal during the start or the exit of the process causes no traceback."""

import os
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from kruntimes_core import __version__

# In the place of click, which is the first that `main` imports.
INTERRUPTED = "import signal\nsignal.raise_signal(signal.{name})\nraise SystemExit(7)\n"
CONSOLE_SCRIPT = "import sys\nfrom kruntimes_core.cli.start import start\n{before}\nsys.exit(start())\n"
IGNORE = partial(signal.signal, signal.SIGINT, signal.SIG_IGN)


def ended(folder: Path, *command: str, ignore: bool = False) -> tuple[int, str, str]:
    """Code, output and errors of a Python that finds modules in `folder` first."""
    done = subprocess.run(
        [sys.executable, *command],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "PYTHONPATH": os.pathsep.join((str(folder), os.environ.get("PYTHONPATH", "")))},
        preexec_fn=IGNORE if ignore else None,
        timeout=50,
    )
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize("command", [("-m", "kruntimes_core.cli"), ("-c", CONSOLE_SCRIPT.format(before=""))])
def test_ctrl_c_while_the_command_is_imported_ends_it_quietly(
    tmp_path: Path, command: tuple[str, str]
) -> None:
    (tmp_path / "click.py").write_text(INTERRUPTED.format(name="SIGINT"))
    assert ended(tmp_path, *command, "version") == (130, "", "")


def test_sigint_stays_ignored_if_the_parent_process_ignored_it(tmp_path: Path) -> None:
    """A shell starts a background job (`&`) this way."""
    (tmp_path / "click.py").write_text(INTERRUPTED.format(name="SIGINT"))
    assert ended(tmp_path, "-m", "kruntimes_core.cli", "version", ignore=True) == (7, "", "")


def test_ctrl_c_after_the_last_line_ends_it_quietly(tmp_path: Path) -> None:
    late = "import atexit, signal; atexit.register(signal.raise_signal, signal.SIGINT)"
    code, shown, said = ended(tmp_path, "-c", CONSOLE_SCRIPT.format(before=late), "--version")
    assert (code, shown, said) == (130, f"kruntimes {__version__}\n", "")


@pytest.mark.parametrize(("pid", "code"), [(1, 143), (2, -signal.SIGTERM)])
def test_sigterm_during_startup_ends_the_process_even_as_pid_1(tmp_path: Path, pid: int, code: int) -> None:
    """The kernel ends any other process on SIGTERM, but drops the signal for a PID 1 without a handler."""
    (tmp_path / "click.py").write_text(INTERRUPTED.format(name="SIGTERM"))
    as_pid = f"import os; os.getpid = lambda: {pid}"
    assert ended(tmp_path, "-c", CONSOLE_SCRIPT.format(before=as_pid)) == (code, "", "")


@pytest.mark.parametrize("argument", ["--help", "version"])
def test_native_windows_is_told_to_use_wsl(tmp_path: Path, argument: str) -> None:
    as_windows = "import os; del os.register_at_fork; sys.platform = 'win32'"
    code, shown, said = ended(tmp_path, "-c", CONSOLE_SCRIPT.format(before=as_windows), argument)
    assert (code, shown) == (2, "")
    assert said == "error: on Windows, kruntimes needs WSL: install and run it there\n"


def test_no_slow_module_is_imported_before_the_signal_handlers_are_set(tmp_path: Path) -> None:
    program = (
        "import sys\n"
        "of_python = set(sys.modules)\n"
        "import kruntimes_core.cli.start\n"
        "print(sorted({'click', 'pluggy', 'typing', 're', 'pathlib'} & (set(sys.modules) - of_python)))\n"
    )
    assert ended(tmp_path, "-c", program) == (0, "[]\n", "")
