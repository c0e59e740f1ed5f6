"""A filter may read outside data, so its cached acceptance of the chosen Pod is confirmed."""

import pytest

from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.testing.builders import make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin
from tests.framework.runtime.closed_pods import ClosedPods


@pytest.fixture
def rule():
    return ClosedPods()


def test_many_closed_pods_are_not_scored_again_for_each(rule):
    scored = []

    def normalize(scores):
        scored.extend(scores)
        return scores

    scorer = fake_plugin("Scorer", score=lambda pod: int(pod.name), normalize=normalize)
    runner = Runner(Profile(plugins=(rule.plugin, scorer)))
    snapshot = make_snapshot(*[make_pod(str(number)) for number in range(50)])
    runner.plan(make_run("first"), snapshot)
    rule.closed.update(map(str, range(10, 50)))
    rule.calls.clear()
    scored.clear()

    assert runner.plan(make_run("second"), snapshot).pod.name == "9"
    assert len(rule.calls) == 41
    assert len(scored) <= 3 * 50


def test_the_check_before_a_bind_does_not_rely_on_a_cached_acceptance(rule):
    runner = Runner(Profile(plugins=(rule.plugin,)))
    snapshot = make_snapshot(make_pod("a"))
    assert runner.check(make_run("r"), snapshot, "a") is not None

    rule.closed.add("a")

    assert runner.check(make_run("r"), snapshot, "a") is None
