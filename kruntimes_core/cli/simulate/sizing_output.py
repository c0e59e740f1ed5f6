"""The results of `simulate --pods-for` as text."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import starmap

from kruntimes_core.cli.simulate.comparison_output import meanings, shown_figure
from kruntimes_core.lab.simulation.results import Document
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable

_MOST_REASONS = 3


def sizing_lines(answers: Sequence[Document], screen: Screen) -> Iterator[str]:
    """For each Runtime the answer, and the trials that decide it."""
    for answer in answers:
        pods, trials = answer["pods"], answer["trials"]
        shown = trials[-1:] if pods is None else [one for one in trials if pods - 1 <= one["pods"] <= pods]
        rows = [
            (one["pods"], "yes" if one["met"] else "no", *starmap(shown_figure, one["figures"].items()))
            for one in shown
        ]
        yield ""
        yield printable(_sentence(answer))
        yield from table(("PODS", "ENOUGH", *shown[0]["figures"]), rows, screen)
        for why in shown[0]["unplaced"][:_MOST_REASONS]:
            never = f"With {counted(shown[0]['pods'], 'Pod')}, {counted(why['runs'], 'Run')} never placed"
            yield printable(f"{never}: {why['plugin']}: {why['message']}")
    yield from meanings(name for answer in answers for name in answer["trials"][-1]["figures"])


def _sentence(answer: Document) -> str:
    runtime, wanted = f"{answer['namespace']}/{answer['runtime']}", " and ".join(answer["conditions"])
    if answer["pods"] is None:
        return f"No number of Pods is enough for the Runtime {runtime} to place every Run with {wanted}."
    needs = f"The Runtime {runtime} needs {counted(answer['pods'], 'Pod')} for {wanted}"
    if answer["met"]:
        return f"{needs}."
    return (
        f"{needs} when it is alone, but misses that beside the other Runtimes: a plugin ties them together."
    )
