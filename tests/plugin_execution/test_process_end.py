"""However long Python takes to shut down, the process exits with the code of its work."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="elsewhere the last resort is a signal")

PRELUDE = """
import atexit, ctypes, os, signal, sys
from kruntimes_core.plugin_execution import process_end

def when_python_frees_its_objects(action):
    sys.last = type("Last", (), {"__del__": lambda _: action()})()

end = process_end.ProcessEnd()
"""
LIMIT = 2
SOONER = f"process_end.LAST_RESORT_SECONDS = {LIMIT}"
NEVER_ENDS = "when_python_frees_its_objects(signal.pause)"


def program(*lines: str) -> list[str]:
    return [sys.executable, "-c", "\n".join([PRELUDE, *lines])]


def exit_code(*lines: str) -> int:
    return subprocess.run(program(*lines), timeout=60, check=False).returncode


@pytest.mark.parametrize("code", [0, 1])
def test_a_shutdown_that_outlasts_the_limit_keeps_the_exit_code(code: int) -> None:
    assert exit_code(SOONER, NEVER_ENDS, f"end.begin({code})", "sys.exit(99)") == code


def test_c_code_that_blocks_with_the_interpreter_lock_is_ended_with_the_exit_code() -> None:
    assert exit_code(SOONER, "atexit.register(ctypes.PyDLL(None).pause)", "end.begin(1)") == 1


def test_the_last_exit_code_counts() -> None:
    # The pause puts the expiry of the first timer before that of the second.
    calls = ("end.begin(0)", "process_end.time.sleep(0.1)", "end.begin(141)")
    assert exit_code(SOONER, NEVER_ENDS, *calls) == 141


def test_a_process_that_is_stopped_beyond_the_limit_keeps_the_exit_code() -> None:
    stop = "when_python_frees_its_objects(lambda stop=signal.raise_signal, how=signal.SIGSTOP: stop(how))"
    with subprocess.Popen(program(SOONER, stop, "end.begin(1)", "sys.exit(1)")) as process:
        assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        time.sleep(LIMIT + 0.1)
        process.send_signal(signal.SIGCONT)
        assert process.wait(60) == 1


def test_a_file_that_a_plugin_left_open_is_still_written(tmp_path: Path) -> None:
    file = tmp_path / "log"
    assert exit_code(f"sys.log = open({str(file)!r}, 'w')", "sys.log.write('kept')", "end.begin(0)") == 0
    assert file.read_text() == "kept"
