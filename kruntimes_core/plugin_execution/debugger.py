"""Makes `breakpoint()` work in a plugin.

A plugin normally runs with a time limit, and its output is captured. At a breakpoint, the limit is lifted and
pdb gets the terminal until the user continues. Quitting pdb with `q` ends the command.
"""

import atexit
import inspect
import logging
import os
import pdb
import pkgutil
import signal
import sys
import termios
import traceback
from contextlib import ExitStack, suppress
from threading import Lock, Thread, current_thread, main_thread
from types import FrameType
from typing import Any, NoReturn, TextIO

from kruntimes_core.output.screen import Terminal
from kruntimes_core.plugin_execution.code_owners import CORE_PACKAGE, function_of, package_of
from kruntimes_core.plugin_execution.thread import lift_time_limit

_INPUT = 0
_OUTPUT = 1
_END_SECONDS = 10


class Breakpoints:
    """The breakpoints of one command. They share one pdb, so it remembers `b` and `display`."""

    def __init__(self, terminal: Terminal) -> None:
        streams = _terminal_streams()
        self._debugger = PluginDebugger(terminal, *streams) if streams is not None else None
        self._skipped: set[str] = set()

    def stop(self, frame: FrameType) -> None:
        """Stop in a frame.

        Without a terminal, only warn, because a forgotten breakpoint must not delay Runs.
        """
        location = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        if self._debugger is not None:
            self._debugger.enter(frame)
        elif location not in self._skipped:
            self._skipped.add(location)
            logging.getLogger("breakpoint").warning("skipped at %s: there is no terminal", location)


class PluginDebugger(pdb.Pdb):
    """Owns the terminal and the streams of `sys` from a breakpoint until `continue`."""

    def __init__(self, terminal: Terminal, keyboard: TextIO, screen: TextIO) -> None:
        # Signals belong to the command. Using `input` gives the prompt readline's history.
        super().__init__(stdin=keyboard, stdout=screen, nosigint=True)
        self.use_rawinput = True
        self._terminal = terminal
        self._undo_takeover: ExitStack | None = None
        self._quit = False
        self._prompt_lock = Lock()
        self._prompt_owner: Thread | None = None
        """The thread that has the prompt. Those of other profiles wait for it at their breakpoints."""

    def enter(self, frame: FrameType) -> None:
        """Stop at the next line of a frame, here or in the debugger that PYTHONBREAKPOINT specifies."""
        if self._quit:
            raise KeyboardInterrupt
        hook_name = os.environ.get("PYTHONBREAKPOINT", "")
        if hook_name in ("", "pdb.set_trace"):
            self._take_prompt()
            self.set_trace(frame)
        else:
            # Another debugger does not tell us when it continues, so it keeps the terminal.
            self._take_terminal()
            if _takes_frame(hook_name):
                # Without the frame, the debugger would stop in its caller, which is this method.
                sys.__breakpointhook__(frame=frame)
            else:
                sys.__breakpointhook__()

    def interaction(self, frame: FrameType | None, traceback: Any) -> None:
        """Show the prompt. Stepping out of the plugin into the scheduler resumes the command."""
        if not _in_plugin(frame):
            self.set_continue()
            return
        self._take_prompt()
        super().interaction(frame, traceback)
        if self._quit:
            _end_command()

    def set_continue(self) -> None:
        """Resume the plugin, give the terminal back, and let the next thread have the prompt."""
        super().set_continue()
        undo = self._undo_takeover
        self._undo_takeover = None
        if undo is not None:
            undo.close()
        if self._prompt_owner is current_thread():
            self._prompt_owner = None
            self._prompt_lock.release()

    def set_quit(self) -> None:
        """End the command as Ctrl-C does."""
        super().set_quit()
        self._quit = True

    def _take_prompt(self) -> None:
        """Wait until no other thread has the prompt, and then take the terminal."""
        if self._prompt_owner is not current_thread():
            lift_time_limit()
            self._prompt_lock.acquire()
            self._prompt_owner = current_thread()
        self._take_terminal()

    def _take_terminal(self) -> None:
        """Lift the time limit, stop the command from drawing, and give `sys` the terminal's streams."""
        lift_time_limit()
        if self._undo_takeover is None:
            self._undo_takeover = ExitStack()
            self._terminal.lend()
            self._undo_takeover.callback(self._terminal.take_back)
            self._undo_takeover.callback(
                vars(sys).update, stdin=sys.stdin, stdout=sys.stdout, stderr=sys.stderr
            )
            vars(sys).update(stdin=self.stdin, stdout=self.stdout, stderr=self.stdout)


def _takes_frame(hook_name: str) -> bool:
    """Return whether the function with this dotted name can be told where to stop, as ipdb's can."""
    try:
        return "frame" in inspect.signature(pkgutil.resolve_name(hook_name)).parameters
    except ImportError, AttributeError, TypeError, ValueError:
        # Python's own hook reports a name that it cannot use.
        return False


def _end_command() -> NoReturn:
    os.kill(os.getpid(), signal.SIGINT)
    # While the command runs, it would report any exception from here as an error of the plugin.
    if current_thread() is not main_thread():
        main_thread().join(_END_SECONDS)
    raise KeyboardInterrupt


def _in_plugin(innermost: FrameType | None) -> bool:
    """Return whether the stack has code from outside the standard library and the scheduler."""
    packages = {package_of(function_of(frame)[0]) for frame, _ in traceback.walk_stack(innermost)}
    return bool(packages - sys.stdlib_module_names - {CORE_PACKAGE})


def _terminal_streams() -> tuple[TextIO, TextIO] | None:
    """Open the terminal for input and output, or return None if there is no terminal.

    This works even if the standard streams are redirected, as when manifests come through a pipe.
    """
    keyboard = _INPUT
    screen = _OUTPUT
    if not (os.isatty(keyboard) and os.isatty(screen)):
        try:
            keyboard = screen = os.open(os.ctermid(), os.O_RDWR | os.O_NOCTTY)
        except OSError:
            return None
    # After Ctrl-C at the prompt, the process ends while readline has the echo switched off.
    atexit.register(_restore_terminal, keyboard, termios.tcgetattr(keyboard))
    return open(keyboard, closefd=False), open(screen, "w", 1, errors="backslashreplace", closefd=False)


def _restore_terminal(descriptor: int, modes: list[Any]) -> None:
    with suppress(termios.error):  # the terminal is gone
        termios.tcsetattr(descriptor, termios.TCSANOW, modes)
