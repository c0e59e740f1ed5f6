"""In any history, the recheck changes nothing for a correct plugin, and outside data leaves no Run stuck."""

import inspect
from dataclasses import dataclass

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from kruntimes_core import Reject, Watch
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.recheck import Recheck
from kruntimes_core.framework.runtime import ScheduleResult
from kruntimes_core.framework.runtime.runner import Runner
from kruntimes_core.testing.plugins import fake_plugin
from lines import examples
from tests.engine.paced_recheck import FORMS, PacedScheduler
from tests.engine.random_histories.history import History, holds, placements
from tests.engine.random_histories.plugins import APP_A, COMPETITION, UNUSUAL, with_plugin
from tests.engine.random_histories.steps import apps, histories, node_changes, steps, watch_steps
from tests.engine.random_histories.watching import READERS, WatchHistory

pytestmark = pytest.mark.heavy

NO = Reject("No")
NEVER = 1e6
PODS = frozenset(["py-0", "py-1", "py-2", "js-0"])
CLOSED_BY_APP = {"a": frozenset(), "b": frozenset(["py-0"]), "c": frozenset(["py-1", "js-0", "admit"])}
"""What a correct rule closes: Pods by their names, and with "admit" the whole cluster."""


@dataclass(frozen=True)
class Rule:
    """Describes a plugin whose state says what is closed to a Run."""

    form: str
    hooks: frozenset[str]
    """Those that it has beside `prefilter`."""
    prefilter_takes: str
    filter_takes: str
    outside_data_in: str = ""
    """The hook that also reads what is closed from outside. Empty for a correct plugin."""


def taking(names, function):
    """Return a hook that takes these arguments, and passes them on by name."""
    names = list(dict.fromkeys(names))

    def hook(*arguments):
        return function(**dict(zip(names, arguments, strict=True)))

    kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
    hook.__signature__ = inspect.Signature([inspect.Parameter(name, kind) for name in names])
    return hook


def prefilter_of(rule, outside):
    form = FORMS[rule.form]

    def prefilter(labels, targets=None, watched=None, **_):
        app = labels["app"]
        if rule.outside_data_in == "prefilter":
            return form.make(outside[app])
        if rule.outside_data_in:
            return form.make(frozenset([app]))
        names = CLOSED_BY_APP[app]
        if targets is not None and targets.any(APP_A):
            names ^= {"py-0", "py-2"}
        if watched is not None and watched["nodes"].get("n1") == app:
            names ^= {"py-1", "admit"}
        return form.make(names)

    return taking(["labels", rule.prefilter_takes], prefilter)


def plugin_of(rule, label, outside):
    """label: the one that it keeps of each Node. outside: what is closed to each app."""
    form = FORMS[rule.form]

    def closed(state, hook):
        names = form.read(state)
        if rule.outside_data_in == hook:
            (app,) = names
            return outside[app]
        return names

    def filter_pod(pod, state, watched=None, **_):
        if watched is not None and watched["nodes"].get(pod.node) == "a":
            return None
        return NO if pod.name in closed(state, "filter") else None

    def admit(state, namespace_usage):
        # A correct rule that rejected for good would keep a third of the Runs from all other hooks.
        applies = rule.outside_data_in or namespace_usage.of("app", "a")
        return NO if applies and "admit" in closed(state, "admit") else None

    hooks = {
        "filter": taking(["pod", "state", rule.filter_takes], filter_pod),
        "admit": admit,
        "score": lambda pod, state: 100 if pod.name in form.read(state) else 0,
        "reserve": lambda pod, state: NO if pod.name == "py-0" and "py-1" in form.read(state) else None,
    }
    watching = "watched" in (rule.prefilter_takes, rule.filter_takes)
    nodes = Watch("nodes", keep=lambda node: node["metadata"]["labels"].get(label))
    return fake_plugin(
        "Rule",
        reasons=["No"],
        weight=10,
        watches={"nodes": nodes} if watching else None,
        prefilter=prefilter_of(rule, outside),
        **{name: hooks[name] for name in rule.hooks},
    )


class RuleHistory(WatchHistory):
    """Its step `keep` reloads the rule, and its step `close` changes the outside data."""

    def __init__(self, scheduler, rule):
        self.rule = rule
        self.outside = dict.fromkeys("abc", PODS | {"admit"})
        super().__init__(scheduler, kind="")

    def keep(self, label):
        plugin = plugin_of(self.rule, label, self.outside)
        self.use(with_plugin(self._others, plugin))

    def close(self, app, names):
        self.outside[app] = names


pauses = st.sampled_from([0, 0.02, 0.1, 0.4])
competitors = st.sampled_from(["", "holds", "shares", "both"])
prefilter_arguments = st.sampled_from(["labels", "labels", "run", "snapshot", "targets", "watched"])
filter_arguments = st.sampled_from(["pod", "pod", "run", "snapshot", "watched"])
# A reload empties the caches, so it is rare here.
rule_steps = st.one_of(steps.map(tuple), steps.map(tuple), node_changes, watch_steps.map(tuple))
closings = st.tuples(
    st.just("close"), apps, st.just(frozenset()) | st.frozensets(st.sampled_from([*sorted(PODS), "admit"]))
)


def seeded(number):
    return settings(max_examples=examples(number), suppress_health_check=list(HealthCheck))


def with_competitors(profiles, kind):
    return with_plugin(profiles, *COMPETITION[kind]()) if kind else profiles


# Correct plugins


def paced(profiles, pause, recheck_seconds):
    # The sweep that comes with each round then adds no plans.
    times = Settings(sweep_interval=ticks(2), recheck_interval=ticks(recheck_seconds))
    return PacedScheduler(profiles, pause, settings=times)


def assert_equal_decisions(rechecking, plain, history, caplog):
    caplog.clear()
    for step in history:
        for played in (rechecking, plain):
            played.play(step)
            played.scheduler.advance(1)
        assert placements(rechecking.scheduler) == placements(plain.scheduler)
        assert holds(rechecking.scheduler) == holds(plain.scheduler)
    assert rechecking.scheduler.engine.counters.plugin_errors == plain.scheduler.engine.counters.plugin_errors
    assert rechecking.scheduler.engine.counters.rescues == 0
    assert not caplog.records


@pytest.mark.parametrize("form", FORMS)
@seeded(8)
@given(data=st.data())
def test_the_recheck_changes_no_decision_whatever_the_state_is(profiles, form, caplog, data):
    hooks = data.draw(st.frozensets(st.sampled_from(["admit", "score", "reserve"])))
    if not hooks or data.draw(st.sampled_from([True, True, False])):
        hooks |= {"filter"}
    rule = Rule(form, hooks, data.draw(prefilter_arguments), data.draw(filter_arguments))
    others = data.draw(competitors)
    pause = data.draw(pauses)
    rechecking = RuleHistory(paced(with_competitors(profiles, others), pause, 2), rule)
    plain = RuleHistory(paced(with_competitors(profiles, others), pause, NEVER), rule)

    assert_equal_decisions(rechecking, plain, data.draw(histories(rule_steps)), caplog)

    assert rechecking.scheduler.works["RecheckWork"] > 0


@pytest.mark.parametrize("kind", [*UNUSUAL, *READERS, *COMPETITION])
@seeded(4)
@given(data=st.data())
def test_the_recheck_changes_no_decision_with_unusual_plugins(profiles, kind, caplog, data):
    pause = data.draw(pauses)

    def played(recheck_seconds):
        if kind in READERS:
            return WatchHistory(paced(profiles, pause, recheck_seconds), kind)
        plugins = COMPETITION[kind]() if kind in COMPETITION else [UNUSUAL[kind]()]
        return History(paced(with_plugin(profiles, *plugins), pause, recheck_seconds))

    history = data.draw(histories(watch_steps) if kind in READERS else histories())
    assert_equal_decisions(played(2), played(NEVER), history, caplog)


# Outside data


def stuck_runs(scheduler):
    """Return the waiting Runs for which a plan without any cache finds a Pod that is not held."""
    engine = scheduler.engine
    runner = Runner(engine.profiles.all[0], reuse=False)
    held = {hold.pod.name for hold in engine.holds.all()}
    stuck = []
    for waiting in engine.queue.unschedulable.classes():
        snapshot = engine.cache.snapshot(*waiting.key.runtime_key, scheduler.now.wall)
        for entry in waiting.members():
            if isinstance(runner.plan(entry.run, snapshot, excluded=held), ScheduleResult):
                stuck.append(entry.run.name)
    return stuck


def assert_no_run_stays_stuck(profiles, form, hook, data):
    hooks = data.draw(st.sampled_from([{"filter"}, {"admit"}, {"filter", "admit", "score"}]))
    if hook != "prefilter":
        hooks = hooks | {hook}
    rule = Rule(form, frozenset(hooks), data.draw(prefilter_arguments), data.draw(filter_arguments), hook)
    times = Settings(sweep_interval=ticks(NEVER), recheck_interval=ticks(2))
    own = with_competitors(profiles, data.draw(competitors))
    played = RuleHistory(PacedScheduler(own, data.draw(pauses), settings=times), rule)

    history = data.draw(histories(st.one_of(rule_steps.map(tuple), closings)))
    for step in [*history, *data.draw(st.lists(closings, min_size=1, max_size=3))]:
        played.play(step)
        played.scheduler.advance(0.5)
    # The round that is under way ends, a whole round follows, and then a sweep.
    played.scheduler.pause_seconds = 0
    played.scheduler.advance(7)

    assert stuck_runs(played.scheduler) == [], "stuck"
    assert not played.scheduler.engine.counters.plugin_errors


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("hook", ["prefilter", "admit", "filter"])
@seeded(4)
@given(data=st.data())
def test_outside_data_leaves_no_run_stuck(profiles, form, hook, data):
    assert_no_run_stays_stuck(profiles, form, hook, data)


@pytest.mark.parametrize("hook", ["prefilter", "admit", "filter"])
def test_runs_stay_stuck_without_the_recheck(profiles, hook, monkeypatch):
    if hook == "admit":  # it is never cached, so only the sweep that comes with each round notices
        monkeypatch.setattr("kruntimes_core.engine.schedule_one.ScheduleOne.sweep", lambda *_: None)
    else:
        monkeypatch.setattr(Recheck, "begin", lambda *_: None)

    @settings(seeded(4), max_examples=100, phases=[Phase.generate], report_multiple_bugs=False)
    @given(data=st.data())
    def search(data):
        assert_no_run_stays_stuck(profiles, "value", hook, data)

    with pytest.raises(AssertionError, match="stuck"):
        search()
