"""Plugins of every sort that the scheduler treats differently."""

from collections import Counter
from dataclasses import replace
from datetime import timedelta
from functools import cache, lru_cache, partial

from kruntimes_core import LabelSelector, Nomination, Reject, Urgent, Watch
from kruntimes_core.framework.profile import (
    ActivePlugin,
    CurrentCall,
    Hook,
    InterruptedCallError,
    PluginError,
    Profile,
    Profiles,
)
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, supplied_plugins
from tests.faults.odd import odd_plugin
from tests.faults.record import Record
from tests.faults.scenario import OPEN, RUNTIMES, WANTED, BackfillArguments, FairShareArguments, Rules
from tests.faults.threads import in_plugin
from tests.faults.watched import BAD

BUDGET = 2
"""How many Runs of the app `a` the plugin Budget lets be active."""
EMBARGO_ENDS = NOW + timedelta(seconds=11.3)
"""Until then the plugin Embargo keeps the app `c` out of the west."""
_NO = Reject("No")
_JUNK = {
    "filter": "no",
    "score": None,
    "reserve": 1,
    "group_key": float("nan"),
    "admit": 1,
    "postfilter": Nomination("no-such-pod"),
}

_supplied = cache(supplied_plugins)


@cache
def _app(name: str) -> LabelSelector:
    return LabelSelector.parse(f"app={name}")


@cache
def _backfill(given: BackfillArguments) -> ActivePlugin:
    times = {"afterSeconds": given.after_seconds, "giveUpSeconds": given.give_up_seconds}
    return active_plugin("Backfill", {"maxHolds": given.max_holds, **times})


@lru_cache(maxsize=8)
def _fair_share(given: FairShareArguments) -> ActivePlugin:
    limits: dict[str, dict[str, int]] = {}
    for tenant, resource, amount in given.limits:
        limits.setdefault(tenant, {})[resource] = amount
    return active_plugin("FairShare", {"weights": dict(given.weights), "limits": limits})


@cache
def _quota(given: tuple[tuple[str, str, int], ...]) -> ActivePlugin:
    limits = {app: {resource: amount} for app, resource, amount in given}
    return active_plugin("Quota", {"limits": {"app": limits}})


class Plugins:
    """The plugin instances of one profile. `oracle.py` reimplements their rules."""

    def __init__(self, rules: Rules, replica: str, record: Record) -> None:
        self.reserved: Counter[tuple[str, str]] = Counter()
        """Calls of Ledger's `reserve` without their `unreserve`, by the UIDs of Run and Pod."""
        self._rules = rules
        self._replica = replica
        self._record = record
        self._last_pod = ""

    def build(self) -> tuple[ActivePlugin, ...]:
        hooks = {
            "Zone": {"prefilter": self._zone_of, "filter": self._in_zone, "score": self._zone_score},
            "LateTargets": {"prefilter": self._keep_targets, "filter": self._read_targets},
            "Ledger": {"reserve": self._reserve, "unreserve": self._unreserve},
            "Sticky": {"stateful": True, "score": self._sticky_score, "reserve": self._stick},
            "Budget": {"filter": self._within_budget},
            "Order": {"queue_key": self._queue_key},
            "Embargo": {"filter": self._embargo},
        }
        always = ("Zone", "Order") if self._rules.urgent else ("Zone",)
        active = [name for name in hooks if name in always or name in self._rules.plugins]
        if self._record.scenario.odd:
            active = [name for name in active if name != "Order"]
        fakes = [fake_plugin(name, reasons=["No"], **hooks[name]) for name in active]
        fakes += [self._pools()] if self._rules.label else []
        fakes += [self._faulty(odd_plugin(self._record))] if self._record.scenario.odd else []
        rules = self._rules
        real = ((_backfill, rules.backfill), (_fair_share, rules.fair_share), (_quota, rules.quota))
        return (*_supplied(), *fakes, *(self._faulty(build(given)) for build, given in real if given))

    def _pools(self) -> ActivePlugin:
        """The app `a` needs a known Node, in the wanted pool if there is one, and `c` a ConfigMap."""

        def keep(obj):
            in_plugin("keep")
            if obj["metadata"]["labels"][self._rules.label] == BAD:
                raise RuntimeError("a fault")
            return obj["metadata"]["labels"][self._rules.label]

        def prefilter(labels, watched):
            return labels["app"], watched["maps"].get(WANTED) if labels["app"] == "a" else None

        def admit(state, watched):
            return _NO if state[0] == "c" and OPEN not in watched["maps"] else None

        def in_pool(pod, state, watched):
            app, wanted = state
            if app != "a":
                return None
            pool = watched["nodes"].get(pod.node)
            return None if pool is not None and wanted in (None, pool) else _NO

        def score(pod, state, watched):
            return 20 * (state[0] != "b" and watched["nodes"].get(pod.node) == "y")

        watches = {
            "nodes": Watch("nodes", keep=keep),
            "maps": Watch("configmaps", namespace="default", keep=keep),
        }
        hooks = {"prefilter": prefilter, "admit": admit, "filter": in_pool, "score": score}
        return self._faulty(fake_plugin("Pools", reasons=["No"], watches=watches, **hooks))

    def _faulty(self, plugin: ActivePlugin) -> ActivePlugin:
        def call(name, function, *arguments):
            return self._answer(name, function(*arguments))

        hooks = {
            name: Hook(partial(call, name, one.function), one.names) for name, one in plugin.hooks.items()
        }
        return replace(plugin, hooks=hooks)

    def rebuild(self, current: CurrentCall) -> tuple[ActivePlugin, ...]:
        """After a timeout. Ledger keeps its accounts outside of its instance, and Sticky forgets."""
        self._record.count("plugins built again")
        with current.load("Zone", "fake-zone 1.0", "constructor"):
            try:
                self._answer("constructor", None)
            except (RuntimeError, InterruptedCallError) as error:
                raise PluginError("Zone", "fake-zone 1.0", "constructor", str(error)) from None
        self._last_pod = ""
        return self.build()

    def _answer(self, hook: str, answer: object) -> object:
        in_plugin(hook)
        if self._record.strikes("plugin raises", self._replica, hook):
            raise RuntimeError("a fault")
        if hook in _JUNK and self._record.strikes("plugin junk", self._replica, hook):
            return _JUNK[hook]
        return answer

    def _zone_of(self, labels):
        return self._answer("prefilter", labels.get("zone"))

    def _in_zone(self, pod, state):
        return self._answer("filter", None if state in (None, pod.labels["zone"]) else _NO)

    def _zone_score(self, pod):
        return self._answer("score", 10 * (pod.labels["zone"] == "east"))

    def _keep_targets(self, labels, targets):
        # A closure, because the scheduler would read the targets when it hashes a tuple or a dataclass.
        return (lambda: targets.any(_app(labels["after"]))) if "after" in labels else None

    def _read_targets(self, state):
        return None if state is None or state() else _NO

    def _reserve(self, pod, run):
        self.reserved[run.uid, pod.uid] += 1
        return self._answer("reserve", _NO if pod.labels["zone"] == self._rules.closed_zone else None)

    def _unreserve(self, pod, run):
        self.reserved[run.uid, pod.uid] -= 1
        if self.reserved[run.uid, pod.uid] < 0:
            self._record.broken("unreserve", f"{self._replica}: no reserve of {run.uid} on {pod.uid}")
        self._answer("unreserve", None)

    def _sticky_score(self, pod):
        return 100 * (pod.name == self._last_pod)

    def _stick(self, pod):
        self._last_pod = pod.name

    def _within_budget(self, run, snapshot):
        return _NO if run.labels["app"] == "a" and snapshot.targets.count(_app("a")) >= BUDGET else None

    def _embargo(self, pod, run, snapshot):
        if (run.labels["app"], pod.labels["zone"]) != ("c", "west") or snapshot.now >= EMBARGO_ENDS:
            return None
        self._record.count("a filter names a time")
        return Reject("No", retry_at=EMBARGO_ENDS)

    def _queue_key(self, run):
        urgency = self._rules.urgency(run.labels)
        return self._answer("queue_key", Urgent(urgency) if urgency else run.labels["app"])


def build_profiles(rules: Rules, replica: str, record: Record) -> tuple[Profiles, dict[str, Plugins]]:
    """The profiles, and the instances that serve each Runtime."""
    first, second = (Plugins(rules.of(runtime), replica, record) for runtime in RUNTIMES)
    default = Profile(plugins=first.build(), build=first.rebuild)
    if not rules.two_profiles:
        return Profiles((default,)), dict.fromkeys(RUNTIMES, first)
    other = Profile(
        name="other", plugins=second.build(), build=second.rebuild, runtimes=frozenset(RUNTIMES[1:])
    )
    return Profiles((default, other)), dict(zip(RUNTIMES, (first, second), strict=True))
