"""Small cases of the limits in `test_result_cache.py`: a cache that is too full keeps what was used last."""

from dataclasses import replace

import pytest

from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import Runner, result_cache, runner
from kruntimes_core.testing import make_pod, make_run, make_snapshot, matching
from kruntimes_core.testing.plugins import fake_plugin


@pytest.fixture
def was_cached():
    """A function that plans a Run of some size, and returns whether that needed no call of the filter."""
    calls = []
    plugin = fake_plugin(prefilter=lambda request: request["size"], filter=lambda state: calls.append(state))
    # The acceptances of a supplied plugin are not confirmed, so each call shows that a result was missing.
    planner = Runner(Profile(plugins=(replace(plugin, supplied=True),)))
    snapshots = {
        name: make_snapshot(make_pod("a", runtime=name), runtime=name) for name in ("py", "js", "go")
    }

    def plan(size=1, runtime="py"):
        calls.clear()
        planner.plan(make_run(request={"size": size}), snapshots[runtime])
        return not calls

    return plan


def test_of_too_many_states_those_that_were_used_last_are_kept(was_cached, monkeypatch):
    monkeypatch.setattr(result_cache, "KEPT_STATES", 8)
    monkeypatch.setattr(result_cache, "_CHECK_INTERVAL", 1)
    assert not was_cached(size=1)

    for size in range(2, 30):
        assert not was_cached(size)
        assert was_cached(size=1)

    assert was_cached(size=29)
    assert not was_cached(size=2)


def test_of_too_many_runtimes_the_oldest_is_dropped(was_cached, monkeypatch):
    monkeypatch.setattr(runner, "KEPT_POD_SETS", 2)
    assert [was_cached(runtime=name) for name in ("py", "js", "py")] == [False, False, True]
    assert [was_cached(runtime=name) for name in ("go", "js", "py")] == [False, True, False]


@pytest.mark.parametrize(
    "read", [list, lambda targets: targets.count(matching(app="a"))], ids=["all targets", "one count"]
)
def test_a_release_keeps_the_result_of_a_prefilter_that_has_read_the_current_targets(read):
    calls = []
    plugin = fake_plugin(prefilter=lambda targets: calls.append(read(targets)))
    planner = Runner(Profile(plugins=(replace(plugin, supplied=True),)))
    snapshot = make_snapshot(make_pod("a"), elsewhere=[{"app": "a"}])
    planner.plan(make_run(), snapshot)

    planner.release({(snapshot.namespace, snapshot.runtime): snapshot}, snapshot.watched)
    planner.plan(make_run(), snapshot)

    assert len(calls) == 1
