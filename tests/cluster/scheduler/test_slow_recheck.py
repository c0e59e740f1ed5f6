"""The recheck with slow, failing and hanging hooks, under the real watchdog in virtual time.

Rounds begin after 300 s, 600 s and so on. Most scenes first fill the caches, and then make a hook slow.
"""

from dataclasses import replace
from functools import wraps
from itertools import count, pairwise

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core import Reject
from kruntimes_core.engine.plugin_work import RecheckWork
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.plugin_execution.thread import LIMIT_SECONDS
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from tests.cluster.scheduler.timed_hooks import TimedCluster, now, takes

NO = Reject("Closed")


def heavy(*values):
    return pytest.param(*values, marks=pytest.mark.heavy)


class Gate:
    """A filter that rejects the Runs with a certain label, except on the Pods that a scene has opened."""

    def __init__(self, label="team"):
        self.label = label
        self.seconds = 0
        self.opened = set()

    def prefilter(self, labels):
        return labels.get(self.label)

    def filter(self, pod, state):
        if state is None:
            return None
        takes(self.seconds, self.label)
        return None if pod.name in self.opened else NO

    def plugin(self, **hooks):
        usual = {"prefilter": self.prefilter, "filter": self.filter}
        return fake_plugin(self.label.title(), reasons=["Closed"], **usual | hooks)

    def plugin_with_closures(self, **hooks):
        """Return a correct plugin whose state differs at each call."""
        return self.plugin(
            prefilter=lambda labels: lambda: labels.get(self.label),
            filter=lambda pod, state: self.filter(pod, state()),
            **hooks,
        )


def with_supplied(*plugins):
    return profiles_of(*supplied_plugins(), *plugins)


def add_pods(site, number):
    for position in range(number):
        site.pod(f"py-{position}", runs=1_000)


def add_classes(site, number, label="team"):
    for position in range(number):
        site.run(f"{label}-{position}", labels={label: str(position)})


def add_other_runtime(site):
    """Add a Pod for fresh Runs. Placing them changes no Pod of the waiting Runs."""
    site.pod("other-0", runtime="other", runs=1_000)


async def calls_ahead_of_fresh_runs(site, number, pause_seconds):
    """Place Runs of the other Runtime in turn, and return the calls that each of them has waited for."""
    ahead = []
    for position in range(number):
        ahead.append(await site.calls_ahead_of(f"fresh-{position}", runtime="other"))
        await site.passes(pause_seconds)
    return ahead


# What the recheck costs other Runs


def counted(plugin):
    """Return a plugin whose calls are recorded under its name."""

    def recording(function):
        @wraps(function)
        def call(*arguments, **named):
            takes(0, plugin.name)
            return function(*arguments, **named)

        return call

    hooks = {name: replace(hook, function=recording(hook.function)) for name, hook in plugin.hooks.items()}
    return replace(plugin, hooks=hooks)


@pytest.mark.parametrize("with_another_plugin", [False, heavy(True)])
@pytest.mark.parametrize(("requests", "pods"), [(5, 4), heavy(200, 100)])
def test_the_supplied_plugins_are_not_called_again(requests, pods, with_another_plugin):
    plugins = [counted(plugin) for plugin in supplied_plugins()]
    if with_another_plugin:
        plugins.append(Gate().plugin())

    async def scene(site):
        for number in range(pods):
            site.pod(f"py-{number}", capacity={"gpu": 1_000})
            site.run(f"running-{number}", pod=f"py-{number}")
        for number in range(requests):
            site.run(f"r{number}", requests={"gpu": number + 1})
        await site.until(299)
        assert site.calls().count("RuntimePodAvailability") >= requests * pods
        await site.until(610)
        assert site.calls(since=299) == []
        assert bool(site.slices()) == with_another_plugin

    play(profiles_of(*plugins), scene, on=TimedCluster)


@pytest.mark.parametrize(("pods", "classes"), [(5, 3), heavy(100, 10)])
def test_a_fresh_run_waits_for_one_call_of_a_slow_filter_at_most(pods, classes):
    gate = Gate()

    async def scene(site):
        add_pods(site, pods)
        add_classes(site, classes)
        add_other_runtime(site)
        await site.until(299)
        gate.seconds = 0.02
        await site.until(300.005)
        ahead = await calls_ahead_of_fresh_runs(site, 20, pause_seconds=0.037)
        assert max(map(len, ahead)) == 1
        await site.until(599)
        assert site.calls(since=299) == site.repeated_calls() == ["team"] * pods * classes
        assert site.errors == []

    play(with_supplied(gate.plugin()), scene, on=TimedCluster)


@pytest.mark.parametrize("classes", [8, heavy(300)])
def test_a_run_of_another_runtime_waits_for_one_call_of_a_slow_prefilter_at_most(classes):
    gate = Gate()

    def prefilter(labels):
        if "team" in labels:
            takes(0.05, "prefilter")
        return labels.get("team")

    async def scene(site):
        site.pod(runs=2)
        site.run("running", pod="py-0")
        for number in range(classes):
            site.run(f"r{number}", labels={"team": str(number)}, requests={"runs": 2})
        add_other_runtime(site)
        await site.until(300.005)
        ahead = await calls_ahead_of_fresh_runs(site, 20, pause_seconds=0.087)
        assert max(calls.count("prefilter") for calls in ahead) == 1
        await site.until(599)
        assert site.calls(since=300).count("prefilter") == classes
        assert site.errors == []

    play(with_supplied(active_plugin("Backfill"), gate.plugin(prefilter=prefilter)), scene, on=TimedCluster)


@pytest.mark.parametrize("runs", [20, heavy(600)])
def test_states_that_are_closures_put_no_waiting_run_ahead_of_a_fresh_one(runs, caplog):
    def admit(state):
        if state() is not None:
            takes(0.005, "plan")

    async def scene(site):
        add_pods(site, 1)
        add_classes(site, runs)
        add_other_runtime(site)
        await site.until(300.001)
        ahead = await calls_ahead_of_fresh_runs(site, 10, pause_seconds=0.007)
        # The sweep has one plan under way, and may get the next turn.
        assert max(calls.count("plan") for calls in ahead) in (1, 2)
        await site.until(599)
        assert site.repeated_calls() == ["team"] * runs
        assert site.calls(since=300).count("plan") == runs  # those of the sweep
        assert (site.errors, caplog.messages) == ([], [])

    play(with_supplied(Gate().plugin_with_closures(admit=admit)), scene, on=TimedCluster)


@pytest.mark.parametrize("runs", [5, heavy(600)])
def test_a_reload_that_removes_a_very_slow_plugin_waits_for_one_call(runs):
    gate = Gate()

    async def scene(site):
        add_pods(site, 5)
        add_classes(site, runs)
        await site.until(299)
        gate.seconds = 2
        while not site.calls(since=299):
            await site.passes(0.5)
        reloaded = now()
        site.scheduler.reload(with_supplied())
        await site.passes(3)
        assert all(site.pod_of(f"team-{number}") for number in range(runs))
        await site.until(610)
        assert site.calls(since=reloaded) == ["team"]
        assert site.errors == []

    play(with_supplied(gate.plugin_with_closures()), scene, on=TimedCluster)


# Slices and pauses


@pytest.mark.parametrize(("call_seconds", "calls_a_slice"), [(0.0015, 7), heavy(0.02, 1), heavy(0.9, 1)])
def test_a_slice_takes_10_ms_or_one_call_and_a_pause_nine_times_as_long(call_seconds, calls_a_slice):
    gate = Gate()

    async def scene(site):
        add_pods(site, 21)
        add_classes(site, 1)
        await site.until(299)
        gate.seconds = call_seconds
        await site.until(500)
        slices = site.slices()
        assert len(site.repeated_calls()) == 21
        assert max(len(piece.calls) for piece in slices) == calls_a_slice
        for piece, following in pairwise(slices):
            assert following.began - piece.ended == pytest.approx(9 * piece.seconds, abs=0.001)

    play(with_supplied(gate.plugin()), scene, on=TimedCluster)


@pytest.mark.heavy
def test_a_slow_plugin_does_not_delay_the_rounds_of_a_fast_one():
    slow = Gate("slow")
    fast = Gate("fast")

    async def scene(site):
        add_pods(site, 20)
        add_classes(site, 2, "slow")
        add_classes(site, 1, "fast")
        await site.until(299)
        slow.seconds = 0.9  # so its round takes 360 s
        fast.seconds = 0.004
        for began in (300, 600):
            await site.until(began + 30)
            calls = site.repeated_calls(since=began)
            # The slow plugin may be in a call when the round begins, and may also get the first slice.
            assert calls[:22].count("fast") == 20
            assert calls[-1] == "slow"

    play(with_supplied(slow.plugin(), fast.plugin()), scene, on=TimedCluster)


@pytest.mark.heavy
def test_a_long_round_shares_the_time_with_the_later_rounds_of_another_plugin():
    long = Gate("long")
    short = Gate("short")

    async def scene(site):
        add_pods(site, 20)
        add_classes(site, 4, "long")
        add_classes(site, 1, "short")
        await site.until(299)
        long.seconds = 0.5
        short.seconds = 0.5
        await site.until(700)
        calls = site.repeated_calls(since=600)
        assert calls.count("long") >= 9
        assert calls.count("short") >= 9

    play(with_supplied(short.plugin(), long.plugin()), scene, on=TimedCluster)


def test_a_slice_does_not_make_its_profile_give_way_to_the_backlog_of_another():
    gate = Gate()
    backlog = fake_plugin("Backlog", admit=lambda: takes(0.05, "backlog"))
    busy = Profile(name="busy", plugins=(*supplied_plugins(), backlog), runtimes=frozenset({"busy"}))

    async def scene(site):
        add_pods(site, 1)
        add_classes(site, 1)
        add_other_runtime(site)
        site.pod("busy-0", runtime="busy", runs=1_000)
        await site.until(299)
        gate.seconds = 2
        await site.until(301.9)
        for number in range(20):
            site.run(f"b{number}", runtime="busy")
        await site.until(302.1)
        assert site.slices()[0].seconds >= 2
        assert await site.calls_ahead_of("fresh", runtime="other") in (["backlog"], ["backlog"] * 2)
        assert site.pod_of("b19") is None

    play(Profiles((*with_supplied(gate.plugin()).all, busy)), scene, on=TimedCluster)


# Outside data behind a slow hook


@pytest.mark.parametrize(
    "kind", ["list", *map(heavy, ["equal", "too large to cache", "targets", "new", "new for one Run"])]
)
def test_a_waiting_run_gets_the_last_pod_although_no_plan_could_try_them_all(kind):
    gate = Gate()
    numbers = count()
    prefilters = {
        "equal": lambda namespace: (),
        "list": lambda namespace: [],
        "too large to cache": lambda namespace: tuple(map(str, range(500))),
        "targets": lambda targets: targets,
        "new": lambda namespace: next(numbers),
        "new for one Run": lambda run: object(),
    }

    async def scene(site):
        add_pods(site, 15)
        site.run("r")
        await site.until(299)
        gate.seconds = 0.4
        gate.opened.add("py-9")  # the last by name
        await site.until(365)
        assert site.pod_of("r") == "py-9"
        assert len(site.repeated_calls()) == 15
        assert (site.errors, site.worker.slow_calls.counts) == ([], {})

    play(with_supplied(gate.plugin(prefilter=prefilters[kind])), scene, on=TimedCluster)


@pytest.mark.heavy
def test_each_pod_gets_its_turn_although_one_call_takes_most_of_the_limit():
    gate = Gate()

    async def scene(site):
        add_pods(site, 3)
        add_classes(site, 1)
        await site.until(299)
        gate.seconds = LIMIT_SECONDS - 1
        gate.opened.add("py-2")
        await site.until(400)
        assert (site.pod_of("team-0"), site.errors) == ("py-2", [])

    play(with_supplied(gate.plugin()), scene, on=TimedCluster)


@pytest.mark.heavy
@pytest.mark.parametrize("classes", [1, 15])
def test_the_last_of_many_runs_gets_its_new_state_from_a_slow_prefilter(classes):
    closed = set(range(15))

    def prefilter(labels):
        takes(0.4, "prefilter")
        team = int(labels["team"])
        return team % classes if team in closed else None

    async def scene(site):
        add_pods(site, 1)
        add_classes(site, 15)
        await site.until(299)
        closed.remove(14)
        await site.until(370)
        assert (site.pod_of("team-14"), site.errors) == ("py-0", [])

    play(with_supplied(Gate().plugin(prefilter=prefilter)), scene, on=TimedCluster)


# Failures and time limits


def test_an_urgent_run_keeps_its_hold_while_the_service_of_a_prefilter_is_down():
    def prefilter(labels):
        takes(0.001, "prefilter")
        if 299 < now() < 309:
            raise ConnectionError("the service is down")

    async def scene(site):
        site.pod(runs=9, capacity={"gpu": 2})
        for name in ("first", "second"):
            site.run(name, pod="py-0", requests={"gpu": 1})
        site.run("urgent", labels={"priority": "9"}, requests={"gpu": 2})
        await site.until(60)
        site.run("small", requests={"gpu": 1})
        await site.until(302)
        assert site.errors == [("Team", "prefilter")] * 2
        assert "the service is down" in site.log
        site.end("first")
        await site.until(310)
        assert len(site.scheduler.engine.holds) == 1
        site.end("second")
        await site.passes(0.1)
        assert (site.pod_of("urgent"), site.pod_of("small")) == ("py-0", None)
        assert site.repeated_calls() == ["prefilter"] * 2
        assert site.calls(since=299) == ["prefilter"] * 3  # the last one comes before the reservation

    backfill = active_plugin("Backfill", {"giveUpSeconds": 3_600})
    plugins = (active_plugin("PrioritySort"), backfill, Gate().plugin(prefilter=prefilter))
    play(with_supplied(*plugins), scene, on=TimedCluster)


@pytest.mark.parametrize("interruptible", [True, heavy(False)])
@pytest.mark.parametrize("hook", ["prefilter", heavy("filter")])
def test_a_hang_is_counted_and_logged_and_later_rounds_work_on_the_new_thread(hook, interruptible):
    def is_closed():
        takes(100 if 300 <= now() < 301 else 0, hook, interruptible=interruptible)
        return now() < 700

    hooks = {
        "prefilter": {"prefilter": lambda labels: is_closed(), "filter": lambda state: NO if state else None},
        "filter": {"filter": lambda pod: NO if is_closed() else None},
    }

    async def scene(site):
        add_pods(site, 1)
        site.run("r")
        await site.until(306.5)
        assert site.errors[0] == ("Fake", hook)
        assert site.slices()[0].seconds == pytest.approx(LIMIT_SECONDS + (not interruptible))
        assert f"failed in {hook}" in site.log
        await site.until(500)
        if interruptible:  # otherwise the profile is blocked, so each plan counts the error too
            assert len(site.errors) == 1
        site.scheduler.engine.counters.plugin_errors.clear()
        await site.until(899)
        assert site.pod_of("r") is None
        await site.until(901)
        assert site.pod_of("r") == "py-0"
        assert hook in site.repeated_calls(since=899)
        assert (site.errors, len(site.worker.threads)) == ([], 2)

    play(with_supplied(fake_plugin(reasons=["Closed"], **hooks[hook])), scene, on=TimedCluster)


@pytest.mark.parametrize("cause", ["a changed state", *map(heavy, ["a fresh Run", "new Pods", "the sweep"])])
def test_the_usual_time_limit_applies_to_every_plan_during_a_round(cause):
    gate = Gate()

    def prefilter(labels):
        if cause == "a changed state":
            return now() > 299
        return lambda: labels["team"]

    def admit(state):
        if cause == "the sweep" and now() > 299:
            takes(100, "admit")

    async def scene(site):
        add_pods(site, 5)
        add_classes(site, 1)
        await site.until(299)
        gate.seconds = 2
        await site.until(301)
        if cause == "a fresh Run":
            site.run("fresh", labels={"team": "fresh"})
        if cause == "new Pods":
            for number in range(5):
                site.pod(f"new-{number}")
        await site.until(307.5)
        plans = [piece for piece in site.pieces(since=299) if piece.calls and piece.kind is not RecheckWork]
        assert plans[0].seconds == pytest.approx(LIMIT_SECONDS)
        assert site.errors == [("Team", "admit" if cause == "the sweep" else "filter")]
        gate.seconds = 0

    play(with_supplied(gate.plugin(prefilter=prefilter, admit=admit)), scene, on=TimedCluster)


@pytest.mark.heavy
def test_the_timeout_of_a_plan_ends_the_round_and_later_rounds_work():
    gate = Gate()

    def admit(state):
        if state == "hangs":
            takes(100, "admit")

    async def scene(site):
        add_pods(site, 10)
        add_classes(site, 1)
        await site.until(299)
        gate.seconds = 0.1
        await site.until(302.5)
        site.run("hangs", labels={"team": "hangs"})
        await site.until(307.6)
        site.delete("hangs")
        await site.until(599)
        assert site.errors == [("Team", "admit")]
        # The other seven results belong to the instances of the former thread.
        assert site.repeated_calls() == ["team"] * 3
        await site.until(700)
        gate.opened.add("py-9")
        await site.until(911)
        assert site.pod_of("team-0") == "py-9"
        assert site.repeated_calls(since=899) == ["team"] * 10

    play(with_supplied(gate.plugin(admit=admit)), scene, on=TimedCluster)


@pytest.mark.parametrize("end", ["accepts", heavy("rejects"), heavy("hangs")])
def test_a_reload_during_a_slice_ends_the_round_and_the_new_plugin_gets_its_own(end):
    old = Gate("old")
    new = Gate("new")

    async def scene(site):
        add_pods(site, 3)
        site.run("r", labels={"old": "a", "new": "a"})
        await site.until(299)
        old.seconds = 100 if end == "hangs" else 2
        if end == "accepts":
            old.opened.add("py-0")
        await site.until(301)
        site.scheduler.reload(with_supplied(new.plugin()))
        await site.until(599)
        assert site.calls(since=299) == ["old", "new", "new", "new"]
        assert site.pod_of("r") is None
        assert site.errors == ([("Old", "filter")] if end == "hangs" else [])
        new.opened.add("py-2")
        await site.until(601)
        assert site.pod_of("r") == "py-2"
        assert site.repeated_calls(since=599) == ["new"] * 3

    play(with_supplied(old.plugin()), scene, on=TimedCluster)
