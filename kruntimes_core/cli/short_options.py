"""Reads `-o=json` as kubectl does. Click alone takes the equals sign for a part of the value."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice

import click


class KubectlStyleCommand(click.Command):
    """A command in which an equals sign may stand between a short option and its value."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Rewrite the options into the form that click understands, and parse the arguments."""
        return super().parse_args(ctx, list(self._rewritten(ctx, args)))

    def respelled(self, word: str) -> str:
        """Return the usual spelling of a word that stands for options. Subclasses may accept other ones."""
        return word

    def _rewritten(self, ctx: click.Context, args: Iterable[str]) -> Iterator[str]:
        """Yield the arguments. Values, and what belongs to another command, stay as they are."""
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
                yield word
                yield from words
            elif is_option:
                rewritten, value_follows = _read_option(ctx, self.respelled(word), options)
                yield rewritten
                if value_follows:
                    yield from islice(words, 1)
            else:
                yield word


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
