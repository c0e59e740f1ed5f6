"""The hooks and the public names, from their signatures and docstrings."""

import inspect
import re
import textwrap
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator
from enum import EnumType

import kruntimes_core
from kruntimes_core.framework.competing_hookspecs import SINGLE_HOOKS
from kruntimes_core.framework.hookspecs import SchedulerHooks, argument_names, hook_names
from kruntimes_core.framework.plugin_registry import HOST_API
from reference.docstrings import of_attributes, parsed, summary, written
from reference.markup import block, code, paragraphs, table

_WIDTH = 100
_FIRST_HOOKS = ("prefilter", "filter", "score", "normalize", "reserve", "unreserve")
"""The hooks that an author learns first."""
SCHEDULER_ONLY = {
    "Pods": ("mark", "replacing", "detached", "changed_since"),
    "Snapshot": ("watched",),
    "Targets": ("changed_by",),
    "Usage": ("changed_by",),
}
"""The public members with which the scheduler maintains its cache. A plugin has no use for them."""


def hook_table() -> str:
    """One row for each hook, in the order of a cycle."""
    return table(
        ("hook", "purpose", "plugins that may implement it"),
        (
            (
                f"[`{hook}`](#{hook})",
                summary(getattr(SchedulerHooks, hook)),
                _how_many(hook),
            )
            for hook in hook_names()
        ),
    )


def _how_many(hook: str) -> str:
    if hook == "postfilter":
        return "one in each profile"
    return "one" if any(hook in hooks for hooks in SINGLE_HOOKS) else "any number"


def hooks() -> str:
    """A section for each hook, beginning with the core hooks."""
    return paragraphs(*map(_hook, sorted(hook_names(), key=lambda hook: hook not in _FIRST_HOOKS)))


def host_api() -> str:
    """The version of the plugin API."""
    return f"This release has version {HOST_API} of the host API."


def public_names() -> str:
    """A section for each name that a plugin may import."""
    # `hookimpl` is an object of pluggy, whose docstring is not about this project.
    names = [name for name in kruntimes_core.__all__ if name != "hookimpl"]
    return paragraphs(*(_name(name, getattr(kruntimes_core, name)) for name in names))


def _hook(name: str) -> str:
    function = getattr(SchedulerHooks, name)
    prose, entries = parsed(function, argument_names(name))
    # The page says that a shared parameter is explained where it first appears.
    entries = [(names, text) for names, text in entries if not re.fullmatch(r"as for `\w+`\.", text)]
    return paragraphs(
        f"### {name}",
        block("python", _wrapped(f"def {name}{_signature(function)}: ...")),
        prose,
        *_entries("argument", entries),
    )


def _name(name: str, thing: Callable[..., object]) -> str:
    if isinstance(thing, EnumType):
        texts = of_attributes(thing)
        members = ((f"`{one.name}`", f"`{one.value}`", texts.get(one.name, "")) for one in thing)
        headings = ("member", "value", "meaning") if texts else ("member", "value")
        rows = (row[: len(headings)] for row in members)
        return paragraphs(f"### {name}", written(thing), table(headings, rows))
    prose, entries = parsed(thing, inspect.signature(thing).parameters)
    signature = name + _signature(thing)
    if inspect.isclass(thing):
        signature = signature.partition(" -> ")[0]
        entries += _members(thing)
    marked = SCHEDULER_ONLY.get(name, ())
    for_plugins = [entry for entry in entries if re.split(r"[(:]", entry[0][0])[0] not in marked]
    return paragraphs(
        f"### {name}",
        block("text", _wrapped(signature)),
        prose,
        *_entries("attribute", for_plugins),
        f"Only the scheduler needs {code(marked)}." if marked else "",
    )


def _members(kind: type) -> Iterator[tuple[list[str], str]]:
    """The attributes that have a docstring, then the properties and methods."""
    yield from (([name], text) for name, text in of_attributes(kind).items() if name[0] != "_")
    for name, value in vars(kind).items():
        if name[0] == "_" or not (isinstance(value, property) or inspect.isroutine(value)):
            continue
        member = getattr(kind, name)
        if getattr(member, "__name__", name)[0] == "_":
            continue  # such as `Targets.get`, which only raises an error
        text = inspect.getdoc(member) or ""
        if isinstance(value, property):
            yield [f"{name}: {get_annotations(value.fget, format=Format.STRING)['return']}"], text
        else:
            yield [name + re.sub(r"^\(self(, )?", "(", _signature(member))], text


def _entries(heading: str, entries: list[tuple[list[str], str]]) -> Iterator[str]:
    results = [entry for entry in entries if entry[0] in (["Returns"], ["Raises"])]
    rows = (
        (code(names), text[0].upper() + text[1:]) for names, text in entries if (names, text) not in results
    )
    yield table((heading, "meaning"), rows)
    yield from (f"**{key}** {text}" for (key,), text in results)


def _signature(function: Callable[..., object]) -> str:
    whole = inspect.signature(function, annotation_format=Format.STRING)
    public = whole.replace(parameters=[one for one in whole.parameters.values() if one.name[0] != "_"])
    text = public.format(quote_annotation_strings=False)
    # The constructor of a dataclass gives its types with their modules.
    text = re.sub(r"\b(kruntimes_core|collections)[a-z_.]*\.", "", text)
    text = re.sub(r"<(\w+\.\w+): [^>]*>", r"\1", text)
    return text.replace("<factory>", "...").replace("datetime.", "")


def _wrapped(signature: str) -> str:
    """The signature in lines that break only between parameters."""
    unbroken = re.sub(r"(?<!,) | (?!\w+: )", "\N{NO-BREAK SPACE}", signature)
    lines = textwrap.fill(unbroken, _WIDTH, subsequent_indent="    ", break_long_words=False)
    return lines.replace("\N{NO-BREAK SPACE}", " ")
