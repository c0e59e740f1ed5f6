"""The last lines of `tox`: which tests did not run, because this machine lacks a program."""

import sys
from collections.abc import Iterator
from shutil import which

from programs import HELM, OLDEST_SERVER
from realcluster.assets import TOOLS, locate
from realcluster.build import find_go

_NEEDS = {
    "chromium or chromium-browser": "the tests of the live page in a browser",
    "python3.15": "the tests on the newest Python",
    "promtool": "the tests of the alerts",
    "zsh": "the test of completion in zsh",
    "fish": "the test of completion in fish",
}


def not_run() -> Iterator[str]:
    """A line for each missing program."""
    if find_go() is None and not all(map(locate, TOOLS)):
        yield "NOT RUN: the tests on a real API server: install Go, or set KUBEBUILDER_ASSETS\n"
    yield from (f"NOT RUN: {one.advice}\n" for one in (HELM, OLDEST_SERVER) if not one.find())
    for program, tests in _NEEDS.items():
        if not any(map(which, program.split(" or "))):
            yield f"NOT RUN: {tests}: install {program}\n"


if __name__ == "__main__":
    sys.stdout.writelines(not_run())
