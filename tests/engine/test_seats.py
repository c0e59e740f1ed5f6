"""Between namespaces, a freed seat goes to the Run that has waited longest, and costs few plans."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, supplied_plugins

SEAT = {"licence": "solver"}
URGENT = {"priority": "3"}
QUEUE_PLUGINS = [(), ("PrioritySort",), ("FairQueue",), ("FairShare",), ("FairShare", "PrioritySort")]


class Site:
    """A scheduler whose only seat is used by the Run `seated`. Each namespace has Pods of two Runtimes."""

    def __init__(self, *plugins, namespaces="abc", two_profiles=False):
        self.plugins = plugins
        self.two_profiles = two_profiles
        self.plans = 0
        self.scheduler = SteppedScheduler(self.profiles(seats=1))
        for namespace in ("first", *namespaces):
            for runtime in ("python", "sql"):
                uid = f"{namespace}-{runtime}"
                self.scheduler.pod(runtime, namespace=namespace, runtime=runtime, uid=uid, runs=20)
        self.namespaces = {}
        self.submit("seated", "first")
        self.holder = "seated"

    def profiles(self, seats):
        def admit(state, cluster_usage):
            self.plans += 1
            is_full = state and cluster_usage.of("licence", "solver").get("runs", 0) >= seats
            return Reject("NoSeat") if is_full else None

        def plugins():
            hooks = {"prefilter": lambda labels: "licence" in labels, "admit": admit}
            limit = [fake_plugin("Seats", reasons=["NoSeat"], **hooks)] if seats else []
            return (*supplied_plugins(), *map(active_plugin, self.plugins), *limit)

        other = Profile(name="other", plugins=plugins(), runtimes=frozenset({"sql"}))
        return Profiles((Profile(plugins=plugins()), *[other] * self.two_profiles))

    def submit(self, name, namespace, labels=SEAT, runtime="python", settle=True, **more):
        self.namespaces[name] = namespace
        self.scheduler.run(name, namespace=namespace, labels=labels, runtime=runtime, **more)
        if settle:
            self.scheduler.settle()

    def free(self):
        self.scheduler.end(self.holder, namespace=self.namespaces[self.holder])

    def placed(self):
        self.scheduler.settle()
        writes = self.scheduler.server.accepted
        return [write.name for write in writes if write.body["status"].get("assignedPod")]

    def next_holders(self, number):
        for _ in range(number):
            self.free()
            self.holder = self.placed()[-1]
        return self.placed()[-number:]


@pytest.mark.parametrize("two_profiles", [False, True])
@pytest.mark.parametrize("plugins", QUEUE_PLUGINS, ids="+".join)
def test_seats_go_by_the_wait_whatever_the_keys_of_other_namespaces_are(plugins, two_profiles):
    site = Site(*plugins, two_profiles=two_profiles)
    for number, namespace in enumerate("aaabcb"):
        labels = SEAT if namespace == "a" else SEAT | URGENT
        site.submit(f"r-{number}", namespace, labels, runtime="sql" if namespace == "b" else "python")
    assert site.next_holders(6) == [f"r-{number}" for number in range(6)]


@pytest.mark.parametrize("plugins", QUEUE_PLUGINS, ids="+".join)
def test_a_run_that_has_just_arrived_does_not_take_the_seat(plugins):
    site = Site(*plugins)
    site.submit("old", "a")
    site.free()
    site.submit("new", "b", SEAT | URGENT, settle=False)
    assert site.placed() == ["seated", "old"]


def test_a_namespace_competes_with_the_run_that_is_next_in_its_own_queue():
    site = Site("PrioritySort")
    site.submit("oldest", "a")
    site.submit("middle", "b")
    site.submit("urgent", "a", SEAT | URGENT, runtime="sql")
    assert site.next_holders(3) == ["middle", "urgent", "oldest"]


@pytest.mark.parametrize("ahead", [{"labels": SEAT | URGENT, "runtime": "no-pods"}, {"labels": URGENT}])
def test_a_run_that_fits_no_pod_or_needs_no_seat_does_not_cost_its_namespace_the_seat(ahead):
    site = Site("PrioritySort")
    site.submit("fits-nowhere", "c", runtime="no-pods")
    site.submit("oldest", "a")
    site.submit("middle", "b")
    site.free()
    site.submit("ahead", "a", settle=False, **ahead)
    assert [name for name in site.placed() if name != "ahead"] == ["seated", "oldest"]


def waits_for_a_busy_profile():
    site = Site(two_profiles=True)
    site.submit("old", "a", runtime="sql")
    site.submit("young", "b")
    site.free()
    site.scheduler.observe()
    return site


def work_without_other(scheduler):
    for _ in range(10):
        work = scheduler.engine.take(scheduler.now, frozenset({"other"}))
        if work is None:
            return
        scheduler.finish(work)
    pytest.fail("the Run that has given way is planned again and again")


@pytest.mark.parametrize("in_cycle", [False, True])
def test_the_seat_is_kept_for_an_older_run_whose_profile_is_busy(in_cycle):
    site = waits_for_a_busy_profile()
    work = site.scheduler.take() if in_cycle else None
    work_without_other(site.scheduler)
    if in_cycle:
        site.scheduler.finish(work)
    assert site.placed() == ["seated", "old"]
    site.holder = "old"
    assert site.next_holders(1) == ["young"]


def test_a_namespace_goes_on_when_the_run_that_it_waits_for_is_gone():
    site = waits_for_a_busy_profile()
    work_without_other(site.scheduler)
    site.scheduler.end("old", namespace="a")
    assert site.placed() == ["seated", "young"]


def test_a_paused_namespace_keeps_no_seat():
    site = waits_for_a_busy_profile()
    work_without_other(site.scheduler)
    site.scheduler.engine.pause("a", site.scheduler.now)
    assert site.placed() == ["seated", "young"]


def test_after_a_reload_the_seats_go_by_the_creation_of_the_runs():
    site = Site("PrioritySort")
    site.submit("listed-first", "a", SEAT | URGENT, metadata={"creationTimestamp": "2020-01-02T00:00:00Z"})
    site.submit("older", "b", metadata={"creationTimestamp": "2020-01-01T00:00:00Z"})
    site.scheduler.engine.reload(site.profiles(seats=2), site.scheduler.now)
    assert site.placed() == ["seated", "older"]
    site.scheduler.engine.reload(site.profiles(seats=0), site.scheduler.now)
    assert site.placed() == ["seated", "older", "listed-first"]


@pytest.mark.parametrize("plugins", QUEUE_PLUGINS, ids="+".join)
def test_a_freed_seat_costs_the_same_few_plans_however_many_namespaces_wait(plugins):
    def plans(namespaces):
        names = [f"team-{number}" for number in range(namespaces)]
        site = Site(*plugins, namespaces=names)
        for number, namespace in enumerate(names * 2):
            site.submit(f"r-{number}", namespace, settle=False)
        site.placed()
        site.plans = 0
        assert site.next_holders(2) == ["r-0", "r-1"]
        return site.plans

    assert plans(12) == plans(3) <= 4
