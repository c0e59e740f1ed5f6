"""How listed and watched objects become events for the engine."""

from typing import Any

from kruntimes_core.cluster.informers.event_handler import resource_event_handlers
from kruntimes_core.engine import events
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.run import RunObservation
from kruntimes_core.testing import pod_object, run_object


class Runs:
    """Passes Runs to their event handler, which can look up the known Runs, and collects its events."""

    def __init__(self) -> None:
        self.known: dict[tuple[str, str], RunObservation] = {}
        self.events: list[events.Event] = []
        handlers = resource_event_handlers(Decoder(), None, self.events.append, self._known)
        self.handler = next(one for one in handlers if one.resource.plural == "runs")

    def _known(self, namespace: str, name: str) -> RunObservation | None:
        return self.known.get((namespace, name))

    def seen(self, obj: dict[str, Any]) -> RunObservation:
        self.handler.on_update(obj)
        event = self.events[-1]
        assert isinstance(event, events.RunObserved)
        return event.observation


def test_an_update_with_the_same_generation_reuses_the_decoded_run() -> None:
    runs = Runs()
    first = runs.seen(run_object("r", metadata={"generation": 1}))
    runs.known["team-a", "r"] = first
    again = runs.seen(run_object("r", version="2", metadata={"generation": 1}, pod="py-0"))
    other = runs.seen(run_object("q", metadata={"generation": 1}))
    assert again.run is first.run
    assert (again.version, again.assigned_pod) == ("2", "py-0")
    assert other.run.name == "q"


def test_a_run_with_malformed_metadata_is_decoded_as_invalid() -> None:
    runs = Runs()
    assert runs.seen({"metadata": {"name": 1, "namespace": ["x"]}}).invalid is not None
    assert runs.seen({"metadata": 5}).invalid is not None


def test_a_pod_that_no_longer_belongs_to_a_runtime_is_gone() -> None:
    seen: list[events.Event] = []
    handlers = resource_event_handlers(Decoder(), None, seen.append)
    pods, pod = next(one for one in handlers if one.resource.plural == "pods"), pod_object("py-0")
    pods.on_update(pod)
    pod["metadata"]["labels"] = {}
    pods.on_update(pod)
    assert [type(event) for event in seen] == [events.PodObserved, events.PodGone]


def test_messages_give_the_namespace_only_if_the_watch_is_limited_to_one() -> None:
    everywhere, one = (resource_event_handlers(Decoder(), given, print)[0] for given in (None, ["team-a"]))
    assert (everywhere.title, one.title) == ("pods", "pods in team-a")
