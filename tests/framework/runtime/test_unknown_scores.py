"""None from a scorer is an error, also about the one Pod that the scorer was not asked about yet."""

from typing import Any

import pytest

from kruntimes_core import Reject
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.testing import make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin


@pytest.mark.parametrize(
    "more", [{}, {"normalize": lambda scores: [0] * len(scores)}], ids=["raw", "normalized"]
)
@pytest.mark.parametrize("feasible", [("c",), ("a", "c")], ids=["alone", "beside a known one"])
def test_a_score_of_none_is_an_error_also_for_a_pod_that_becomes_feasible_later(
    feasible: tuple[str, ...], more: dict[str, Any]
) -> None:
    only = fake_plugin(
        "Only",
        prefilter=lambda labels: tuple(labels),
        filter=lambda pod, state: None if pod.name in state else Reject("Other"),
        reasons=["Other"],
    )
    table = fake_plugin("Table", score=lambda pod: {"a": 50}.get(pod.name), **more)
    runner, snapshot = Runner(Profile(plugins=(only, table))), make_snapshot(make_pod("a"), make_pod("c"))
    runner.plan(make_run("first", labels={"a": ""}), snapshot)
    with pytest.raises(PluginError, match=r"plugin Table .* failed in score: returned None"):
        runner.plan(make_run("second", labels=dict.fromkeys(feasible, "")), snapshot)
