"""Nodes, for plugins that watch them. Their spec and status are read, but not validated."""

from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded
from kruntimes_core.fake_cluster.apiserver.kinds.typed import TypedStrategy
from kruntimes_core.fake_cluster.apiserver.objects import without
from kruntimes_core.model.fields import ObjectDict

_NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


class NodeStrategy(TypedStrategy):
    """The strategy for Nodes. Unlike other objects, a new Node keeps the status that it is sent with."""

    updates_unconditionally = True
    zero_fields: ObjectDict = {"spec": {}, "status": {}}  # noqa: RUF012

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Decode a Node, default `allocatable` to `capacity`, and omit empty spec fields as Go does."""
        decoded = super().decode(obj, old)
        spec = decoded.object["spec"]
        status = decoded.object["status"]
        spec = without(spec, *(name for name, value in spec.items() if not value))
        if "capacity" in status:
            status = {"allocatable": status["capacity"], **status}
        return Decoded({**decoded.object, "spec": spec, "status": status}, decoded.unknown)

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Add the `not-ready` taint, as the admission plugin TaintNodesByCondition does."""
        taints = obj["spec"].get("taints", [])
        if any(_NOT_READY.items() <= taint.items() for taint in taints):
            return obj
        return {**obj, "spec": {**obj["spec"], "taints": [*taints, _NOT_READY]}}

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored status."""
        return {**obj, "status": old["status"]}
