"""The process exits with the code of its work, even if an exit handler hangs."""

import subprocess
import sys
from pathlib import Path

PRELUDE = """
import atexit, signal, sys
from kruntimes_core.plugin_execution import process_end

end = process_end.ProcessEnd()
"""
HANGS = "process_end.GRACE_SECONDS = 0.5; atexit.register(signal.pause)"


def exit_code(*lines: str) -> int:
    program = "\n".join([PRELUDE, *lines])
    return subprocess.run([sys.executable, "-c", program], timeout=60, check=False).returncode


def test_the_last_exit_code_counts() -> None:
    assert exit_code(HANGS, "end.begin(0)", "end.begin(141)") == 141


def test_a_report_that_blocks_does_not_prevent_the_exit() -> None:
    assert exit_code(HANGS, "end.begin(2, lambda _: signal.pause())") == 2


def test_a_file_that_a_plugin_left_open_is_still_written(tmp_path: Path) -> None:
    file = tmp_path / "log"
    assert exit_code(f"sys.log = open({str(file)!r}, 'w')", "sys.log.write('kept')", "end.begin(0)") == 0
    assert file.read_text() == "kept"
