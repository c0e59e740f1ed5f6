"""Schedulers in which other Runs or a limit keep a Run waiting, and what its explanation says."""

from harness import SteppedScheduler
from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.times import format_time
from tests.explanation.asking import ask

LIMIT = "{name: FairShare, arguments: {limits: {y: {cpu: 4}}}}"


def with_plugins(enabled: str = "", pods: int = 1) -> SteppedScheduler:
    loaded = load_configuration(f"plugins: {{enabled: [{enabled}]}}", "config.yaml")
    scheduler = SteppedScheduler(build_profiles(loaded, PluginRegistry()))
    for number in range(pods):
        scheduler.pod(f"py-{number}", runs=9, capacity={"cpu": 8})
    return scheduler


def create(scheduler: SteppedScheduler, name: str, cpu: int = 1, **fields) -> None:
    created = {"creationTimestamp": format_time(scheduler.now.wall)}
    scheduler.run(name, requests={"cpu": cpu}, metadata=created, **fields)
    scheduler.advance(1)


def said(scheduler: SteppedScheduler) -> str:
    explained = ask(scheduler)["explanation"]
    return " ".join([*explained["sentences"], *(one["text"] for one in explained["actions"])])


def stream(scheduler: SteppedScheduler, numbers: range, **fields) -> None:
    """Every ten seconds a small Run arrives, and the one before it ends."""
    for number in numbers:
        create(scheduler, f"small-{number}", **fields)
        if number and scheduler.pod_of(f"small-{number - 1}"):
            scheduler.end(f"small-{number - 1}")
        scheduler.advance(9)


def passed_by_small_runs(scheduler: SteppedScheduler, cpu: int = 8, **fields) -> None:
    stream(scheduler, range(1), **fields)
    create(scheduler, "r", cpu, **fields)
    stream(scheduler, range(1, 20), **fields)
