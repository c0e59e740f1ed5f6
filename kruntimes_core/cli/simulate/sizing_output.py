"""The results of `simulate --pods-for` as text."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import starmap

from kruntimes_core.cli.simulate.comparison_output import meanings, shown_figure
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable
from kruntimes_core.simulation.simulation_format import Sizing

_MOST_REASONS = 3


def sizing_lines(findings: Sequence[Sizing], screen: Screen) -> Iterator[str]:
    """Yield for each Runtime the number of Pods that it needs, and the trials that show this."""
    for finding in findings:
        pods = finding["pods"]
        trials = finding["trials"]
        shown = (
            trials[-1:] if pods is None else [trial for trial in trials if pods - 1 <= trial["pods"] <= pods]
        )
        rows = [
            (trial["pods"], "yes" if trial["met"] else "no", *starmap(shown_figure, trial["figures"].items()))
            for trial in shown
        ]
        yield ""
        yield printable(_sentence(finding))
        yield from table(("PODS", "ENOUGH", *shown[0]["figures"]), rows, screen)
        for cause in shown[0]["unplaced"][:_MOST_REASONS]:
            never = f"With {counted(shown[0]['pods'], 'Pod')}, {counted(cause['runs'], 'Run')} never placed"
            yield printable(f"{never}: {cause['plugin']}: {cause['message']}")
    yield from meanings(name for finding in findings for name in finding["trials"][-1]["figures"])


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
