"""Reads the options of every command, and corrects two habits of click.

Click takes the equals sign of `-o=json` for a part of the value, which kubectl does not. It also keeps only
the last value of a repeated option, and so would drop a file in silence.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Any

import click

_ITEM_METAVARS = ("FILE", "FOLDER", "POD", "HOOK", "NAMESPACE:NAME")
"""An option whose metavar begins with one of these names an item. Users who repeat it mean both items."""


class KubectlStyleCommand(click.Command):
    """A command in which an equals sign may stand between a short option and its value."""

    def __init__(
        self,
        *arguments: Any,
        last_option_wins: bool = False,
        advice_if_repeated: Mapping[str, str] | None = None,
        **options: Any,
    ) -> None:
        """Create the command, and pass all other arguments on to click.

        last_option_wins: whether a later file replaces an earlier one, as the chart's `extraArgs` needs.
        advice_if_repeated: for the name of an option, what to do instead of giving it two files.
        """
        super().__init__(*arguments, **options)
        self._last_option_wins = last_option_wins
        self._advice_if_repeated = advice_if_repeated or {}

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Rewrite the options into the form that click understands, and parse the arguments."""
        groups = list(self._rewritten(ctx, args))
        rest = super().parse_args(ctx, list(chain.from_iterable(groups)))
        # This comes second, so that `--help` still works. Completion must go on after any mistake.
        if not (self._last_option_wins or ctx.resilient_parsing):
            self._refuse_dropped_items(ctx, groups)
        return rest

    def respelled(self, word: str) -> str:
        """Return the usual spelling of a word that stands for options. Subclasses may accept other ones."""
        return word

    def _refuse_dropped_items(self, ctx: click.Context, groups: Iterable[list[str]]) -> None:
        """Raise a usage error if an option that takes one item was given two different ones."""
        single = {name for param in self.params if _takes_one_item(param) for name in param.opts}
        first_items: dict[str, str] = {}
        for group in groups:
            name, _, item = "=".join(group).partition("=")
            if name in single and first_items.setdefault(name, item) != item:
                problem = f"{name} takes one value, but got {first_items[name]!r} and {item!r}"
                raise click.UsageError(f"{problem}: {self._advice_if_repeated.get(name, 'keep one')}", ctx)

    def _rewritten(self, ctx: click.Context, args: Iterable[str]) -> Iterator[list[str]]:
        """Yield the arguments in groups, so that an option is together with its value.

        Values, and what belongs to another command, stay as they are.
        """
        options = {
            name: param
            for param in self.get_params(ctx)
            if isinstance(param, click.Option)
            for name in param.opts
        }
        words = iter(args)
        for word in words:
            is_option = word.startswith("-") and word != "-"
            # A group's options end at the name of its command, which reads the rest itself.
            if word == "--" or not (is_option or ctx.allow_interspersed_args):
                yield [word, *words]
            elif is_option:
                rewritten, value_follows = _read_option(ctx, self.respelled(word), options)
                yield [rewritten, *islice(words, 1)] if value_follows else [rewritten]
            else:
                yield [word]


def _takes_one_item(param: click.Parameter) -> bool:
    is_item = (param.metavar or "").startswith(_ITEM_METAVARS)
    return isinstance(param, click.Option) and is_item and not param.multiple


def _read_option(ctx: click.Context, word: str, options: Mapping[str, click.Option]) -> tuple[str, bool]:
    """Return the word without a short option's equals sign, and whether the next word is its value.

    Raises `click.BadOptionUsage` for a short flag with a value, such as `-A=true`.
    """
    if word.startswith("--"):
        return word, word in options and _needs_value(options[word])
    # Flags may come first, as in `-An=team`. The first option that needs a value takes the rest of the word.
    for end, letter in enumerate(word[1:], start=2):
        option = options.get(f"-{letter}")
        if option is None:
            break
        if _needs_value(option):
            value = word[end:]
            # In kubectl too, the value of `-n=` is the equals sign.
            if value != "=":
                value = value.removeprefix("=")
            return word[:end] + value, not value
        # Click would report an unknown option `-=`. Completion must go on after any mistake.
        if word[end:].startswith("=") and not ctx.resilient_parsing:
            message = f"option '-{letter}' does not take a value: give it alone, or leave it out"
            raise click.BadOptionUsage(f"-{letter}", message, ctx)
    return word, False


def _needs_value(option: click.Option) -> bool:
    """Return False for a flag, and for an option whose value may be left out, such as `--leader-elect`."""
    return not option.is_flag and not isinstance(option.flag_value, str)
