"""Plugins that decide the same, but are written with different signatures."""

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.busy.driver import spend

PREFILTERS = {
    "prefilter(labels)": lambda labels: labels.get("pool"),
    "prefilter(run)": lambda run: run.labels.get("pool"),
    "prefilter(labels,snapshot)": lambda labels, snapshot: labels.get("pool"),
    "prefilter(run,snapshot)": lambda run, snapshot: run.labels.get("pool"),
}


def pool_by_name(run):
    """Return a Run's pool, and read its name too. A filter that does so gives each Run its own class."""
    return run.labels.get("pool") if run.name else None


def signatures(hook, decide):
    """Return the ways to write a `filter`, `score` or `reserve` that returns `decide(pool, pod)`."""
    by_state = {"prefilter": PREFILTERS["prefilter(labels)"], hook: lambda state, pod: decide(state, pod)}
    ways = {name: {**by_state, "prefilter": prefilter} for name, prefilter in PREFILTERS.items()}
    ways["run"] = {hook: lambda run, pod: decide(run.labels.get("pool"), pod)}
    if hook == "filter":
        ways["run.name"] = {hook: lambda run, pod: decide(pool_by_name(run), pod)}
    ways["stateful"] = {**by_state, "stateful": True}
    if hook == "reserve":
        ways["now"] = {**by_state, hook: lambda state, pod, now: decide(state, pod)}
    else:
        ways["snapshot"] = {**by_state, hook: lambda snapshot, state, pod: decide(state, pod)}
        ways["run,snapshot"] = {hook: lambda snapshot, run, pod: decide(pool_by_name(run), pod)}
    return ways


SIGNATURES = {hook: list(signatures(hook, None)) for hook in ("filter", "score", "reserve")}
BY_STATE = "prefilter(labels)"
BY_NAME = "run.name"


def pools(signature=BY_STATE, seconds=0.0, slow_pool_seconds=0.0):
    """Return a filter that keeps each Run in the pool of its label.

    seconds: the cost of each call. slow_pool_seconds: the further cost of accepting a Pod of the pool `slow`.
    """

    def decide(pool, pod):
        spend(seconds)
        if pool != pod.labels.get("pool"):
            return Reject("OtherPool")
        if pool == "slow":
            spend(slow_pool_seconds)
        return None

    return fake_plugin("Pools", reasons=["OtherPool"], **signatures("filter", decide)[signature])


def scorer(signature=BY_STATE, seconds=0.0):
    """Return a scorer that prefers no Pod, and takes so long for each."""

    def decide(pool, pod):
        spend(seconds)
        return 0

    return fake_plugin("Scorer", **signatures("score", decide)[signature])


def reserver(signature=BY_STATE, seconds=0.0):
    """Return a plugin whose `reserve` takes so long, and refuses nothing."""
    return fake_plugin("Reserver", **signatures("reserve", lambda pool, pod: spend(seconds))[signature])


def backfill():
    """Return a Backfill that holds a Pod at once."""
    return active_plugin("Backfill", {"afterSeconds": 0})
