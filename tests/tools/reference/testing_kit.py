"""The testing kit and the checks of plugins, from their signatures and docstrings."""

import inspect
from collections.abc import Callable, Iterable, Iterator

from kruntimes_core import testing
from kruntimes_core.testing import strategies
from kruntimes_core.testing.api_server import ServedApi
from kruntimes_core.testing.conformance import Check
from reference.docstrings import of_attributes, written
from reference.markup import paragraphs, table


def plugin_checks() -> str:
    """One row for each check of `kruntimes plugins check`."""
    texts = of_attributes(Check)
    rows = ((f"`{check}`", texts[check.name]) for check in Check)
    return paragraphs(_details(Check), table(("check", "what it finds"), rows))


def kit_reference() -> str:
    """A section for each class of the kit, one for its strategies, and one for its functions."""
    return paragraphs(
        *map(_class, (testing.Cluster, testing.Placement, testing.PluginContract, ServedApi)),
        "### Strategies",
        f"The module `{strategies.__name__}` needs Hypothesis.",
        _details(strategies),
        _callables("strategy", strategies, strategies.__all__),
        "### Functions",
        _callables("function", testing, filter(str.islower, testing.__all__)),
    )


def _class(kind: type) -> str:
    return paragraphs(f"### {kind.__name__}", written(kind), table(("member", "meaning"), _members(kind)))


def _members(kind: type) -> Iterator[tuple[str, str]]:
    yield from ((f"`{name}`", text) for name, text in of_attributes(kind).items() if name[0] != "_")
    for name, value in vars(kind).items():
        if name == "__init__" and value.__doc__:
            yield _row(kind.__name__, value)
        elif not name.startswith(("_", "test_")) and (
            isinstance(value, property) or inspect.isfunction(value)
        ):
            yield _row(name, value)


def _callables(heading: str, module: object, names: Iterable[str]) -> str:
    return table((heading, "meaning"), (_row(name, getattr(module, name)) for name in names))


def _row(name: str, thing: object) -> tuple[str, str]:
    return f"`{name}{_parameters(thing) if inspect.isfunction(thing) else ''}`", written(thing)


def _parameters(function: Callable[..., object]) -> inspect.Signature:
    """Only their names, because annotations and defaults would not fit into a table."""
    return inspect.Signature(
        [
            one.replace(annotation=one.empty, default=one.empty)
            for one in inspect.signature(function).parameters.values()
            if one.name != "self"
        ]
    )


def _details(thing: object) -> str:
    """A docstring without its first paragraph."""
    return inspect.getdoc(thing).partition("\n\n")[2]
