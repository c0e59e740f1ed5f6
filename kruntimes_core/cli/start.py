"""Prepares the process's signals and streams, and then imports and runs `main`.

Importing `main` takes a tenth of a second. Ctrl-C during that time, or after `main` has ended, would show a
traceback. This module therefore imports almost nothing, and first makes Ctrl-C end the process quietly.
"""

import gc
import os
import signal
import sys

_INPUT, _OUTPUT, _ERRORS = range(3)
_BAD_INPUT = 2
_SIGNALLED = 128
_INIT_PID = 1
_YOUNG_OBJECTS = 50_000


def start() -> int:
    """Run the command with the arguments of the process, and return the exit code."""
    if sys.platform == "win32":
        # This check comes first, because the next steps already need the signals and descriptors of Unix.
        sys.stderr.write("error: on Windows, kruntimes needs WSL: install and run it there\n")
        return _BAD_INPUT
    _end_quietly()
    _open_own_streams()
    environment = dict(os.environ)
    # By default pydantic searches all installed distributions for pydantic plugins when it is imported. Then
    # a distribution with broken metadata, although it has nothing to do with kruntimes, would end every
    # command.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    # Imports make many objects and little garbage. With Python's 700, collections take a tenth of the start.
    gc.set_threshold(_YOUNG_OBJECTS)
    try:
        from kruntimes_core.cli.main import main
        from kruntimes_core.plugin_execution.fork_signals import ForkSignals
        from kruntimes_core.plugin_execution.process_end import ProcessEnd

        ForkSignals().install()
        end = ProcessEnd()
        _interrupt_by_exception()
        code = main(end=end, environment=environment)
        end.begin(code)
        return code
    except KeyboardInterrupt:
        return _SIGNALLED + signal.SIGINT
    except Exception as error:
        # `main` reports its own errors, but it cannot even be imported without the right click.
        if os.environ.get("KRUNTIMES_DEBUG"):
            raise
        shown = " ".join(f"{type(error).__name__}: {error}".split())
        sys.stderr.write(f"error: {shown}: run `pip check` to find a missing or replaced library\n")
        return _BAD_INPUT
    finally:
        _end_quietly()


def _open_own_streams() -> None:
    """Give the command a descriptor of its own for its output, and point descriptor 1 at standard error.

    This keeps tables and documents intact, whatever plugins, their libraries or their child processes print.
    The streams are new objects, because a plugin may close `sys.__stderr__`.
    """
    _open_closed_descriptors()
    output_copy = os.dup(_OUTPUT)
    for name, descriptor in (("stdout", output_copy), ("stderr", _ERRORS)):
        original = getattr(sys, name)
        if original is not None:
            original.flush()
            line_buffered = descriptor == _ERRORS or original.isatty()
            buffering = 1 if line_buffered else -1
            setattr(sys, name, open(descriptor, "w", buffering, original.encoding, closefd=False))  # noqa: SIM115
    os.dup2(_ERRORS, _OUTPUT)
    # A fork that outlives the command would keep the reader of the output waiting.
    os.register_at_fork(after_in_child=lambda: os.dup2(_ERRORS, output_copy, inheritable=False))


def _open_closed_descriptors() -> None:
    """Open closed standard descriptors on the null device, or the next file would take their number."""
    for descriptor in (_INPUT, _OUTPUT, _ERRORS):
        try:
            os.fstat(descriptor)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # the lowest free number, which is this one


def _end_quietly() -> None:
    """Let SIGINT end the process at once with 130, unless the caller ignores SIGINT (`nohup`, `&`).

    In a container the command may be the first process, for which the kernel ignores signals without a
    handler. So SIGTERM gets a handler too, which ends the process with 143. Otherwise a Pod would end only
    after its whole grace period.
    """
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, _exit_on_signal)
    if os.getpid() == _INIT_PID and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _exit_on_signal)


def _interrupt_by_exception() -> None:
    """Make SIGINT raise `KeyboardInterrupt` from now on, so that the command can clean up."""
    if signal.getsignal(signal.SIGINT) is _exit_on_signal:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def _exit_on_signal(number: int, _: object) -> None:
    os._exit(_SIGNALLED + number)
