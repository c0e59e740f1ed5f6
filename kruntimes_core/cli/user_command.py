"""The command that a user gives to `drain`, as a child process that runs as it would under `env`.

It stays in our process group, so it can use the terminal, and gets Ctrl-C directly. Only a signal that was
sent to `drain` alone must be passed on, because tools such as Helm skip their cleanup at a second signal.
"""

import asyncio
import errno
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

_POLL_SECONDS = 0.05


class UserCommand:
    """A `UserChange` that runs a program with its arguments."""

    def __init__(
        self,
        words: Sequence[str],
        environment: Mapping[str, str],
        say: Callable[[str], None],
        context_change: Callable[[], str | None],
    ) -> None:
        self._words = words
        self._environment = environment
        self._say = say
        self.context_change = context_change
        self._child: subprocess.Popen[bytes] | None = None
        self._bystander = _Bystander()
        self._unsent_signals: list[int] = []

    async def run(self) -> str | None:
        """Run the program to its end. Return how it failed, or None if it succeeded."""
        # Do not print the arguments, which may contain secrets.
        self._say(f"the Pods are empty: running {shlex.quote(self._words[0])}")
        try:
            self._child = self._start(self._words)
        except OSError as error:
            return f"could not be started ({error.strerror})"
        # The bystander starts second, so that no signal reaches it without reaching the program.
        self._bystander.start()
        try:
            while (code := self._child.poll()) is None:
                await asyncio.sleep(_POLL_SECONDS)
        finally:
            self._child = None
            self._bystander.end()
        if code < 0:
            return f"was ended by signal {-code}"
        return f"failed with exit code {code}" if code else None

    def signalled(self, number: int, repeated: bool) -> None:
        """Pass on a signal that `drain` got, unless it repeats the last one or the program has got it too."""
        reached = False
        if self._child is not None and self._child.poll() is None:
            # Some programs, such as `timeout`, leave the group.
            reached = self._bystander.end() == -number and os.getpgid(self._child.pid) == os.getpgrp()
            self._bystander.start()
        if not (reached or repeated):
            self._unsent_signals.append(number)
            self.interrupt()

    def interrupt(self) -> None:
        """Send the program the signals that it has missed, also those that came just before its start."""
        while self._child is not None and self._unsent_signals:
            self._child.send_signal(self._unsent_signals.pop(0))

    def _start(self, words: Sequence[str]) -> subprocess.Popen[bytes]:
        try:
            # Descriptor 1 leads to standard error here, so the child gets our real output explicitly. Python
            # opens its own descriptors as not inheritable, so the child gets only those of the user.
            return subprocess.Popen(words, stdout=sys.stdout, close_fds=False, env=self._environment)  # noqa: S603
        except OSError as error:
            if error.errno != errno.ENOEXEC:
                raise
            # As `env` does with a script that has no `#!` line.
            return self._start(["/bin/sh", shutil.which(words[0]) or words[0], *words[1:]])


class _Bystander:
    """An idle process in our process group. If a signal ends it, that signal was sent to the whole group.

    A signal itself does not tell its receiver whether others have got it too.
    """

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        # Without a bystander, every signal is passed on.
        with suppress(OSError):
            self._process = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)  # noqa: S607

    def end(self) -> int:
        """End the process by closing its input. Return minus the number of a signal that it got, or 0."""
        process = self._process
        self._process = None
        if process is None:
            return 0
        # Ctrl-Z may have stopped it.
        process.send_signal(signal.SIGCONT)
        process.communicate()
        return process.returncode
