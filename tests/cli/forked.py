"""Runs `kruntimes plan` in a fork of a process that has already imported the command.

Imports take most of the time of a short plan. The parent imports only what the command itself imports before
it loads any plugin. Each fork has its own arguments, environment, folder and pipes, loads the plugins, and
ends like any Python process. A test of the start itself, or of hash seeds, needs `run_command` instead.
"""

import atexit
import contextlib
import gc
import importlib
import json
import os
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

_SECONDS = 50
_IMPORTED = (
    "cli.main",
    "cli.plan",
    "cli.plan_output",
    "cli.planning",
    "engine.engine",
    "explanation",
    "framework.configuration",
    "planner.changed_input",
    "planner.manifest_reader",
    "planner.planner",
    "planner.sources",
)
_SENDING = threading.Lock()


def run_forked(
    command: Sequence[str | Path], environment: Mapping[str, str]
) -> subprocess.CompletedProcess[str]:
    """Like `subprocess.run`, this waits until the command has ended and nobody keeps its output open."""
    arguments = [str(one) for one in command]
    readers, writers = zip(*(os.pipe() for _ in range(3)), strict=True)
    with tempfile.TemporaryFile("w+") as request, _SENDING:
        json.dump([arguments, dict(environment), str(Path.cwd())], request)
        request.seek(0)
        socket.send_fds(_parent(), [b"."], [request.fileno(), *writers])
    for writer in writers:
        os.close(writer)
    out, errors, code = _read_to_the_end(readers, arguments)
    return subprocess.CompletedProcess(arguments, int(code), out, errors)


def _read_to_the_end(readers: Sequence[int], arguments: list[str]) -> list[str]:
    read = {reader: bytearray() for reader in readers}
    deadline = time.monotonic() + _SECONDS
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for reader in readers:
            stack.callback(os.close, reader)
            selector.register(reader, selectors.EVENT_READ)
        while selector.get_map():
            if (left := deadline - time.monotonic()) <= 0:
                raise subprocess.TimeoutExpired(arguments, _SECONDS)
            for key, _ in selector.select(left):
                read[key.fd] += (data := os.read(key.fd, 65_536))
                if not data:
                    selector.unregister(key.fd)
    return [data.decode() for data in read.values()]


@cache
def _parent() -> socket.socket:
    """Start the process that forks. It ends when this socket is closed."""
    ours, theirs = socket.socketpair()
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-P", __file__, str(theirs.fileno())],
            env={**os.environ, "PYTHONPATH": "", "PYTHONIOENCODING": "utf-8"},
            pass_fds=[theirs.fileno()],
            stdin=subprocess.DEVNULL,
            # Pipes, because the forks inherit the streams of `sys`, which remember their kind of file.
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
    atexit.register(lambda: (ours.close(), process.communicate()))
    assert ours.recv(1), process.communicate()[0]
    return ours


def _serve(requests: socket.socket) -> None:
    """Fork for each request. This returns only in a fork that is ready to run the command."""
    requests.send(b".")
    while descriptors := socket.recv_fds(requests, 1, 4)[1]:
        if os.fork() == 0:
            requests.close()
            # `recv_fds` has imported it, and the command would not have.
            del sys.modules["array"]
            _become_the_command(*descriptors)
            return
        for descriptor in descriptors:
            os.close(descriptor)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    os._exit(0)


def _become_the_command(request: int, out: int, errors: int, code: int) -> None:
    """Fork once more: one process reports the exit code of the other, which returns from here."""
    if command := os.fork():
        signal.signal(signal.SIGALRM, lambda *_: os.kill(command, signal.SIGKILL))
        signal.alarm(_SECONDS + 1)
        os.write(code, b"%d" % os.waitstatus_to_exitcode(os.waitpid(command, 0)[1]))
        os._exit(0)
    with os.fdopen(request) as file:
        sys.argv[:], environment, folder = json.load(file)
    os.dup2(out, 1)
    os.dup2(errors, 2)
    for descriptor in (out, errors, code):
        os.close(descriptor)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.path[:0] = environment["PYTHONPATH"].split(os.pathsep)


if __name__ == "__main__":
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    for module in _IMPORTED:
        importlib.import_module(f"kruntimes_core.{module}")
    from kruntimes_core.cli.start import start

    # Otherwise the collector of each fork would touch, and so copy, all memory of the parent.
    gc.freeze()
    _serve(socket.socket(fileno=int(sys.argv[1])))
    sys.exit(start())
