"""The commands and their options, from what `--help` prints."""

import inspect
import re
from collections.abc import Iterator

import click

from kruntimes_core.cli.main import app
from reference.markup import block, paragraphs, table

# What a terminal shows plainly, but Markdown would take for markup or make hard to read: quoted examples,
# options, and words with `*`, `<`, `$`, `{` or `[`.
_CODE = re.compile(
    r"`[^`]*`|\"[^\"]+\"|(?<!\w)'[^' ]+'|(?<![\w-])--?[a-z][\w-]*|-[AR]\b|[^\s(]*[*<${\[]\S*[^\s.,;:)?]"
)


def contexts(parent: click.Context | None = None) -> Iterator[click.Context]:
    """The context of every command that does something by itself."""
    # With the settings, because click keeps the help option that a command gets in its first context.
    context = parent or click.Context(app, info_name="kruntimes", **app.context_settings)
    group = context.command
    if not isinstance(group, click.Group) or getattr(group, "works_alone", False):
        yield context
    if isinstance(group, click.Group):
        for name in group.list_commands(context):
            yield from contexts(click.Context(group.get_command(context, name), context, name))


def command_table() -> str:
    """One row for each command."""
    return table(("command", "what it does"), map(_row, contexts()))


def command(*words: str) -> str:
    """The usage, description, options and examples of `kruntimes WORDS`."""
    (context,) = (one for one in contexts() if one.command_path.split()[1:] == list(words))
    found = context.command
    records = filter(
        None, (one.get_help_record(context) for one in found.params if isinstance(one, click.Option))
    )
    examples = inspect.cleandoc((found.epilog or "").partition("Examples:")[2])
    return paragraphs(
        block("text", " ".join([context.command_path, *found.collect_usage_pieces(context)])),
        _marked(inspect.cleandoc(found.help or "")),
        table(("option", "meaning"), ((f"`{option}`", _marked(text)) for option, text in records)),
        examples and paragraphs("Examples:", block("text", examples)),
    )


def _row(context: click.Context) -> tuple[str, str]:
    path = context.command_path
    link = "scheduler.md" if context.info_name == "scheduler" else "#" + path.replace(" ", "-")
    return f"[`{path}`]({link})", _marked(context.command.get_short_help_str(limit=200))


def _marked(text: str) -> str:
    return _CODE.sub(lambda found: f"`{found[0].strip('`')}`", text)
