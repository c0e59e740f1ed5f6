"""`kruntimes completion` prints scripts for bash, zsh and fish.

This module also computes the completions that these scripts and kubectl ask for.
"""

import os
from collections.abc import Sequence

import click
from click.shell_completion import BashComplete, CompletionItem, FishComplete, ShellComplete, ZshComplete

from kruntimes_core.cli.commands import COMPLETION, PROGRAM, Exit
from kruntimes_core.cli.options import examples
from kruntimes_core.cli.short_options import KubectlStyleCommand

_SHELLS: dict[str, type[ShellComplete]] = {"bash": BashComplete, "zsh": ZshComplete, "fish": FishComplete}
# The last line of the output for kubectl: cobra's ShellCompDirectiveDefault and ShellCompDirectiveNoFileComp.
_OFFER_FILES = ":0"
_OFFER_NO_FILES = ":4"


@click.command(
    cls=KubectlStyleCommand,
    epilog=examples(
        "source <(kruntimes completion bash)",
        "source <(kruntimes completion zsh)",
        "kruntimes completion fish | source",
    ),
)
@click.argument("shell", type=click.Choice(tuple(_SHELLS)))
@click.pass_context
def completion(context: click.Context, shell: str) -> Exit:
    """Print the script that completes kruntimes in a shell.

    To keep it, put one of the examples into ~/.bashrc, ~/.zshrc or ~/.config/fish/config.fish.
    """
    click.echo(_completer(context.find_root().command, shell).source())
    return Exit.DONE


def complete_for_shell(app: click.Command) -> bool:
    """Print completions if a shell's script asks for them in the environment, and return whether it did."""
    shell = os.environ.get(COMPLETION, "").removesuffix("_complete")
    if shell not in _SHELLS or not {"COMP_WORDS", "COMP_CWORD"} <= os.environ.keys():
        return False
    completer = _completer(app, shell)
    words, incomplete = completer.get_completion_args()
    if shell == "bash":
        # Bash splits `-o=json` into three words.
        words = [word for word in words if word != "="]
    # The other shells replace the whole word, so the option has to be a part of each completion.
    option, equals, _ = incomplete.partition("=")
    prefix = f"{option}=" if shell != "bash" and option.startswith("-") and equals else ""
    for item in completer.get_completions(words, incomplete) or [CompletionItem(incomplete, "file")]:
        if item.type == "plain":
            item.value = f"{prefix}{item.value}"
        click.echo(completer.format_completion(item))
    return True


def complete_for_kubectl(app: click.Command, arguments: Sequence[str]) -> None:
    """Print the completions of the last argument, as kubectl expects them from `kubectl_complete-NAME`."""
    *words, incomplete = arguments or [""]
    found = _completer(app, "bash").get_completions(words, incomplete)
    items = [item for item in found if item.type == "plain"]
    for item in items:
        click.echo(f"{item.value}\t{item.help}" if item.help else item.value)
    click.echo(_OFFER_NO_FILES if items else _OFFER_FILES)


def _completer(app: click.Command, shell: str) -> ShellComplete:
    return _SHELLS[shell](app, {}, PROGRAM, COMPLETION)
