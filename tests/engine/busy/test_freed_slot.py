"""If all Pods are full, a freed slot costs a few plans, whatever the hooks of a plugin take."""

import pytest

from kruntimes_core.testing.plugins import profiles_of, supplied_plugins
from tests.engine.busy.driver import BusyScheduler
from tests.engine.busy.rules import BY_NAME, SIGNATURES, backfill, pools, reserver, scorer

PLUGINS = {"filter": pools, "score": scorer, "reserve": reserver}
PLACES = {
    "last": lambda plugin: [*supplied_plugins(), plugin],
    "first": lambda plugin: [plugin, *supplied_plugins()],
    "beside Backfill": lambda plugin: [*supplied_plugins(), plugin, backfill()],
    "first, beside Backfill": lambda plugin: [plugin, *supplied_plugins(), backfill()],
}
PODS = 2


def cases():
    for hook in PLUGINS:
        for signature in SIGNATURES[hook]:
            for place in PLACES:
                is_fast = place == "last" and signature in ("run", BY_NAME, "snapshot", "stateful")
                yield pytest.param(hook, signature, place, marks=() if is_fast else pytest.mark.heavy)


def plans_for_freed_slots(plugins, waiting):
    """End a Run on each full Pod in turn, and return the number of plans that each end has caused."""
    scheduler = BusyScheduler(profiles_of(*plugins))
    scheduler.pool("a", pods=PODS)
    names = [f"run-{number}" for number in range(PODS + waiting)]
    for name in names:
        scheduler.submit(name, labels={"pool": "a"})
    scheduler.until_idle()

    plans = []
    for name in names[:PODS]:
        scheduler.plans.clear()
        scheduler.end(name)
        scheduler.until_idle()
        plans.append(scheduler.plans.total())
    assert scheduler.started("run") == names[: 2 * PODS]
    return plans


@pytest.mark.parametrize(("hook", "signature", "place"), list(cases()))
def test_the_plans_for_a_freed_slot_do_not_grow_with_the_queue(hook, signature, place):
    plugins = PLACES[place](PLUGINS[hook](signature))

    short = plans_for_freed_slots(plugins, waiting=8)
    long = plans_for_freed_slots(plugins, waiting=24)

    assert long == short
    assert max(long) <= 4
