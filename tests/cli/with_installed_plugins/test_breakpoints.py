"""`breakpoint()` in a plugin, on a real terminal."""

import json
import os
import pty
import shlex
import signal
import subprocess
import termios
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from devcluster import Stream, environment, plain
from realcluster.scheduler import COMMAND

EXAMPLE = Path(__file__).parents[3] / "docs/examples/first-plan.yaml"
RULE = """\
import os, threading, time
from kruntimes_core import hookimpl
@hookimpl
def filter(pod):
    while os.path.exists("hold"): time.sleep(0.01)
    if pod.name == "py-0" and not os.path.exists("enough"):
        breakpoint()
        open("enough", "w").close()
"""
PROMPT, CURSOR_OFF, CURSOR_ON = "(Pdb) ", "\x1b[?25l", "\x1b[?25h"


class Session:
    """A command with the rule, and its controlling terminal."""

    def __init__(self, folder: Path, line: str, ended: ExitStack) -> None:
        self.keys, theirs = pty.openpty()
        ended.callback(os.close, self.keys)
        self.process = subprocess.Popen(
            # The first terminal that the leader of a session opens becomes its own.
            [
                "/bin/sh",
                "-c",
                f"exec <{os.ttyname(theirs)}; exec {shlex.quote(str(COMMAND))} {line} --plugin rule.py",
            ],
            stdout=theirs,
            stderr=theirs,
            cwd=folder,
            env=environment(folder, TERM="xterm"),
            start_new_session=True,
            # Tests that run in the background inherit that SIGINT is ignored.
            preexec_fn=partial(signal.signal, signal.SIGINT, signal.SIG_DFL),
        )
        ended.callback(self.process.wait)
        ended.callback(self.process.kill)
        os.close(theirs)
        self.screen = Stream(os.dup(self.keys))
        self._prompts = 0

    def type(self, keys: str) -> str:
        """Type at the next prompt. Returns what was shown between the former prompt and this one."""
        self._prompts += 1
        shown = self.screen.wait(lambda text: text.count(PROMPT) == self._prompts)
        os.write(self.keys, keys.encode())
        return shown.split(PROMPT)[-2]

    def end(self) -> tuple[int, str]:
        """The exit code, and what came after the last prompt. The terminal must be as it was."""
        shown = self.screen.whole()
        assert termios.tcgetattr(self.keys)[3] & termios.ECHO
        assert shown.rfind(CURSOR_ON) >= shown.rfind(CURSOR_OFF)
        return self.process.wait(), plain(shown.rpartition(PROMPT)[2]).strip()


Start = Callable[[str], Session]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    (tmp_path / "rule.py").write_text(RULE)
    with ExitStack() as ended:
        yield lambda line: Session(tmp_path, line, ended)


def test_a_breakpoint_hides_the_progress_bar_and_q_ends_the_plan(start: Start, tmp_path: Path) -> None:
    (tmp_path / "hold").touch()
    session = start(f"plan -f {shlex.quote(str(EXAMPLE))}")
    session.screen.wait(lambda text: "planning" in text)
    (tmp_path / "hold").unlink()
    first = session.type("print(pod.name, threading.current_thread().debugged)\n")
    assert "planning" not in first.rpartition(CURSOR_ON)[2]
    assert plain(session.type("q\n")).endswith("\npy-0 True\n")
    assert session.end() == (130, "q")
    assert not (tmp_path / "enough").exists()


@pytest.mark.parametrize(("key", "echo"), [("\x03", "^C"), ("\x04", "^D")], ids=["Ctrl-C", "Ctrl-D"])
def test_a_control_key_ends_a_plan(start: Start, key: str, echo: str) -> None:
    session = start(f"plan -f {shlex.quote(str(EXAMPLE))}")
    session.type(key)
    assert session.end() in ((130, ""), (130, echo))


def test_debugging_with_redirected_input_and_output_leaves_the_json_valid(
    start: Start, tmp_path: Path
) -> None:
    session = start(f"plan -f - -o json <{shlex.quote(str(EXAMPLE))} >plan.json")
    assert "rule.py(" in session.type("r\n")
    assert "--Return--" in session.type("n\n")
    assert session.end() == (1, "n")
    assert json.loads((tmp_path / "plan.json").read_text())["decisions"][0]["pod"] == "py-1"


def test_the_overview_of_dev_pauses_until_the_debugger_continues(start: Start) -> None:
    session = start("dev --demo")
    # The time of several pictures, in which the demo creates more Runs.
    first = session.type("time.sleep(1)\n")
    assert first.rfind(CURSOR_ON) >= first.rfind(CURSOR_OFF)
    assert plain(session.type("c\n")) == "time.sleep(1)\n"
    session.screen.wait(lambda text: "LATEST DECISIONS" in text.rpartition(PROMPT)[2])


def test_q_ends_dev_with_its_summary_alone(start: Start, tmp_path: Path) -> None:
    session = start("dev --runs 3 --pods 1 --no-table")
    session.type("q\n")
    code, rest = session.end()
    assert (code, rest.partition(" in ")[0]) == (0, "q\n3 Runs: 3 not ended; 0 placements")
    assert not list(tmp_path.rglob("*.kubeconfig"))


def test_ctrl_c_ends_dev_at_a_breakpoint_in_the_reload_of_a_plugin_file(start: Start, tmp_path: Path) -> None:
    session = start("dev")
    session.screen.wait(lambda text: "no Runs yet" in text)
    (tmp_path / "rule.py").write_text("breakpoint()\n" + RULE)
    assert "no Runs yet" not in session.type("\x03").rpartition(CURSOR_ON)[2]
    assert session.end()[0] == 0


def test_without_a_terminal_a_breakpoint_is_named_once(tmp_path: Path) -> None:
    (tmp_path / "rule.py").write_text(RULE.replace('pod.name == "py-0" and', "True or"))
    done = subprocess.run(
        [COMMAND, "plan", "-f", EXAMPLE, "-o", "json", "--plugin", "rule.py"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )
    assert done.returncode == 1
    assert done.stderr == f"warning from breakpoint: skipped at {tmp_path}/rule.py:7: there is no terminal\n"


TWO_THREADS = """\
import threading, time
from kruntimes_core import hookimpl
def second():
    breakpoint()
    pass
other = threading.Thread(target=second)
@hookimpl
def filter(pod):
    if other.ident is None:
        breakpoint()
        other.join()
"""


def test_a_second_thread_stops_only_after_the_first_continues(start: Start, tmp_path: Path) -> None:
    (tmp_path / "rule.py").write_text(TWO_THREADS)
    session = start(f"plan -f {shlex.quote(str(EXAMPLE))}")
    assert "filter()" in session.type("other.start(); time.sleep(0.3)\n")
    assert "second()" not in session.type("c\n")
    assert "second()" in session.type("c\n")
    assert session.end()[0] == 1


OTHER_DEBUGGER = """\
import sys
def like_ipdb(frame=None, context=None):
    print("stopped in", (frame or sys._getframe(1)).f_code.co_name)
def without_frame():
    print("stopped somewhere")
"""


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("other.like_ipdb", "stopped in filter"),
        ("other.without_frame", "stopped somewhere"),
        ("other.missing", "Ignoring unimportable $PYTHONBREAKPOINT"),
        ("missing.set_trace", "Ignoring unimportable $PYTHONBREAKPOINT"),
    ],
)
def test_another_debugger_gets_the_frame_of_the_hook_if_it_takes_one(
    start: Start, tmp_path: Path, name: str, expected: str
) -> None:
    (tmp_path / "other.py").write_text(OTHER_DEBUGGER)
    (tmp_path / "rule.py").write_text(f"{RULE}os.environ['PYTHONBREAKPOINT'] = {name!r}\n")
    _, shown = start(f"plan -f {shlex.quote(str(EXAMPLE))}").end()
    assert expected in shown
    assert (tmp_path / "enough").exists()
