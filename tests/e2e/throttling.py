"""Gives a scheduler only the CPU that the chart requests."""

import signal
import threading
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def tenth_of_a_core(scheduler):
    """Stop the process, again and again, for nine times the CPU time that it has just used."""
    done = threading.Event()

    def used_seconds():
        return int(Path(f"/proc/{scheduler.pid}/schedstat").read_text().split()[0]) / 1e9

    def throttle():
        used = used_seconds()
        while not done.wait(0.01):
            scheduler.send(signal.SIGSTOP)
            before, used = used, used_seconds()
            done.wait(9 * (used - before))
            scheduler.send(signal.SIGCONT)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
