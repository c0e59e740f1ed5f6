"""The steps with which both the scheduler and the guard start, and how they report a defect."""

import os
from typing import TextIO

from kruntimes_core import __version__
from kruntimes_core.cluster.client.connection import Connection, ServerAwayError, try_connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.endpoints import Endpoints, ListenAddress
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.observability.log_writer import BackgroundWriter

NO_ELECTION = "placing Runs without an election: beside another scheduler, only --dry-run is safe"


def log_writer(errors: TextIO) -> BackgroundWriter | TextIO:
    """Return a writer for `errors` that does not block the loop, or `errors` itself if it has no descriptor.

    The writer uses a copy of the descriptor, because a plugin may close the original.
    """
    try:
        return BackgroundWriter(os.dup(errors.fileno()))
    except OSError, ValueError:  # no descriptor: a stream in memory
        return errors


async def try_once(transport: HttpTransport, connection: Connection, clock: Clock, log: Log) -> bool:
    """Try the connection, and raise `InputError` if the certificate, the credentials or the server are wrong.

    An outage is only logged, because the reflectors outlast it and show it on /readyz. A crash loop would add
    up to five minutes to it. Return whether the server was reached.
    """
    try:
        await try_connection(transport, connection, clock, patience_seconds=0)
    except ServerAwayError as error:
        log.warning(str(error), meanwhile="not ready, and trying again")
        return False
    return True


def say_started(connection: Connection, endpoints: Endpoints, log: Log, *, dry_run: bool = False) -> None:
    """Log the version, the API server, and each address on which the process listens."""
    log.info(
        "started",
        version=__version__,
        server=connection.server,
        origin=connection.origin,
        dry_run=dry_run or None,
    )
    for endpoint, (host, port) in sorted(endpoints.listening.items()):
        log.info("listening", endpoint=endpoint, address=ListenAddress(host, port, endpoint))


def first_defect(error: BaseException) -> BaseException:
    """Return the defect that ended the process. The other exceptions are its consequences."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
