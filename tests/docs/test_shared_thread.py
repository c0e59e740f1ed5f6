"""The manual's pattern for a plugin's own thread starts that thread only once."""

import re
import threading
from pathlib import Path

from kruntimes_core.testing import Cluster

MANUAL = Path(__file__).parents[2] / "docs/plugins/advanced.md"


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
