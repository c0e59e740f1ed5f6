"""Defines a watch, which says what objects of the cluster a plugin reads, and what it keeps of each."""

import marshal
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from functools import cache
from typing import Any, NamedTuple

from kruntimes_core.crds import crds
from kruntimes_core.model.fields import Object, is_dns_1035_label, is_subdomain, members, text, texts
from kruntimes_core.model.messages import quoted, similar_object
from kruntimes_core.model.selectors import LabelSelector, LabelSet
from kruntimes_core.model.validation import check_optional_text, check_text, refuse

RBAC_COMMAND = "kruntimes config rbac"
"""The command that prints the permissions that watches need."""

CORE_WITHOUT_NAMESPACE = frozenset({"namespaces", "nodes", "persistentvolumes"})
CORE_WITH_NAMESPACE = frozenset(
    {"configmaps", "endpoints", "events", "limitranges", "persistentvolumeclaims", "pods", "podtemplates"}
    | {"replicationcontrollers", "resourcequotas", "secrets", "serviceaccounts", "services"}
)
"""Together, all that can be watched in the core API group. No cluster can add to it."""
METRICS_GROUP = "metrics.k8s.io"
"""The measured CPU and memory of Pods and Nodes. They can be listed, but not watched."""
_METRICS_PLURALS = {"PodMetrics": "pods", "NodeMetrics": "nodes"}
_OWN_GROUP = "kruntimes.io"


class _DefaultVersion(str):
    """The version of a watch that gives none. Programs read it as `v1`; only its type tells it apart."""

    __slots__ = ()


class Source(NamedTuple):
    """The objects that one watch call to the API server follows, however many plugins read them."""

    resource: str
    version: str = "v1"
    """Empty if the API server's discovery decides."""
    namespace: str | None = None
    selector: str = ""

    @property
    def plural(self) -> str:
        """The resource without its group."""
        return self.resource.partition(".")[0]

    @property
    def group(self) -> str:
        """The API group, which is empty for the core group."""
        return self.resource.partition(".")[2]

    @property
    def verbs(self) -> tuple[str, ...]:
        """The verbs for which it needs a permission, as far as that is known without a cluster."""
        return ("list",) if self.group == METRICS_GROUP else ("list", "watch")

    @property
    def title(self) -> str:
        """Its name for messages, such as `configmaps in ops`."""
        return f"{self.resource} in {self.namespace}" if self.namespace is not None else self.resource


@dataclass(frozen=True, slots=True, eq=False)
class Watch:
    """Objects of the cluster that a plugin reads, and what it keeps of each: an entry of its `watches`.

    In a hook, `watched[name][key]` is what `keep` returned for the object `key` of the watch `name`. An
    `Object` is an API object as JSON.
    """

    resource: str
    """The plural in lower case, with its API group if it has one: `nodes`, `deployments.apps`.

    Without a group it must be a resource of the core group. Short names are not accepted.
    """
    _: KW_ONLY
    keep: Callable[[Object], Any]
    """A pure function that takes an object and returns the JSON value that the hooks need.

    If it returns None, nothing is kept of that object.
    """
    version: str = _DefaultVersion("v1")
    """The version of the API group, without the group.

    If you leave it out, the scheduler uses `v1` if that is served, and else the version that the API server
    prefers.
    """
    namespace: str | None = None
    """The namespace to watch. Use None for all namespaces, and for a resource without namespaces.

    If it is set, hooks may look an object up by its name alone.
    """
    selector: str = ""
    """A label selector, as for `kubectl -l`. There is no field selector: look an object up by its key."""
    kind: str | None = None
    """The objects' `kind`, by which files and the testing kit find them. Set it if the plural is irregular.
    """
    index: str | None = None
    """The name under which hooks look objects up, in place of their keys.

    `keep` must then return None, or a dict with a string under this name. `watched[name][string]` is a tuple
    of all those dicts with that string, in the order of their objects' keys.
    """

    def __post_init__(self) -> None:
        """Check the fields. Raises: `TypeError`, `ValueError`; the latter also for Secrets."""
        for name in ("resource", "version", "selector"):
            check_text(f"Watch.{name}", getattr(self, name))
        for name in ("namespace", "kind", "index"):
            check_optional_text(f"Watch.{name}", getattr(self, name))
        if not callable(self.keep):
            refuse("Watch.keep", self.keep, "a function of one object")
        if not is_subdomain(self.resource):
            problem = "write the plural in lower case, as nodes or widgets.example.com"
            raise ValueError(f"{quoted(self.resource)} is not a resource: {problem}")
        if self.resource == "secrets":
            raise ValueError("Secrets cannot be watched, as dumps show what is kept: use a ConfigMap")
        if not is_dns_1035_label(self.version):
            raise ValueError(f"{quoted(self.version)} is not a version: write it without the group, as v1")
        if self.namespace is not None and ("." in self.namespace or not is_subdomain(self.namespace)):
            raise ValueError(f"{quoted(self.namespace)} is not the name of a namespace")
        if "." not in self.resource:
            self._check_core_resource()
        self._check_selector()

    def _check_core_resource(self) -> None:
        """Refuse mistakes to which a cluster responds with 404, which makes every Run of the profile wait."""
        known = CORE_WITH_NAMESPACE | CORE_WITHOUT_NAMESPACE
        if self.resource not in known:
            similar = similar_object(self.resource, known)
            advice = f"did you mean {similar}? Else write" if similar else "write"
            raise ValueError(
                f"the core API group has no resource {quoted(self.resource)}: {advice} the full plural,"
                " with its group if it has one, as configmaps or deployments.apps"
            )
        if self.version != "v1":
            raise ValueError(f"{self.resource} have only the version v1: leave version out")
        if self.namespace is not None and self.resource in CORE_WITHOUT_NAMESPACE:
            raise ValueError(f"{self.resource} are in no namespace: leave namespace out")

    def _check_selector(self) -> None:
        try:
            keys = {requirement.key for requirement in LabelSelector.parse(self.selector).requirements}
        except ValueError as error:
            raise ValueError(f"Watch.selector is no label selector, as for kubectl -l: {error}") from None
        # As labels these would match nothing, so the plugin would never see its object.
        fields = keys & {"metadata.name", "metadata.namespace"}
        if fields:
            raise ValueError(
                f"Watch.selector selects by labels, and {min(fields)} is a field:"
                " give namespace, and look the object up by its key in the hook"
            )


def source_of(watch: Watch) -> Source:
    """Return the source that provides the objects of a watch."""
    discovered = isinstance(watch.version, _DefaultVersion) and "." in watch.resource
    return Source(watch.resource, "" if discovered else str(watch.version), watch.namespace, watch.selector)


def has_all_nodes(watch: Watch) -> bool:
    """Return whether a watch gets every Node, so that a Node which it lacks is late or gone."""
    return watch.resource == "nodes" and not watch.selector


def declaration_of(watch: Watch) -> dict[str, str | None]:
    """Return the resource, version, namespace and selector of a watch, as dumps and other documents do."""
    return source_of(watch)._replace(version=str(watch.version))._asdict()


def wrong_version(watch: Watch, objects: Iterable[Object] = ()) -> str | None:
    """Return a message if the watch's CRD does not serve its version, or else None.

    The CRD is one among `objects`, or one of the platform's.
    """
    source = source_of(watch)
    if not source.version:
        return None
    candidates = list(objects)
    if source.group == _OWN_GROUP:
        candidates.extend(_own_crds())
    for crd in candidates:
        if crd.get("kind") == "CustomResourceDefinition" and object_key(crd) == source.resource:
            served = _served_versions(crd)
            if served and source.version not in served:
                return f"{source.resource} are served in version {', '.join(served)}, not in {source.version}"
            return None
    return None


def misspelt_resource(watch: Watch) -> str | None:
    """Return the plural if a watch gives a resource of the platform in the singular, or else None."""
    source = source_of(watch)
    if source.group != _OWN_GROUP:
        return None
    plurals = {object_key(crd).partition(".")[0] for crd in _own_crds()}
    return f"{source.plural}s.{_OWN_GROUP}" if f"{source.plural}s" in plurals else None


_own_crds = cache(crds)


def _served_versions(crd: Object) -> list[str]:
    versions = members(crd.get("spec")).get("versions")
    if not isinstance(versions, list):
        return []
    return [text(version.get("name")) for version in map(members, versions) if version.get("served")]


def selects(watch: Watch, obj: Object) -> bool:
    """Return whether the API server would list an object for a watch. The object comes from a file."""
    source = source_of(watch)
    metadata = members(obj.get("metadata"))
    kind = text(obj.get("kind"))
    plural = _METRICS_PLURALS.get(kind) if source.group == METRICS_GROUP else plural_of(kind)
    return (
        text(obj.get("apiVersion")).rpartition("/")[0] == source.group
        and (kind == watch.kind if watch.kind is not None else plural == source.plural)
        and watch.namespace in (None, metadata.get("namespace"))
        and LabelSet(texts(metadata.get("labels"))).satisfies(LabelSelector.parse(watch.selector))
    )


class PackedObject(Mapping[str, Any]):
    """An object that waits for `keep`, in one block of bytes.

    The dicts of a long list take several times as much, and the allocator never gives that memory back.
    """

    __slots__ = ("_packed", "key")

    def __init__(self, obj: dict[str, Any]) -> None:
        self.key = object_key(obj)
        self._packed = marshal.dumps(obj)

    def unpacked(self) -> Object:
        """Return a new copy of the object."""
        obj: Object = marshal.loads(self._packed)  # noqa: S302 - this instance has made the bytes
        return obj

    def __getitem__(self, name: str) -> Any:
        return self.unpacked()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.unpacked())

    def __len__(self) -> int:
        return len(self.unpacked())


def plural_of(kind: str) -> str:
    """Return the plural that a kind has by convention."""
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith(("s", "x", "ch", "sh")):
        return name + "es"
    return name[:-1] + "ies" if re.search("[^aeiou]y$", name) else name + "s"


def object_key(obj: Object) -> str:
    """Return `namespace/name`, or only the name if the object has no namespace, as client-go does."""
    metadata = members(obj.get("metadata"))
    namespace = text(metadata.get("namespace"))
    name = text(metadata.get("name"))
    return f"{namespace}/{name}" if namespace else name
