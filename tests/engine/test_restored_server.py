"""After a restore from a backup, a list shows a Run in an older version than the scheduler has written."""

import pytest

from kruntimes_core.engine import events
from kruntimes_core.engine.api_calls import Applied, OutcomeUnknown
from kruntimes_core.testing import run_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS


@pytest.fixture
def scheduler(scheduler):
    """The Pending Run `r` is known in version 50. The test responds to each request itself."""
    scheduler.watches.pause(RUNS)
    scheduler.tell(events.RunObserved(observation(scheduler, "50")))
    return scheduler


def observation(scheduler, version, **fields):
    return scheduler.server.decoder.run(run_object("r", uid="uid-r", version=version, **fields))


def listed(scheduler, version, at="100", namespace=None):
    scheduler.tell(
        events.RunsListed(observations=(observation(scheduler, version),), version=at, namespace=namespace)
    )


def next_api_call(scheduler):
    scheduler.observe()
    scheduler.work()
    return scheduler.engine.next_api_call(scheduler.now)


def test_a_bind_that_the_list_does_not_show_is_made_again(scheduler):
    scheduler.pod("py-0")
    scheduler.respond(next_api_call(scheduler), Applied("60"))
    listed(scheduler, "50")
    assert scheduler.usage() == {}
    assert next_api_call(scheduler).guard == "50"


def test_a_bind_that_was_not_sent_is_planned_again(scheduler):
    scheduler.pod("py-0")
    scheduler.observe()
    scheduler.work()
    listed(scheduler, "40")
    assert scheduler.usage() == {}
    assert next_api_call(scheduler).guard == "40"


@pytest.mark.parametrize("response", [None, OutcomeUnknown()], ids=["in flight", "unknown outcome"])
def test_a_bind_that_may_still_be_applied_keeps_its_capacity(scheduler, response):
    scheduler.pod("py-0")
    bind = next_api_call(scheduler)
    if response:
        scheduler.respond(bind, response)
    listed(scheduler, "40")
    assert scheduler.usage() == {"runs": 1}
    assert scheduler.engine.find(NAMESPACE, "r").observation.version == "40"


@pytest.mark.parametrize("namespace", [None, NAMESPACE])
@pytest.mark.parametrize("pods", [0, 1], ids=["message", "bind"])
def test_a_write_is_made_again_if_its_response_comes_after_a_list_that_does_not_show_it(
    scheduler, pods, namespace
):
    if pods:
        scheduler.pod("py-0")
    write = next_api_call(scheduler)
    listed(scheduler, "50", namespace=namespace)
    scheduler.respond(write, Applied("60"))
    assert scheduler.engine.cache.allocations == 0
    again = next_api_call(scheduler)
    assert (again.guard, again.body) == ("50", write.body)


@pytest.mark.parametrize("pods", [0, 1], ids=["message", "bind"])
def test_a_write_that_is_newer_than_the_list_is_not_repeated(scheduler, pods):
    if pods:
        scheduler.pod("py-0")
    write = next_api_call(scheduler)
    listed(scheduler, "50", at="59")
    scheduler.respond(write, Applied("60"))
    listed(scheduler, "50", at="59")
    assert (scheduler.engine.cache.allocations, next_api_call(scheduler)) == (pods, None)


def test_a_list_that_shows_the_bind_is_no_restore(scheduler):
    scheduler.pod("py-0")
    scheduler.respond(next_api_call(scheduler), Applied("60"))
    entry = scheduler.engine.find(NAMESPACE, "r")
    scheduler.tell(events.RunsListed(observations=(observation(scheduler, "60", pod="py-0"),), version="100"))
    assert scheduler.engine.find(NAMESPACE, "r") is entry
    assert scheduler.usage() == {"runs": 1}


def test_a_list_corrects_a_run_that_has_other_content_under_the_same_version(scheduler):
    """A restored server gives out the same versions a second time."""
    scheduler.pod("py-0")
    scheduler.observe()
    running = observation(scheduler, "50", pod="py-0")
    scheduler.tell(events.RunObserved(running))
    assert scheduler.usage() == {}
    scheduler.tell(events.RunsListed(observations=(running,), version="100"))
    assert scheduler.usage() == {"runs": 1}
