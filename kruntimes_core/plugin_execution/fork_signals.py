"""Keeps the signals of a plugin's fork, such as a worker of `multiprocessing`, away from the scheduler.

A fork inherits the handlers of the event loop, and the descriptor by which they wake the loop. So SIGTERM for
a worker, which every `with Pool()` sends, would stop the scheduler and leave the worker running.
"""

import os
import signal
import threading

_HANDLED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR2)


class ForkSignals:
    """Gives each fork of this process the signal handlers that Python starts with."""

    def __init__(self) -> None:
        self._in_scheduler = True
        self._per_thread = threading.local()

    def install(self) -> None:
        """Reset the signal handlers in each fork from now on. Python cannot undo this."""
        os.register_at_fork(before=self._block, after_in_parent=self._unblock, after_in_child=self._reset)

    def _block(self) -> None:
        # The parent may send a signal before the child has run its first line.
        self._per_thread.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _HANDLED_SIGNALS)

    def _unblock(self) -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, self._per_thread.mask)

    def _reset(self) -> None:
        if self._in_scheduler:  # the fork of a fork inherits the plugin's own handlers
            self._in_scheduler = False
            signal.set_wakeup_fd(-1)
            for number in _HANDLED_SIGNALS:
                default = signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL
                if callable(signal.getsignal(number)):
                    signal.signal(number, default)
        self._unblock()
