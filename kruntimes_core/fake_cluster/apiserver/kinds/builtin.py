"""Lists the built-in kinds in the order of discovery, and has the strategies for Namespaces and Leases.

A Namespace is Active until it is deleted, then Terminating until it is empty. A PUT may create a Lease, as
leader election does.
"""

from collections.abc import Iterator

from kruntimes_core.fake_cluster.apiserver.errors import FieldError, forbidden_request, invalid
from kruntimes_core.fake_cluster.apiserver.kinds.config_maps import ConfigMapStrategy
from kruntimes_core.fake_cluster.apiserver.kinds.custom_resources import DEFINITIONS_TABLE, DefinitionStrategy
from kruntimes_core.fake_cluster.apiserver.kinds.events import EventStrategy, NewEventStrategy, field_readers
from kruntimes_core.fake_cluster.apiserver.kinds.nodes import NodeStrategy
from kruntimes_core.fake_cluster.apiserver.kinds.pods import PodStrategy
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, Resource
from kruntimes_core.fake_cluster.apiserver.kinds.typed import TypedStrategy, read_schemas
from kruntimes_core.fake_cluster.apiserver.metadata import NameProblems, problems_of_label
from kruntimes_core.fake_cluster.apiserver.objects import (
    metadata_of,
    spec_of,
    status_of,
    with_metadata,
    without,
)
from kruntimes_core.fake_cluster.apiserver.selectors import METADATA, at
from kruntimes_core.fake_cluster.apiserver.table_printers import (
    CONFIG_MAP_COLUMNS,
    EVENT_COLUMNS,
    LEASE_COLUMNS,
    NAMESPACE_COLUMNS,
    NODE_COLUMNS,
    POD_COLUMNS,
    custom_columns,
)
from kruntimes_core.model.fields import ObjectDict

IMMORTAL = ("default", "kube-system", "kube-public")
"""Namespaces that cannot be deleted."""


class NamespaceStrategy(TypedStrategy):
    """The strategy for Namespaces."""

    updates_unconditionally = True
    returns_deleted = True
    zero_fields: ObjectDict = {"spec": {}, "status": {}}  # noqa: RUF012
    name_problems: NameProblems = staticmethod(problems_of_label)

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Decode a Namespace, and add the label that carries its name."""
        decoded = super().decode(obj, old)
        return Decoded(_with_name_label(decoded.object), decoded.unknown)

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Make a new Namespace Active, and add the finalizer of the namespace controller."""
        finalizers = [*obj["spec"].get("finalizers", ())]
        if "kubernetes" not in finalizers:
            finalizers.append("kubernetes")
        # Set the label again, because the name may only just have been generated.
        return {**_with_name_label(obj), "spec": {"finalizers": finalizers}, "status": {"phase": "Active"}}

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored finalizers and status."""
        return {**obj, "spec": old["spec"], "status": old["status"]}

    def blocks_deletion(self, obj: ObjectDict) -> bool:
        """Return whether the spec still has finalizers, which wait for the contents to be deleted."""
        return bool(obj["spec"].get("finalizers"))


def is_terminating(namespace: ObjectDict) -> bool:
    """Return whether a namespace is being deleted, and so accepts no new objects."""
    return status_of(namespace).get("phase") == "Terminating"


def check_takes(namespace: ObjectDict, resource: Resource, name: str) -> None:
    """Check that a namespace accepts new objects. Raises `ApiError` (403) while it is terminating."""
    if not is_terminating(namespace):
        return
    message = f"namespace {metadata_of(namespace)['name']} is being terminated"
    cause = {"reason": "NamespaceTerminating", "message": message, "field": "metadata.namespace"}
    raise forbidden_request(resource.group, resource.plural, name, message, [cause])


def _with_name_label(obj: ObjectDict) -> ObjectDict:
    metadata = metadata_of(obj)
    name = metadata.get("name")
    if not name:
        return obj
    labels = {**metadata.get("labels", {}), "kubernetes.io/metadata.name": name}
    return with_metadata(obj, labels=labels)


_COORDINATED_ELECTION_FIELDS = ("strategy", "preferredHolder")


class LeaseStrategy(TypedStrategy):
    """The strategy for Leases of `coordination.k8s.io/v1`."""

    creates_on_update = True
    zero_fields: ObjectDict = {"spec": {}}  # noqa: RUF012

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Drop the fields of coordinated leader election, which is off by default in Kubernetes."""
        return {**obj, "spec": without(obj["spec"], *_COORDINATED_ELECTION_FIELDS)}

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Drop the same fields as for a new Lease."""
        return self.prepare_create(obj)

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield an error if the duration or the number of transitions is out of range."""
        spec = obj["spec"]
        duration = spec.get("leaseDurationSeconds")
        if duration is not None and duration <= 0:
            yield invalid("spec.leaseDurationSeconds", duration, "must be greater than 0")
        transitions = spec.get("leaseTransitions")
        if transitions is not None and transitions < 0:
            yield invalid("spec.leaseTransitions", transitions, "must be greater than or equal to 0")


_POD_FIELDS = {
    **METADATA,
    "spec.nodeName": at("spec", "nodeName"),
    "spec.restartPolicy": at("spec", "restartPolicy"),
    "spec.schedulerName": at("spec", "schedulerName"),
    "spec.serviceAccountName": at("spec", "serviceAccountName"),
    "status.phase": at("status", "phase"),
    "status.podIP": at("status", "podIP"),
    "status.nominatedNodeName": at("status", "nominatedNodeName"),
}
_NAMESPACE_FIELDS = {"metadata.name": METADATA["metadata.name"], "status.phase": at("status", "phase")}
_NODE_FIELDS = {
    "metadata.name": METADATA["metadata.name"],
    "spec.unschedulable": lambda obj: "true" if spec_of(obj).get("unschedulable") else "false",
}


def builtin_resources() -> tuple[Resource, ...]:
    """Create the resources of all built-in kinds, those of the core API group first."""
    schemas = read_schemas()
    return (
        Resource(
            *("", "v1", "configmaps", "configmap", "ConfigMap"),
            ConfigMapStrategy("configmaps", schemas["ConfigMap"]),
            CONFIG_MAP_COLUMNS,
            short_names=("cm",),
        ),
        Resource(
            *("", "v1", "events", "event", "Event"),
            EventStrategy("events", schemas["Event"]),
            EVENT_COLUMNS,
            short_names=("ev",),
            fields=field_readers("involvedObject"),
        ),
        Resource(
            *("", "v1", "namespaces", "namespace", "Namespace"),
            NamespaceStrategy("namespaces", schemas["Namespace"]),
            NAMESPACE_COLUMNS,
            namespaced=False,
            has_status=True,
            has_finalize=True,
            short_names=("ns",),
            fields=_NAMESPACE_FIELDS,
            verbs=("create", "delete", "get", "list", "patch", "update", "watch"),
        ),
        Resource(
            *("", "v1", "nodes", "node", "Node"),
            NodeStrategy("nodes", schemas["Node"]),
            NODE_COLUMNS,
            namespaced=False,
            has_status=True,
            short_names=("no",),
            fields=_NODE_FIELDS,
        ),
        Resource(
            *("", "v1", "pods", "pod", "Pod"),
            PodStrategy("pods", schemas["Pod"]),
            POD_COLUMNS,
            has_status=True,
            short_names=("po",),
            categories=("all",),
            fields=_POD_FIELDS,
        ),
        Resource(
            *("events.k8s.io", "v1", "events", "event", "Event"),
            NewEventStrategy("events", schemas["NewEvent"]),
            EVENT_COLUMNS,
            short_names=("ev",),
            fields=field_readers("regarding"),
        ),
        Resource(
            *("apiextensions.k8s.io", "v1", "customresourcedefinitions", "customresourcedefinition"),
            "CustomResourceDefinition",
            DefinitionStrategy(DEFINITIONS_TABLE),
            custom_columns(()),
            namespaced=False,
            has_status=True,
            short_names=("crd", "crds"),
            categories=("api-extensions",),
            verbs=("create", "get", "list", "patch", "update", "watch"),
        ),
        Resource(
            *("coordination.k8s.io", "v1", "leases", "lease", "Lease"),
            LeaseStrategy("leases.coordination.k8s.io", schemas["Lease"]),
            LEASE_COLUMNS,
        ),
    )
