"""`check` warns of a constructor whose thread outlives its instance, and the manual's pattern has none."""

import re
import sys
import threading
from pathlib import Path

import pytest

from kruntimes_core.testing import Cluster
from kruntimes_core.testing.conformance import Check
from tests.testing.bad_plugins import CONFORMANCE, HERE, checked, source

__all__ = ["checked"]

MANUAL = Path(__file__).parents[2] / "docs/plugins/advanced.md"
FINALIZE = "import weakref; weakref.finalize(self, stop.set)"


@pytest.fixture
def findings(checked, monkeypatch):
    def check(constructor, grace_seconds):
        monkeypatch.setattr(f"{CONFORMANCE}.own_threads._GRACE_SECONDS", grace_seconds)
        body = f"""
            stops = []
            def __init__(self):  # here
                self.stops.append(stop := threading.Event())
                start = lambda target: threading.Thread(target=target, name="mine", daemon=True).start()
                {constructor}
            hook queue_key(self): return 0
            """
        try:
            return checked(body).findings(), source(body).partition(HERE)[0].count("\n") + 1
        finally:
            for stop in sys.modules["rule"].Rule.stops:
                stop.set()

    return check


@pytest.mark.heavy
@pytest.mark.parametrize(
    "constructor", ["start(stop.wait)", f"start(lambda: stop.wait() and self); {FINALIZE}"]
)
def test_a_thread_that_outlives_its_instance_is_a_warning(findings, constructor):
    (finding,), line = findings(constructor, 0.05)
    assert finding.lines[0].startswith(
        f"rule.py:{line}: warning ({Check.THREADS}): the constructor's thread 'mine'"
    )


@pytest.mark.heavy
@pytest.mark.parametrize(
    "constructor",
    [f"start(stop.wait); self.cycle = self; {FINALIZE}", "len(self.stops) == 1 and start(stop.wait)"],
    ids=["ends with its instance", "shared by all instances"],
)
def test_a_thread_that_does_not_pile_up_is_fine(findings, constructor):
    assert findings(constructor, 30)[0] == []


def test_reloads_add_no_thread_to_the_manuals_pattern():
    blocks = re.findall(r"```python\n(.*?)```", MANUAL.read_text(), re.S)
    (code,) = [one for one in blocks if "class Reporter" in one]
    cluster, before = Cluster(), set(threading.enumerate())
    exec(code, module := {"__name__": "reporter"})  # noqa: S102 - our own manual
    cluster.pods("py-0", runs=9)
    for number in range(3):
        cluster.enable(module["Reporter"])
        assert cluster.place(f"run-{number}").pod == "py-0"
    assert len(set(threading.enumerate()) - before) == 1
