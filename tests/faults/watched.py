"""The objects that the plugin Pools watches, and a judge of what one scheduler keeps of them."""

from collections.abc import Iterator, Mapping
from contextlib import suppress

from kruntimes_core.engine import events
from kruntimes_core.engine.engine import Engine
from kruntimes_core.fake_cluster.apiserver.errors import ApiError
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.kept_values import KeepFailure
from tests.faults.record import Record
from tests.faults.scenario import LABELS, OBJECTS, RUNTIMES, Rules

BAD = "bad"
"""The value of a label for which `keep` raises."""
Kept = Mapping[str, str]
"""By the keys of `OBJECTS`. `BAD` stands for any failure of `keep`. See also `seen_key`."""


def seen_key(node: str) -> str:
    """The key that `Kept` has for each Node that exists, whatever is kept of it."""
    return f"seen {node}"


class WatchedObjects:
    """The watched objects as the API server has them."""

    def __init__(self, api: ApiServer) -> None:
        self._api = api

    def all(self) -> dict[str, ObjectDict]:
        found = {}
        for key in OBJECTS:
            with suppress(ApiError):
                found[key] = self._api.get(*self._place(key))
        return found

    def put(self, key: str, labels: Mapping[str, str]) -> None:
        resource, namespace, name = self._place(key)
        body = {"metadata": {"name": name, "labels": dict(labels)}}
        if key in self.all():
            self._api.update(resource, namespace, name, body)
        else:
            self._api.create(resource, namespace, body)

    def delete(self, key: str) -> None:
        with suppress(ApiError):
            self._api.delete(*self._place(key))

    def repair(self) -> None:
        for key, obj in self.all().items():
            if BAD in obj["metadata"]["labels"].values():
                self.put(key, dict.fromkeys(LABELS, "x"))

    def add_missing_nodes(self) -> None:
        for key in sorted(OBJECTS.keys() - self.all().keys()):
            if OBJECTS[key] == "nodes":
                self.put(key, {"kubernetes.io/hostname": key})

    def _place(self, key: str) -> tuple:
        namespace, _, name = key.rpartition("/")
        return self._api.resources.named(OBJECTS[key]), namespace or None, name


def values_of(objects: Mapping[str, ObjectDict], label: str | None) -> Kept:
    labels = {key: obj["metadata"]["labels"] for key, obj in objects.items()}
    nodes = {seen_key(key): "" for key in objects if label and OBJECTS.get(key) == "nodes"}
    return nodes | {key: found[label] for key, found in labels.items() if label in found}


def kept_by(engine: Engine, runtime: str) -> Kept | None:
    """None while the profile of the Runtime lacks a list."""
    watched = engine.watches.of(runtime)
    values = (item for kept in watched.values.values() for item in kept.by_key.items())
    kept = {key: BAD if isinstance(value, KeepFailure) else value for key, value in values}
    kept |= {seen_key(node): "" for one in watched.values.values() for node in one.seen or ()}
    return kept if watched.missing is None else None


class KeptWatch:
    """Follows the events of one scheduler, and so knows what it was shown."""

    def __init__(self, name: str, engine: Engine, record: Record) -> None:
        self._name, self._engine, self._record = name, engine, record
        self._shown: dict[str, list[Mapping[str, ObjectDict]]] = {}
        """By resource: each state since its objects were last unknown."""

    def reloaded(self) -> None:
        self._shown.clear()

    def told(self, event: events.Event) -> None:
        if isinstance(event, events.ObjectsUnavailable):
            if self._shown.pop(event.source.resource, None):
                self._record.count("watched objects lost")
        elif isinstance(event, events.ObjectsListed):
            self._shown.setdefault(event.source.resource, []).append(dict(event.objects))
        elif isinstance(event, events.ObjectChanged) and (states := self._shown.get(event.source.resource)):
            changed = {**states[-1], event.key: event.object}
            states.append({key: obj for key, obj in changed.items() if obj is not None})

    def judge_placement(self, uid: str, runtime: str, rules: Rules) -> None:
        """All lists are in, and each value is one that it was shown: `keep` may be behind."""
        kept = kept_by(self._engine, runtime)
        if rules.of(runtime).label is None:
            return
        if kept is None or self._shown.keys() != set(OBJECTS.values()):
            self._record.broken("blind", f"{self._name} placed {uid} without the watched objects")
            return
        self._record.count("a placement by watched objects")
        for key, resource in OBJECTS.items():
            shown = [values_of(state, rules.label).get(key) for state in self._shown[resource]]
            if kept.get(key) not in (BAD, *shown):
                self._record.broken("kept", f"{self._name} placed {uid} with {key}: {kept.get(key)}")

    def differences(self, objects: Mapping[str, ObjectDict], rules: Rules) -> Iterator[str]:
        """The Runtimes whose values are not those of these objects."""
        for runtime in RUNTIMES:
            if kept_by(self._engine, runtime) != values_of(objects, rules.of(runtime).label):
                yield f"values kept for {runtime}"
