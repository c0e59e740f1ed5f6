"""Parses the arguments of one command without running it."""

import shlex
from collections.abc import Iterable

import click

from kruntimes_core.cli.drain import drain
from kruntimes_core.cli.main import app
from kruntimes_core.cli.options import ClusterOptions
from kruntimes_core.cli.user_command import missing_options


def context_of(command: click.Command, arguments: Iterable[str], **options: bool) -> click.Context:
    """Return the context of a command with these arguments. Raises `click.UsageError` if it refuses them.

    The context gets the settings that it would inherit from `kruntimes`. click keeps the help option of a
    command's first context, so without them the command would refuse `-h` in all later tests.

    options: further arguments of `make_context`.
    """
    return command.make_context(command.name, list(arguments), **app.context_settings, **options)


def options_missing_under_drain(line: str) -> list[str]:
    """Return the options about which `kruntimes drain ... -- COMMAND` would warn."""
    given = context_of(drain, shlex.split(line)[2:], resilient_parsing=True).params
    cluster = ClusterOptions(given["kubeconfig"], given["context"])
    return missing_options(given["command"], cluster, given["namespace"])
