"""Which of the dry run's decisions for a Run is compared with the other scheduler's."""

from harness import SteppedScheduler, refuse
from kruntimes_core.cluster.dry_run.comparer import current_decision
from kruntimes_core.cluster.dry_run.unsent_decisions import UnsentDecision
from kruntimes_core.engine.api_calls import Write
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE


def test_a_placement_counts_only_while_it_is_reserved(profiles: Profiles) -> None:
    scheduler = SteppedScheduler(profiles)
    scheduler.pod("py-0")
    scheduler.disturb("r", refuse(422))
    scheduler.run("r")
    scheduler.settle()
    entry = scheduler.engine.find(NAMESPACE, "r")
    (write,) = (request for request in scheduler.requests if isinstance(request, Write))
    assert entry is not None
    assert current_decision(entry, UnsentDecision(write, 0)) is entry.decision
    # It waits for its backoff: what it will be placed on by then is not decided yet.
    assert current_decision(entry, None) is None
