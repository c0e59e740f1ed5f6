"""The defaults of a new Pod, the changes that an update may make, and the grace period of a deletion."""

from collections.abc import Iterator
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import (
    FieldError,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded, next_generation
from kruntimes_core.fake_cluster.apiserver.kinds.typed import TypedStrategy
from kruntimes_core.fake_cluster.apiserver.metadata import problems_of_label
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, with_metadata, without
from kruntimes_core.model.fields import ObjectDict

_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_PROBE_DEFAULTS = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}


def _with_defaults(container: ObjectDict) -> ObjectDict:
    """Return a container with the defaults for its pull policy, ports, variables, probes and resources."""
    filled = {"imagePullPolicy": _pull_policy(container.get("image", "")), **container}
    for name, with_defaults in (("ports", _default_port), ("env", _default_variable)):
        if name in filled:
            filled[name] = [with_defaults(item) if isinstance(item, dict) else item for item in filled[name]]
    for name in _PROBES:
        if isinstance(filled.get(name), dict):
            filled[name] = _default_probe(filled[name])
    return {**filled, "resources": _default_resources(container.get("resources", {}))}


def _pull_policy(image: str) -> str:
    name_and_tag = image.rpartition("/")[2]
    tagged = "@" in name_and_tag or (":" in name_and_tag and not name_and_tag.endswith(":latest"))
    return "IfNotPresent" if tagged else "Always"


def _default_port(port: ObjectDict) -> ObjectDict:
    return {"protocol": "TCP", **port}


def _default_variable(variable: ObjectDict) -> ObjectDict:
    source: Any = variable.get("valueFrom")
    if not isinstance(source, dict) or not isinstance(source.get("fieldRef"), dict):
        return variable
    return {**variable, "valueFrom": {**source, "fieldRef": {"apiVersion": "v1", **source["fieldRef"]}}}


def _default_probe(probe: ObjectDict) -> ObjectDict:
    filled = {**_PROBE_DEFAULTS, **probe}
    if isinstance(probe.get("httpGet"), dict):
        filled["httpGet"] = {"path": "/", "scheme": "HTTP", **probe["httpGet"]}
    return filled


def _default_resources(resources: ObjectDict) -> ObjectDict:
    """Return a container's resources, with each missing request set to its limit."""
    limits = resources.get("limits")
    return {**resources, "requests": {**limits, **resources.get("requests", {})}} if limits else resources


_RESTART_POLICIES = ("Always", "OnFailure", "Never")
_COMPLETION_BY_PHASE = {
    "Succeeded": {"reason": "Succeeded", "message": "The pod has completed successfully."},
    "Failed": {"reason": "Failed", "message": "The pod failed."},
}
_IMMUTABLE_MESSAGE = (
    "only spec.containers[*].image, spec.initContainers[*].image, spec.activeDeadlineSeconds and "
    "spec.tolerations of a pod may be changed"
)
_TOLERATIONS = tuple(
    {
        "effect": "NoExecute",
        "key": f"node.kubernetes.io/{problem}",
        "operator": "Exists",
        "tolerationSeconds": 300,
    }
    for problem in ("not-ready", "unreachable")
)


class PodStrategy(TypedStrategy):
    """The strategy for Pods."""

    updates_unconditionally = True
    returns_deleted = True
    zero_fields: ObjectDict = {"spec": {"containers": None}, "status": {}}  # noqa: RUF012

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Decode a Pod, and fill in the defaults of its containers."""
        decoded = super().decode(obj, old)
        spec = decoded.object["spec"]
        filled = {
            name: [_with_defaults(container) for container in spec[name]]
            for name in ("initContainers", "containers")
            if name in spec
        }
        return Decoded({**decoded.object, "spec": {**spec, **filled}}, decoded.unknown)

    def prepare_create(self, obj: ObjectDict) -> ObjectDict:
        """Make a new Pod Pending, set its generation to 1, and add the tolerations that admission adds."""
        spec = obj["spec"]
        kept = spec.get("tolerations", [])
        known = {toleration.get("key") for toleration in kept}
        added = [dict(toleration) for toleration in _TOLERATIONS if toleration["key"] not in known]
        status = {"phase": "Pending", "qosClass": _qos_class(spec)}
        spec = {**spec, "tolerations": [*kept, *added]}
        return {**with_metadata(obj, generation=1), "spec": spec, "status": status}

    def prepare_update(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored status."""
        kept = {**without(obj, "status"), "status": old["status"]}
        return next_generation(kept, old, obj["spec"] != old["spec"])

    def prepare_status(self, obj: ObjectDict, old: ObjectDict) -> ObjectDict:
        """Keep the stored spec and owners; labels and annotations may be changed along with the status."""
        obj = with_metadata(obj, ownerReferences=metadata_of(old).get("ownerReferences"))
        status = {"qosClass": old["status"].get("qosClass"), **_with_addresses(obj.get("status", {}))}
        return {**obj, "spec": old["spec"], "status": status}

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield the errors in those parts of the spec that matter to this system."""
        spec = obj["spec"]
        if not spec.get("containers"):
            yield required("spec.containers")
        if old is not None:
            yield from _update_problems(spec, old["spec"])
            return
        seen: set[str] = set()
        for index, container in enumerate(spec.get("containers", ())):
            yield from _container_problems(container, f"spec.containers[{index}]", seen)
        if spec["restartPolicy"] not in _RESTART_POLICIES:
            yield not_supported("spec.restartPolicy", spec["restartPolicy"], _RESTART_POLICIES)

    def row_conditions(self, obj: ObjectDict) -> list[ObjectDict]:
        """Mark the table row of an ended Pod as `Completed`, so that kubectl can leave it out."""
        completion = _COMPLETION_BY_PHASE.get(obj["status"].get("phase", ""))
        return [] if completion is None else [{"type": "Completed", "status": "True", **completion}]

    def grace_seconds(self, obj: ObjectDict, wanted: int | None) -> int:
        """Return the requested grace period, or the Pod's own. It is 0 if the Pod has no node or ended."""
        if not obj["spec"].get("nodeName") or obj["status"].get("phase") in _COMPLETION_BY_PHASE:
            return 0
        grace: int = obj["spec"].get("terminationGracePeriodSeconds", 0) if wanted is None else wanted
        return grace if grace >= 0 else 1


def _with_addresses(status: ObjectDict) -> ObjectDict:
    """Fill in the list of addresses from the single address, which is all that older clients write."""
    address = status.get("podIP")
    listed = status.get("podIPs")
    return {**status, "podIPs": [{"ip": address}]} if address and not listed else status


def _container_problems(container: ObjectDict, path: str, seen: set[str]) -> Iterator[FieldError]:
    name = container.get("name", "")
    if not name:
        yield required(f"{path}.name")
    elif name in seen:
        yield duplicate(f"{path}.name", name)
    else:
        yield from (invalid(f"{path}.name", name, problem) for problem in problems_of_label(name))
    seen.add(name)
    if not container.get("image"):
        yield required(f"{path}.image")


def _immutable_part(spec: ObjectDict) -> ObjectDict:
    """Return the part of a spec that an update may not change."""
    fixed = without(spec, "activeDeadlineSeconds", "tolerations")
    for name in ("containers", "initContainers"):
        if name in fixed:
            fixed[name] = [without(container, "image") for container in fixed[name]]
    return fixed


def _update_problems(spec: ObjectDict, old: ObjectDict) -> Iterator[FieldError]:
    """Yield an error if an update adds or removes containers, or changes an immutable field."""
    if spec is old:
        return
    for name in ("containers", "initContainers"):
        if len(spec.get(name, ())) != len(old.get(name, ())):
            yield forbidden(f"spec.{name}", "pod updates may not add or remove containers")
            return
    if _immutable_part(spec) != _immutable_part(old):
        yield forbidden("spec", _IMMUTABLE_MESSAGE)


def _qos_class(spec: ObjectDict) -> str:
    resources: list[Any] = [container.get("resources", {}) for container in spec.get("containers", ())]
    if not any(resource.get("requests") or resource.get("limits") for resource in resources):
        return "BestEffort"
    guaranteed = all(
        {"cpu", "memory"} <= set(resource.get("limits", {}))
        and resource.get("requests", resource["limits"]) == resource["limits"]
        for resource in resources
    )
    return "Guaranteed" if guaranteed else "Burstable"
