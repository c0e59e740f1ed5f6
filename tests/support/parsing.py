"""Parses the arguments of one command without running it."""

import shlex
from collections.abc import Iterable, Mapping, Sequence

import click

from kruntimes_core.cli.command_pin import Pin
from kruntimes_core.cli.command_target import check_target
from kruntimes_core.cli.drain import drain
from kruntimes_core.cli.main import app
from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.kubeconfig import existing_files, read_context
from kruntimes_core.cluster.scaling.state import Runtime
from kruntimes_core.model.messages import InputError


def context_of(command: click.Command, arguments: Iterable[str], **options: bool) -> click.Context:
    """Return the context of a command with these arguments. Raises `click.UsageError` if it refuses them.

    The context gets the settings that it would inherit from `kruntimes`. click keeps the help option of a
    command's first context, so without them the command would refuse `-h` in all later tests.

    options: further arguments of `make_context`.
    """
    return command.make_context(command.name, list(arguments), **app.context_settings, **options)


def refusal_of_drain(
    line: str, environment: Mapping[str, str], runtimes: Sequence[Runtime] = ()
) -> str | None:
    """Return why `kruntimes drain ... -- COMMAND` refuses its command, or None if it does not."""
    given = context_of(drain, shlex.split(line)[2:], resilient_parsing=True).params
    try:
        check_target(
            given["command"], pin_of_drain(line, environment), given["runtimes"] or (), lambda: runtimes
        )
    except InputError as error:
        return str(error)
    return None


def pin_of_drain(line: str, environment: Mapping[str, str]) -> Pin:
    """Return the pin of a line of `kruntimes drain`. Without a kubeconfig, it runs as in a Pod."""
    given = context_of(drain, shlex.split(line)[2:], resilient_parsing=True).params
    context = None
    if given["kubeconfig"] or "KUBECONFIG" in environment:
        context = read_context(existing_files(given["kubeconfig"], environment), given["context"])
    connection = Connection(
        server=context.server if context else "https://10.0.0.1:443",
        credentials=None,
        origin="",
        context=context,
        namespace=context.fields.get("namespace") if context else "of-the-pod",
    )
    everywhere = given["all_namespaces"] or given["nodes"]
    namespace = None if everywhere else given["namespace"] or connection.namespace or "default"
    return Pin(connection=connection, namespace=namespace, environment=environment)
