"""The last lines of `tox -m slow`: which tests did not run, because this machine lacks something."""

import sys
from collections.abc import Iterator
from shutil import which

from programs import PROGRAMS
from realcluster.assets import TOOLS, AssetsError, require
from realcluster.balancer import can_lose_packets

_NOT_DOWNLOADED = {
    "chromium or chromium-browser": "the tests of the live page in a browser",
    "promtool": "the tests of the alerts",
}


def not_run() -> Iterator[str]:
    """Yield a line for each missing program or permission."""
    tests_of = dict.fromkeys(TOOLS, "the tests on a real API server") | {one: one.tests for one in PROGRAMS}
    for tool, tests in tests_of.items():
        try:
            require(tool)
        except AssetsError as error:
            yield f"NOT RUN: {tests}: {error}\n"
    for program, tests in _NOT_DOWNLOADED.items():
        if not any(map(which, program.split(" or "))):
            yield f"NOT RUN: {tests}: install {program}\n"
    if not can_lose_packets():
        yield "NOT RUN: the test of a vanished API server: run it as root on Linux, for its socket filter\n"


if __name__ == "__main__":
    sys.stdout.writelines(not_run())
