"""An elector without a scheduler, so that only its own timers and callbacks decide what happens."""

import asyncio
import io
from itertools import count

import pytest
from virtual.direct import DirectTransport
from virtual.time import VirtualClock, in_virtual_time

from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.cluster.leader_election.elector import LeaderElector, LeaseDurations, LeaseTerm
from kruntimes_core.cluster.observability.log import Level, Log
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from tests.cluster.leader_election.replicated_cluster import Leases
from tests.cluster.leader_election.wire import LEASE_NAMESPACE, Traffic, Wire


def now():
    return round(asyncio.get_running_loop().time(), 3)


async def until(second):
    await asyncio.sleep(second - now())


class Candidate:
    """Campaigns from second 0 for a Lease that has been released, and records its calls and callbacks."""

    def __init__(self, **durations):
        self.clock, numbers = VirtualClock(), count()
        api = ApiServer(
            now=lambda: self.clock.now().wall, uid=lambda: f"uid-{next(numbers)}", definitions_served=[]
        )
        self.leases = Leases(api)
        self.leases.write(holderIdentity="")
        self.wire = Wire("me", DirectTransport(api), Traffic(), lambda: 0, None)
        self.wire.before.append(self._record)
        self.calls, self.changes, self.lines = [], [], io.StringIO()
        self.not_to_begin = self.not_to_go_on = ""
        self.term = LeaseTerm(clock=self.clock, durations=LeaseDurations(**durations))
        self.elector = LeaderElector(
            transport=self.wire,
            clock=self.clock,
            log=Log(self.lines, self.clock, Level.TRACE),
            term=self.term,
            namespace=LEASE_NAMESPACE,
            identity="me",
        )
        self.campaign = asyncio.create_task(self.elector.campaign(self))

    async def _record(self, call):
        self.calls.append((now(), call.method))

    def changed(self):
        self.changes.append((now(), self.elector.leading))

    def why_not_begin(self):
        return self.not_to_begin

    def why_others_first(self):
        return ""

    def why_not_go_on(self):
        return self.not_to_go_on

    def times(self, method):
        return [at for at, one in self.calls if one == method]

    def logged(self, text):
        return self.lines.getvalue().count(text)

    def refuse(self, method, status):
        """Refuse such calls until the returned function is called."""

        async def fault(call):
            return Response(status) if call.method == method else None

        self.wire.after.append(fault)
        return lambda: self.wire.after.remove(fault)

    def delay_responses(self, verb, seconds):
        self.wire.late_seconds = lambda what: seconds if what.verb == verb else 0


# Acquiring


@in_virtual_time
async def test_it_reports_when_it_begins_to_lead_and_renews_each_retry_period_without_reading():
    me = Candidate(retry=1.2)
    me.not_to_begin = "the lists are missing"
    await until(0.1)
    assert (me.elector.checks()[0].note, me.logged("not taken yet")) == ("standby", 1)
    await until(0.9)
    me.not_to_begin = ""
    await until(4)
    assert (me.changes, me.elector.since, me.elector.terms) == ([(1, True)], SECOND, 1)
    assert (me.times("GET"), me.times("PUT")) == ([0, 0.5, 1], [1, 2.2, 3.4])
    assert (me.logged("not taken yet"), me.logged("leading"), me.logged("stopped renewing")) == (1, 1, 0)
    assert me.elector.checks()[0].note == "leading"


@pytest.mark.parametrize(("seconds", "reads"), [(0.2, [0, 0.5, 1, 1.5]), (0.7, [0, 0.7, 1.4])])
@in_virtual_time
async def test_a_standby_measures_its_polling_interval_from_the_start_of_a_read(seconds, reads):
    me = Candidate()
    me.leases.write(holderIdentity="other")
    me.delay_responses("get", seconds)
    await until(1.9)
    assert me.calls == [(at, "GET") for at in reads]
    assert me.elector.checks()[0].note == "standby; held by 'other'"


@in_virtual_time
async def test_a_missing_lease_is_created_only_after_its_leader_would_have_noticed():
    me = Candidate(retry=5)
    me.leases.delete()
    await until(8)
    assert me.changes == [(7, True)]


@in_virtual_time
async def test_it_does_not_lead_if_the_term_has_ended_before_the_response_arrives():
    me = Candidate()
    me.delay_responses("put", 1)
    await until(0.5)
    me.clock.sleep_through(10)
    await until(1.2)
    assert (me.changes, me.elector.terms) == ([], 0)


@in_virtual_time
async def test_losing_the_race_for_the_lease_is_no_failure():
    me = Candidate()
    me.refuse("PUT", 409)
    await until(0.2)
    assert (me.changes, me.elector.checks()[0].passes, me.logged("wrote the lease first")) == ([], True, 1)


@pytest.mark.parametrize(("method", "begins_at"), [("GET", 0), ("PUT", 1)], ids=["standby", "leader"])
@in_virtual_time
async def test_a_failure_and_its_end_are_logged_once_and_shown_by_the_probe(method, begins_at):
    me = Candidate()
    if begins_at:
        await until(begins_at)
    repair = me.refuse(method, 500)
    await until(4.2)
    assert not me.elector.checks()[0].passes
    repair()
    await until(9)
    assert me.elector.checks()[0].passes
    assert (me.logged("responded with 500"), me.logged("can be reached again")) == (1, 1)


# Leading


@in_virtual_time
async def test_the_term_ends_exactly_at_the_deadline_and_a_late_renewal_never_shortens_it():
    clock = VirtualClock()
    term = LeaseTerm(clock=clock, durations=LeaseDurations())
    assert (term.lasts(), term.left_seconds) == (False, 0)
    term.renewed(2 * SECOND)
    term.renewed(1 * SECOND)
    clock.sleep_through(11.5)
    assert (term.lasts(), term.left_seconds) == (True, 0.5)
    clock.sleep_through(0.5)
    assert (term.lasts(), term.left_seconds) == (False, 0)


@in_virtual_time
async def test_a_suspended_leader_does_not_lead_when_it_wakes_and_soon_reports_that():
    me = Candidate()
    await until(0.1)
    me.clock.sleep_through(10)
    me.not_to_begin = "the lists are old"
    assert not me.elector.leading
    await until(1)
    assert me.changes == [(0, True), (0.5, False)]


@in_virtual_time
async def test_an_unhealthy_leader_stops_renewing_and_steps_down_at_the_deadline():
    me = Candidate(deadline=9.8)
    await until(0.1)
    me.not_to_begin = me.not_to_go_on = "the watches fail"
    await until(11)
    assert (me.changes, me.times("PUT")) == ([(0, True), (9.8, False)], [0])
    assert (me.logged("stopped renewing"), me.logged("not renewed within the renew deadline")) == (1, 1)


@in_virtual_time
async def test_a_leader_that_recovers_resumes_renewing_without_another_warning():
    me = Candidate()
    await until(0.1)
    me.not_to_go_on = "the watches fail"
    await until(2.9)
    me.not_to_go_on = ""
    await until(4)
    assert (me.times("PUT"), me.logged("stopped renewing")) == ([0, 3], 1)


@in_virtual_time
async def test_a_renewal_that_hangs_does_not_delay_stepping_down():
    me = Candidate(deadline=5, retry=4)
    await until(0.1)
    me.delay_responses("put", 100)
    await until(5.1)
    assert me.changes == [(0, True), (5, False)]


@in_virtual_time
async def test_after_a_failed_renewal_it_waits_a_retry_period_and_reads_first():
    me = Candidate()
    await until(0.1)
    me.refuse("PUT", 500)
    await until(5)
    assert me.calls[2:] == [(2, "PUT"), (4, "GET"), (4, "PUT")]


@in_virtual_time
async def test_a_slow_read_does_not_shorten_the_time_between_two_renewals():
    me = Candidate()
    await until(0.1)
    me.leases.write(leaseTransitions=5)
    me.delay_responses("get", 1)
    await until(6)
    assert me.times("PUT") == [0, 2, 3.5, 5.5]


@pytest.mark.parametrize(
    ("take", "why"),
    [
        (lambda leases: leases.write(holderIdentity="other"), "another scheduler holds"),
        (Leases.delete, "gone"),
    ],
)
@in_virtual_time
async def test_when_the_lease_is_lost_the_term_ends_half_a_second_after_the_refused_renewal(take, why):
    me = Candidate()
    await until(0.1)
    me.not_to_begin = "the lists are old"
    take(me.leases)
    await until(2.6)
    assert (me.changes, me.term.lasts(), me.logged(why)) == ([(0, True), (2.5, False)], False, 1)


# Releasing


@in_virtual_time
async def test_a_release_ends_the_term_first_and_no_request_follows_it():
    me = Candidate()
    await until(1.9)
    me.delay_responses("put", 1)
    releasing = asyncio.create_task(me.elector.release())
    await until(2)
    assert (me.elector.leading, me.term.lasts()) == (False, False)
    await releasing
    await until(20)
    assert (me.leases.holder, me.calls[2:], me.logged("released the lease")) == ("", [(1.9, "PUT")], 1)
    assert (me.changes, me.campaign.done()) == ([(0, True)], False)


@in_virtual_time
async def test_a_standby_that_is_stopped_during_a_read_takes_no_lease_and_reads_no_more():
    me = Candidate()
    me.delay_responses("get", 1)
    await until(0.5)
    await me.elector.release()
    await until(5)
    assert (me.calls, me.changes, me.logged("release")) == ([(0, "GET")], [], 0)


@in_virtual_time
async def test_a_release_waits_no_longer_than_the_term_would_have_lasted():
    me = Candidate()
    await until(0.1)
    me.not_to_go_on = "the watches fail"
    me.delay_responses("put", 100)
    await until(9)
    await me.elector.release()
    assert (now(), me.logged("could not release")) == (10, 1)


@pytest.mark.parametrize(("status", "writes", "warnings"), [(409, 3, 0), (500, 1, 1)])
@in_virtual_time
async def test_a_release_is_tried_again_only_after_a_conflict(status, writes, warnings):
    me = Candidate()
    await until(1)
    me.refuse("PUT", status)
    await me.elector.release()
    assert me.times("PUT").count(1) == writes
    assert (me.logged("could not release"), me.logged("released the lease")) == (warnings, 0)


@pytest.mark.parametrize("take", [lambda leases: leases.write(holderIdentity="other"), Leases.delete])
@in_virtual_time
async def test_a_lease_that_is_lost_is_not_released(take):
    me = Candidate()
    await until(1)
    take(me.leases)
    await me.elector.release()
    assert (me.calls[2:], me.logged("release")) == ([(1, "PUT"), (1, "GET")], 0)
