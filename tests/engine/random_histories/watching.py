"""Plugins that watch Nodes, and histories in which the Nodes, the permission and `keep` change."""

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed, ObjectsUnavailable
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.model.watch import Source
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.random_histories.history import History
from tests.engine.random_histories.plugins import backfill, fair_share, with_plugin

NODES = Source("nodes")
_NO = Reject("No")


def _app(labels):
    return labels["app"]


def _app_of_n1(labels, watched):
    return labels["app"] == "a" or watched["nodes"].get("n1") == labels["app"]


def _filter(pod, state, watched):
    return None if state == "a" or watched["nodes"].get(pod.node) == state else _NO


def _score(pod, watched):
    return {"a": 100, "b": 50}.get(watched["nodes"].get(pod.node), 0)


def _admit(state, watched):
    return None if state == "a" or "n0" in watched["nodes"] else _NO


def _filter_by_all(pod, state, watched):
    return None if pod.node == "n0" or state in watched["nodes"].values() else _NO


READERS = {
    "prefilter": {"prefilter": _app_of_n1, "filter": lambda state: None if state else _NO},
    "admit": {"prefilter": _app, "admit": _admit},
    "filter": {"prefilter": _app, "filter": _filter},
    "all keys": {"prefilter": _app, "filter": _filter_by_all},
    "score": {"score": _score, "weight": 10},
    "holds and shares": {"prefilter": _app, "admit": _admit, "filter": _filter, "score": _score},
}


def reader(kind: str, label: str) -> ActivePlugin:
    def keep(node):
        if node["metadata"]["labels"].get(label) == "bad":
            raise ValueError("bad")
        return node["metadata"]["labels"].get(label)

    return fake_plugin(reasons=["No"], watches={"nodes": Watch("nodes", keep=keep)}, **READERS[kind])


class NodeHistory(History):
    """Also does what the informer of the Nodes would."""

    def __init__(self, scheduler: SteppedScheduler) -> None:
        super().__init__(scheduler)
        self.nodes: dict[str, dict] = {}
        self._allowed = True

    def node(self, name: str, labels: dict[str, str] | None) -> None:
        self.nodes.pop(name, None)
        if labels is not None:
            self.nodes[name] = {"metadata": {"name": name, "labels": labels}}
        if self._allowed:
            self.scheduler.tell(ObjectChanged(NODES, name, self.nodes.get(name)))

    def permission(self, allowed: bool) -> None:
        self._allowed = allowed
        self.scheduler.tell(
            ObjectsListed(NODES, dict(self.nodes)) if allowed else ObjectsUnavailable(NODES, True)
        )

    def use(self, profiles: Profiles) -> None:
        self.scheduler.engine.reload(profiles, self.scheduler.now)
        self.permission(self._allowed)


class WatchHistory(NodeHistory):
    """Has one of the `READERS`, which a reload can make keep another label."""

    def __init__(self, scheduler: SteppedScheduler, kind: str) -> None:
        super().__init__(scheduler)
        self._kind = kind
        others = (backfill(), fair_share()) if kind == "holds and shares" else ()
        self._others: Profiles = with_plugin(scheduler.engine.profiles, *others)
        self.keep("pool")

    def keep(self, label: str) -> None:
        self.use(with_plugin(self._others, reader(self._kind, label)))
