"""The results of `simulate --pods-for` in words, for the terminal and for the HTML report."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import starmap
from typing import NamedTuple

from kruntimes_core.cli.simulate.comparison_output import meanings, shown_figure
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable
from kruntimes_core.simulation.simulation_format import Sizing

_MOST_REASONS = 3


class SizingAnswer(NamedTuple):
    """How many Pods one Runtime needs, in words, and a table of the trials that show this."""

    sentence: str
    met: bool
    figure_names: list[str]
    rows: list[tuple[object, ...]]
    """For each trial: the number of Pods, whether it is enough, and the figures."""
    never_placed: list[str]
    """Why the first of these trials left Runs without a Pod."""


def sizing_lines(findings: Sequence[Sizing], screen: Screen) -> Iterator[str]:
    """Yield for each Runtime the number of Pods that it needs, and the trials that show this."""
    for answer in map(sizing_answer, findings):
        yield ""
        yield printable(answer.sentence)
        yield from table(("PODS", "ENOUGH", *answer.figure_names), answer.rows, screen)
        yield from map(printable, answer.never_placed)
    yield from figure_meanings(findings)


def sizing_answer(finding: Sizing) -> SizingAnswer:
    """Describe a finding by the trials with the needed Pods and with one fewer, or else by the last trial."""
    pods = finding["pods"]
    trials = finding["trials"]
    shown = trials[-1:] if pods is None else [trial for trial in trials if pods - 1 <= trial["pods"] <= pods]
    first = shown[0]
    return SizingAnswer(
        sentence=_sentence(finding),
        met=finding["met"],
        figure_names=list(first["figures"]),
        rows=[
            (trial["pods"], "yes" if trial["met"] else "no", *starmap(shown_figure, trial["figures"].items()))
            for trial in shown
        ],
        never_placed=[
            f"With {counted(first['pods'], 'Pod')}, {counted(cause['runs'], 'Run')} never placed:"
            f" {cause['plugin']}: {cause['message']}"
            for cause in first["unplaced"][:_MOST_REASONS]
        ],
    )


def figure_meanings(findings: Sequence[Sizing]) -> Iterator[str]:
    """Explain those figures of the trials whose meaning is not obvious."""
    return meanings(name for finding in findings for name in finding["trials"][-1]["figures"])


def _sentence(finding: Sizing) -> str:
    runtime = f"{finding['namespace']}/{finding['runtime']}"
    wanted = " and ".join(finding["conditions"])
    if finding["pods"] is None:
        return f"No number of Pods is enough for the Runtime {runtime} to place every Run with {wanted}."
    needs = f"The Runtime {runtime} needs {counted(finding['pods'], 'Pod')} for {wanted}"
    if finding["met"]:
        return f"{needs}."
    return (
        f"{needs} when it is alone, but misses that beside the other Runtimes: a plugin ties them together."
    )
