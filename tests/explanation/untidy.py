"""Random Runtimes with Pods that an older template has left, and with filters that read more than capacity.

The oracle acts as a Deployment does: a new Pod comes from the present template, whichever Pod an answer
copies. Each check raises `AssertionError`, or yields the cases that it has seen.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from random import Random

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.times import format_time
from kruntimes_core.model.watch import Source
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask, run_for

WARM_UP_SECONDS = 20
POLL_SECONDS = 5


def warm_up(polls: bool = False):
    """A filter that rejects young Pods. Its `retry_at` is the end of the warm-up, or the next poll."""

    def reject_young(pod, snapshot):
        warm = pod.created + timedelta(seconds=WARM_UP_SECONDS)
        retry_at = snapshot.now + timedelta(seconds=POLL_SECONDS) if polls else warm
        return Reject("Young", retry_at=retry_at) if snapshot.now < warm else None

    return fake_plugin("WarmUp", reasons=["Young"], filter=reject_young)


APPROVAL = fake_plugin(
    "Approval",
    reasons=["Unapproved"],
    filter=lambda pod, run: (
        None if run.annotations.get("approved") == pod.annotations["image"] else Reject("Unapproved")
    ),
)
POLICY = replace(
    fake_plugin(
        "Policy",
        reasons=["Closed"],
        filter=lambda watched: None if watched["policy"].get("ops/policy") == "open" else Reject("Closed"),
    ),
    watches={"policy": Watch("configmaps", keep=lambda found: found["data"]["state"])},
)


def used_up(hook: str = "filter"):
    """A stateful plugin that rejects the Pod `py-used`, in `filter` or in `reserve`."""
    hooks = {hook: lambda pod: Reject("UsedUp") if pod.name == "py-used" else None}
    return fake_plugin("Recycle", reasons=["UsedUp"], stateful=True, **hooks)


def advised_pods(answer) -> int:
    """Return how many Pods the answer's command adds, or 0 if it has no such command."""
    return sum(map(int, re.findall(r"scale py --add (\d+)", str(answer["explanation"]["actions"]))))


def counted_pods(answer) -> int:
    """Return how many more Pods the text of the answer's count asks for."""
    return sum(map(int, re.findall(r"(\d+) more Pod", answer["missingPods"]["text"])))


def set_policy(scheduler: SteppedScheduler, state: str | None) -> None:
    """List the ConfigMap that `POLICY` looks up, or no ConfigMap if `state` is None."""
    found = {"metadata": {"namespace": "ops", "name": "policy"}, "data": {"state": state}}
    scheduler.tell(ObjectsListed(Source("configmaps"), {"ops/policy": found} if state else {}))


def add_pod(scheduler: SteppedScheduler, name: str, age: int = 0, state: str = "Running", **fields) -> None:
    """Create a Pod that is `age` seconds old. `state` is its phase, or Terminating."""
    metadata = {"creationTimestamp": format_time(scheduler.now.wall - timedelta(seconds=age))}
    if state == "Terminating":
        metadata["deletionTimestamp"] = format_time(NOW + timedelta(hours=1))
    phase = "Running" if state == "Terminating" else state
    scheduler.pod(name, phase=phase, ready=state == "Running", metadata=metadata, **fields)


class UntidyWorld:
    """A scheduler that has decided. The last Run of its queue is `r`, and all of them request the same."""

    def __init__(self, seed: int, profiles: Profiles, leftovers: bool = True, rules=()) -> None:
        pick = Random(seed).choice
        self.rules = [*pick([[], [warm_up()], [warm_up(polls=True)]]), *rules]
        self.rules += [rule for rule in (APPROVAL, POLICY) if pick([True, False])]
        self.scheduler = scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, *self.rules))
        self.policy = pick(["open", "open", "closed", None])
        set_policy(scheduler, self.policy)
        self.template = {"runs": pick([1, 2, 3]), "cpu": pick([2, 4, 4])}
        self.added = 0
        self.started: list[str] = []
        self.starting: list[str] = []
        for number in range(pick([1, 2])):
            self.start_pod(f"py-{number}", age=3600)
            for slot in range(self.template["runs"] - pick([0, 0, 0, 1])):
                scheduler.run(f"busy-{number}-{slot}", pod=f"py-{number}")
        self.has_young_pod = pick([True, False, False])
        if self.has_young_pod:
            self.start_pod("py-young", age=10)
        old = {"capacity": {"runs": pick([1, 8]), "cpu": pick([1, 8])}, "annotations": {"image": "v1"}}
        states = [pick(["Failed", "Succeeded", "Terminating"]) for _ in range(pick([0, 1, 3, 3]))]
        requests = {"cpu": pick([1, 1, 2, 2, 5])}
        self.queue = [*(f"q{number}" for number in range(pick([0, 3, 8]))), "r"]
        for number, state in enumerate(states if leftovers else []):
            add_pod(scheduler, f"old-{number}", 7200, state, **old)
        for name in self.queue:
            annotations = {"approved": pick(["v2", "v2", "v1"])}
            scheduler.run(name, requests=requests, metadata={"annotations": annotations})
        scheduler.settle()

    def start_pod(self, name: str, age: int = 0, state: str = "Running") -> None:
        self.started.append(name)
        add_pod(self.scheduler, name, age, state, capacity=self.template, annotations={"image": "v2"})

    def order(self, pods: int) -> UntidyWorld:
        """Add Pods of the present template that are not running yet."""
        for _ in range(pods):
            self.starting.append(f"py-starting-{len(self.starting)}")
            self.start_pod(self.starting[-1], state="Pending")
        self.scheduler.settle()
        return self

    def finish_starts(self) -> UntidyWorld:
        for name in self.starting:
            self.scheduler.server.change(PODS, NAMESPACE, name, {"status": {"phase": "Running"}})
            self.scheduler.ready(name, True)
        return self.scale(0)

    def scale(self, pods: int, seconds: int = WARM_UP_SECONDS) -> UntidyWorld:
        """Add Pods of the present template, and let time pass."""
        for _ in range(pods):
            self.added += 1
            self.start_pod(f"py-added-{self.added}")
        self.scheduler.settle()
        for _ in range(seconds // POLL_SECONDS):
            self.scheduler.advance(POLL_SECONDS)
        return self

    @property
    def waiting(self) -> list[str]:
        return [name for name in self.queue if not self.scheduler.pod_of(name)]

    def meet_rule(self, plugin: str) -> None:
        if plugin == "Policy":
            set_policy(self.scheduler, "open")
        else:
            assert plugin == "Approval", plugin
            self.scheduler.change("r", metadata={"annotations": {"approved": "v2"}})


def check_leftovers(seed: int, profiles: Profiles) -> Iterator[str]:
    """Pods that have ended or are being deleted change neither the reason nor the advice."""
    worlds = [UntidyWorld(seed, profiles, leftovers) for leftovers in (True, False)]
    if "r" not in worlds[0].waiting:
        return
    untidy, tidy = (ask(world.scheduler) for world in worlds)
    for key in ("reason", "tier", "message", "missingPods", "help"):
        assert untidy[key] == tidy[key], (seed, key)
    assert untidy["explanation"]["actions"] == tidy["explanation"]["actions"], seed
    assert worlds[0].scheduler.status("r")["message"] == tidy["message"], seed
    yield tidy["reason"]


def check_count(seed: int, profiles: Profiles) -> Iterator[str]:
    """The missing Pods start the Runs. One Pod less starts fewer of them, and one more starts no other."""
    world = UntidyWorld(seed, profiles)
    if "r" not in world.waiting:
        return
    missing = ask(world.scheduler)["missingPods"]
    said = (seed, missing["text"])
    if missing["pods"]:
        assert len(world.scale(missing["pods"] - 1).waiting) > missing["notHelped"], said
        world = UntidyWorld(seed, profiles)
    assert len(world.scale(missing["pods"]).waiting) == missing["notHelped"], said
    assert len(world.scale(1).waiting) == missing["notHelped"], said
    yield "some" if missing["pods"] else "none"
    if missing["pods"] and "warm-up" in missing["text"]:
        yield "some beside a young Pod" if world.has_young_pod else "some with a warm-up"


def check_advice(seed: int, profiles: Profiles) -> Iterator[str]:
    """The command to scale is given if new Pods help, and starts `r` when it says. A named rule blocks it."""
    world = UntidyWorld(seed, profiles)
    if "r" not in world.waiting:
        return
    answer = ask(world.scheduler)
    said = (seed, answer["summary"])
    suggestions = answer["help"]["suggestions"]
    scaling = [
        one for one in suggestions if one["jobs"] == ["the fleet"] and not one["changes"][0]["capacity"]
    ]
    if scaling:
        count = scaling[0]["changes"][0]["count"]
        seconds = int((re.findall(r"warm-up of (\d+)s", scaling[0]["text"]) or [0])[0])
        assert "r" in UntidyWorld(seed, profiles).scale(count - 1).waiting, said
        assert "r" not in world.scale(count, seconds).waiting, said
        yield "scale with a warm-up" if seconds else "scale"
    else:
        needs_pods = "r" in UntidyWorld(seed, profiles).scale(0).waiting
        assert not needs_pods or "r" in UntidyWorld(seed, profiles).scale(len(world.queue)).waiting, said
    assert "no command is sure" not in str(answer["explanation"]), said
    if answer["tier"] == "never":
        assert "raise spec.capacity" in str(answer["explanation"]), said
        yield "raise"
    for plugin in re.findall(r"meet the rule of the plugin (\w+)", answer["summary"]):
        assert ("got no value" in answer["summary"]) == (plugin == "Policy" and not world.policy), said
        world.meet_rule(plugin)
        world.scheduler.settle()
        assert f"plugin {plugin}" not in ask(world.scheduler)["summary"], said
        yield plugin
        if answer["reason"] == "InsufficientCapacity":
            yield "full Pods"


def check_asking_twice(seed: int, profiles: Profiles) -> Iterator[str]:
    """Following `why` or the count twice, while the Pods start, adds no more Pods than are needed."""

    def after_a_minute() -> UntidyWorld:
        world = UntidyWorld(seed, profiles).scale(0)
        run_for(world.scheduler, 60)  # Before that, `why` only advises to wait.
        return world

    world = after_a_minute()
    first = ask(world.scheduler)
    advised = advised_pods(first)
    if not advised:
        return
    begun = Random(seed).randint(1, advised)
    rest = advised_pods(ask(world.order(begun).scheduler))
    assert begun + rest == advised, seed
    last = ask(world.order(rest).scheduler)
    assert not advised_pods(last), seed
    assert f"ait for {advised} starting Pod" in str(last["explanation"]), seed
    assert "r" in after_a_minute().scale(advised - 1).waiting, seed
    yield "add the rest" if rest else "wait"

    missing = last["missingPods"]
    for key in ("pods", "runs", "notHelped"):
        assert missing[key] == first["missingPods"][key], seed
    to_add = counted_pods(last)
    assert advised + to_add == missing["pods"], seed
    assert "does not help" not in missing["text"], seed
    assert len(world.order(to_add).finish_starts().waiting) == missing["notHelped"], seed
    yield "some are starting" if to_add else "all are starting"


def check_crashes(seed: int, profiles: Profiles) -> Iterator[str]:
    """If all Pods crash, the first advice is about them, also after more Pods were added and crashed."""
    world = UntidyWorld(seed, profiles).scale(0)
    if "r" not in world.waiting:
        return
    for name in world.started:
        world.scheduler.ready(name, False)
    world.scheduler.settle()
    for case in ("crashed", "new Pods do not start"):
        answer = ask(world.scheduler)
        if not advised_pods(answer):
            return
        first = answer["explanation"]["actions"][0]
        assert re.match(r"Find out why py-\S+ is not|Wait for \d+ starting Pod", first["text"]), (seed, first)
        yield case
        world.order(1)


def check_stateful(seed: int, profiles: Profiles) -> Iterator[str]:
    """If new Pods start Runs that a stateful filter or `reserve` blocks, no text has denied that."""
    hook = "reserve" if seed % 2 else "filter"
    world = UntidyWorld(seed, profiles, rules=[replace(used_up(hook), stateful=hook == "filter")])
    world.start_pod("py-used", age=3600)
    before = world.scale(0).waiting
    if "r" not in before:
        return
    missing = ask(world.scheduler)["missingPods"]
    with_counted_pods = world.scale(missing["pods"]).waiting
    if world.scale(len(before)).waiting != with_counted_pods:
        said = (seed, missing["text"])
        assert not re.search("not help|no more Pods|something else", missing["text"]), said
        assert "plugin Recycle" in missing["text"], said
        assert (missing["complete"], missing["notHelped"]) == (False, None), said
        yield hook
