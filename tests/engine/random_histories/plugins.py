"""Plugins whose results are easy to reuse wrongly. Each call of a function here makes a new instance."""

from collections.abc import Callable
from dataclasses import replace

from kruntimes_core import Reject
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing import matching
from kruntimes_core.testing.plugins import active_plugin, fake_plugin

APP_A = matching(app="a")


def late_filter() -> ActivePlugin:
    return fake_plugin(
        prefilter=lambda labels, targets: {"follows": labels["app"] != "a", "targets": targets},
        filter=lambda state: (
            Reject("Early") if state["follows"] and not state["targets"].any(APP_A) else None
        ),
        reasons=["Early"],
    )


def late_scorer() -> ActivePlugin:
    """It reads the targets only about some Pods, so the first read may come long after prefilter."""
    return fake_plugin(
        prefilter=lambda targets: [targets],
        score=lambda pod, state: 50 if pod.name == "py-0" or not pod.usage else 100 * (state[0].total() % 2),
        weight=10,
    )


def incomplete_scorer() -> ActivePlugin:
    return fake_plugin(score=lambda pod: {"py-0": 50, "js-0": 50}.get(pod.name))


def stateful_scorer() -> ActivePlugin:
    last: list[str] = []
    return fake_plugin(
        score=lambda pod: 0 if last[-1:] == [pod.name] else 100,
        reserve=lambda pod: last.append(pod.name),
        weight=10,
        stateful=True,
    )


UNUSUAL: dict[str, Callable[[], ActivePlugin]] = {
    make.__name__: make for make in (late_filter, late_scorer, incomplete_scorer, stateful_scorer)
}


def backfill(**arguments: float) -> ActivePlugin:
    return active_plugin("Backfill", {"afterSeconds": 0} | arguments)


def fair_share() -> ActivePlugin:
    limits = {"a": {"runs": 2}, "b": {"gpu": 1}}
    return active_plugin("FairShare", {"tenantLabel": "app", "weights": {"c": 2}, "limits": limits})


COMPETITION: dict[str, Callable[[], list[ActivePlugin]]] = {
    "holds": lambda: [backfill()],
    "shares": lambda: [fair_share()],
    "both": lambda: [backfill(afterSeconds=1, maxHolds=2, giveUpSeconds=10), fair_share()],
    "holds and late targets": lambda: [backfill(), late_filter()],
}


def with_plugin(profiles: Profiles, *plugins: ActivePlugin) -> Profiles:
    """The one profile, with more plugins at its end."""
    (profile,) = profiles.all
    return Profiles((replace(profile, plugins=(*profile.plugins, *plugins)),))
