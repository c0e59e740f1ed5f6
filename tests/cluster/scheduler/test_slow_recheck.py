"""Results that a slow hook gave one by one expire together, under the real watchdog in virtual time."""

from itertools import count
from random import Random
from types import SimpleNamespace

import pytest
from greenlet import getcurrent
from virtual.scheduler_cluster import play

from kruntimes_core import Reject
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.plugin_execution.worker_and_watchdog import ThreadPluginWorker
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.faults.threads import VirtualThread

NO = Reject("Closed")


def takes(seconds):
    getcurrent().thread._sleep(seconds)


def play_with(scene, **hooks):
    """Play a scene, and return the worker and the errors that were counted."""
    record = SimpleNamespace(random=Random, plugin_seconds=0.001, count=len)
    worker = ThreadPluginWorker(
        SimpleNamespace(warning=lambda *_, **__: None),
        moment_seconds=0,
        new_thread=lambda ended: VirtualThread("", record, 0, ended),
    )
    errors = []

    async def whole(site):
        site.scheduler.engine.counters.plugin_failed = lambda *error: errors.append(error)
        site.start()
        await scene(site)

    profiles = profiles_of(*supplied_plugins(), fake_plugin(reasons=["Closed"], **hooks))
    settings = Settings(heartbeat_staleness=ticks(10_000), sweep_interval=ticks(3_600))
    play(profiles, whole, plugin_worker=worker, settings=settings)
    return worker, errors


def closing(closed, seconds):
    return lambda pod, state: takes(seconds) or (NO if pod.name in closed else None)


@pytest.mark.parametrize("state", [tuple, list, lambda: tuple(map(str, range(500)))])
def test_a_waiting_run_gets_the_last_pod_without_a_timeout_or_a_slow_call(state):
    closed = [f"py-{number:02}" for number in range(30)]

    async def scene(site):
        site.run("r")
        for name in closed:
            site.pod(name, beating=False)
            await site.passes(1)
        closed.pop()
        await site.passes(270 + 130)
        assert site.pod_of("r") == "py-29"

    worker, errors = play_with(scene, prefilter=lambda namespace: state(), filter=closing(closed, 0.4))
    assert (errors, worker.slow_calls.counts) == ([], {})


def test_each_pod_gets_its_turn_although_one_call_takes_most_of_the_limit():
    closed = ["py-1", "py-2", "py-3"]

    async def scene(site):
        for name in ["py-0", *closed]:
            site.pod(name, runs=9, beating=False)
            site.run(name)
            await site.passes(10)
            site.ready("py-0", False)  # so that only the new Pod is due
        site.ready("py-0", True)
        closed.pop()
        for name in "abc":
            await site.passes(300)
            site.run(name, labels={"run": name})
        await site.passes(10)
        assert [site.pod_of(name) for name in "abc"] == ["py-0", "py-0", "py-3"]

    assert play_with(scene, prefilter=lambda namespace: [], filter=closing(closed, 4))[1] == []


@pytest.mark.parametrize("classes", [1, 30])
def test_a_slow_prefilter_renews_many_runs_in_steps(classes):
    closed = [str(number) for number in range(30)]

    async def scene(site):
        for name in closed:
            site.run(name, labels={"t": name})
            await site.passes(1)
        closed.pop()
        await site.passes(270.1)
        site.pod(beating=False)  # wakes all classes for one batch
        await site.passes(130)
        assert site.pod_of("29") == "py-0"

    def prefilter(labels):
        takes(0.4)
        return labels["t"] in closed, int(labels["t"]) % classes

    assert play_with(scene, prefilter=prefilter, filter=lambda state: NO if state[0] else None)[1] == []


def test_a_call_that_hangs_in_a_renewal_is_interrupted():
    seconds = iter([0, 1_000])

    async def scene(site):
        site.pod(beating=False)
        site.run("r")
        await site.passes(311)

    assert play_with(scene, filter=lambda pod: takes(next(seconds, 0)) or NO)[1] == [("Fake", "filter")]


@pytest.mark.parametrize("kind", ["targets", "changes", "changes for one Run", "large Run"])
def test_a_new_state_or_one_with_the_targets_causes_no_timeout(kind, monkeypatch):
    if kind == "large Run":
        monkeypatch.setattr("kruntimes_core.framework.runtime.prefilter.LARGEST_RUN", 0)
    closed, numbers = [f"py-{number:02}" for number in range(40)], count()
    prefilters = {
        "targets": lambda targets: targets,
        "large Run": lambda namespace: next(numbers),
        "changes": lambda namespace: next(numbers),
        "changes for one Run": lambda run: next(numbers),
    }

    async def scene(site):
        site.run("r")
        for name in closed:
            site.pod(name, beating=False)
            await site.passes(1)
        closed.pop()
        await site.passes(450)
        assert site.pod_of("r") == "py-39"

    assert play_with(scene, prefilter=prefilters[kind], filter=closing(closed, 0.4))[1] == []
