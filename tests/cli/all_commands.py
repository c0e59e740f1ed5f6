"""Every command and group of `kruntimes`, by the words that call it."""

from collections.abc import Iterator

import click

from kruntimes_core.cli.main import app


def commands(command: click.Command = app, *words: str) -> Iterator[tuple[str, click.Command]]:
    yield " ".join(words), command
    if isinstance(command, click.Group):
        for name in command.list_commands(click.Context(command)):
            below = command.get_command(click.Context(command), name)
            assert below is not None
            yield from commands(below, *words, name)


COMMANDS = dict(commands())
