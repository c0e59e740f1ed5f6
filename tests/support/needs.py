"""Marks for tests that need what some systems lack. Each probes for it, and gives the reason."""

import fcntl
import socket
from importlib.util import find_spec
from pathlib import Path

import pytest


def _listens_on(address: str) -> bool:
    try:
        socket.create_server((address, 0)).close()
    except OSError:
        return False
    return True


def _needs(what: str, present: bool) -> pytest.MarkDecorator:
    return pytest.mark.skipif(not present, reason=f"this system lacks {what}")


CEL = _needs("a wheel of common-expression-language", find_spec("cel") is not None)
DEV_FULL = _needs("/dev/full", Path("/dev/full").is_char_device())
PIPE_SIZE = _needs("F_SETPIPE_SZ", hasattr(fcntl, "F_SETPIPE_SZ"))
PROC = _needs("the /proc of Linux", Path("/proc/self/statm").exists())
SECOND_LOOPBACK = _needs("the address 127.0.0.2", _listens_on("127.0.0.2"))
