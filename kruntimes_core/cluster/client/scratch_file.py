"""A temporary file for secrets."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO


@contextmanager
def scratch_file() -> Iterator[tuple[IO[bytes], str]]:
    """Yield an unbuffered temporary file and its path.

    On Linux the file is in memory, because a container may have no writable folder.
    """
    if hasattr(os, "memfd_create"):
        with open(os.memfd_create("kruntimes"), "w+b", buffering=0) as file:
            yield file, f"/proc/self/fd/{file.fileno()}"
    else:
        with tempfile.NamedTemporaryFile(buffering=0) as named:
            yield named, named.name
