"""Assembles the guard's process from its options, and runs it until a signal stops it."""

import asyncio
import os
import signal
from functools import partial
from pathlib import Path
from random import Random
from typing import TextIO

from prometheus_client import CollectorRegistry, ProcessCollector

from kruntimes_core import __version__
from kruntimes_core.cluster.client.connection import connect
from kruntimes_core.cluster.client.connection_pool import ATTEMPTS, silence_seconds_for
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.clock import Clock, SystemClock
from kruntimes_core.cluster.guard.guard import Guard
from kruntimes_core.cluster.guard.webhook import Webhook
from kruntimes_core.cluster.observability.endpoints import Endpoints, parse_address
from kruntimes_core.cluster.observability.http_server import BoundedServer, RequestProblems
from kruntimes_core.cluster.observability.log import Format, Log, RareWarning, log_loop_problems
from kruntimes_core.cluster.observability.log_writer import BackgroundWriter
from kruntimes_core.cluster.observability.metrics import encoder_for
from kruntimes_core.model.messages import InputError
from kruntimes_core.server.options import GuardOptions
from kruntimes_core.server.process_setup import allow_descriptors, run_loop, stop_on_signals
from kruntimes_core.server.startup import first_defect, log_writer, say_started, try_once

_WEBHOOK_CONNECTIONS = 512
"""Each waiting request needs two connections, and `kubectl drain` evicts all Pods of a node at once."""
_API_CONNECTIONS = 128
"""The connections to the API server, not counting the two watches of each namespace.

Several namespaces may each use all their `NamespacePermits` at the same time.
"""
_SILENCE_SECONDS = 120.0
"""How long a connection to the webhook may be idle before the guard closes it.

This is longer than the 90 s for which Go keeps one, because a request fails if its connection has just
closed.
"""


def serve_guard(options: GuardOptions, errors: TextIO) -> None:
    """Run the guard, with its log on `errors`. Raise `InputError` if it cannot start."""
    clock = SystemClock()
    writer = log_writer(errors)
    try:
        log = Log(writer, clock, options.verbosity, Format(options.log_format))
        run_loop(_serve(options, clock, log))
    except BaseExceptionGroup as group:
        raise first_defect(group) from group
    finally:
        if isinstance(writer, BackgroundWriter):
            writer.close()


async def _serve(options: GuardOptions, clock: Clock, log: Log) -> None:
    """Connect to the API server, open the guard's ports, and serve until a signal arrives."""
    address = parse_address(options.webhook_bind_address, "--webhook-bind-address")
    if address is None:
        raise InputError("--webhook-bind-address cannot be switched off: write host:port or :port")
    probes = parse_address(options.health_probe_bind_address, "--health-probe-bind-address")
    metrics = parse_address(options.metrics_bind_address, "--metrics-bind-address")
    webhook = Webhook(Path(options.cert_dir), Path(options.path_secret_file), RareWarning(log, clock))
    connection = await connect(options.kubeconfig, options.context, os.environ, clock, "guard")
    log_loop_problems(asyncio.get_running_loop(), log, clock)
    connections = _API_CONNECTIONS + 2 * max(len(options.namespaces), 1)
    allow_descriptors(_WEBHOOK_CONNECTIONS + connections * ATTEMPTS)
    async with HttpTransport(
        connection,
        user_agent=f"kruntimes-guard/{__version__}",
        connections=connections,
        silence_seconds=silence_seconds_for(len(options.namespaces)),
    ) as transport:
        await try_once(transport, connection, clock, log)
        guard = Guard(transport, clock, log, Random(), options.namespaces, options.time_limit)  # noqa: S311
        problems = RequestProblems(log, clock)
        endpoints = Endpoints(
            alive=guard.alive, ready=guard.ready, metrics=partial(_encode_metrics, guard), problems=problems
        )
        respond = partial(webhook.respond, guard.admission)
        server = BoundedServer(
            respond, problems, connections=_WEBHOOK_CONNECTIONS, silence_seconds=_SILENCE_SECONDS
        )
        try:
            await endpoints.open(probes, metrics)
            await endpoints.serve(address, ("webhook",), server, webhook.tls)
            say_started(connection, endpoints, log)
            await _run_until_signal(guard, log)
        finally:
            guard.admission.stopping = True
            await endpoints.close()
    log.info("stopped")


async def _run_until_signal(guard: Guard, log: Log) -> None:
    async with asyncio.TaskGroup() as group:
        running = group.create_task(guard.run())

        def stop(number: signal.Signals) -> None:
            log.info("stopping", signal=number.name)
            running.cancel()

        stop_on_signals(stop, signal.SIGTERM, signal.SIGINT)


def _encode_metrics(guard: Guard, accept: str) -> tuple[bytes, str]:
    """Encode the guard's metrics for an Accept header, and return them with their content type."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(guard)
    ProcessCollector(registry=registry)
    encode, content_type = encoder_for(accept)
    return encode(registry), content_type
