"""The paths that belong to no resource: discovery, OpenAPI, health and version.

The OpenAPI documents do not describe the whole API. They have one patch operation for each kind, which tells
kubectl that the server validates fields itself, and the schemas of custom resources for `kubectl explain`.
"""

from collections.abc import Iterable, Mapping

from kruntimes_core.fake_cluster.apiserver.encoding import encode
from kruntimes_core.fake_cluster.apiserver.errors import method_not_allowed, no_such_path, not_acceptable
from kruntimes_core.fake_cluster.apiserver.http.negotiation import (
    AGGREGATED_TYPE,
    JSON,
    best_of,
    negotiated_document,
)
from kruntimes_core.fake_cluster.apiserver.http.serving import (
    ReceivedRequest,
    Sent,
    in_encoding_of,
    sent_object,
    sent_text,
)
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import JSON_PATCH, MERGE, Resource, Resources
from kruntimes_core.model.fields import ObjectDict

AGGREGATED = "apidiscovery.k8s.io/v2"

VERSION: Mapping[str, str] = {
    "major": "1",
    "minor": "37",
    "emulationMajor": "1",
    "emulationMinor": "37",
    "minCompatibilityMajor": "1",
    "minCompatibilityMinor": "36",
    "gitVersion": "v1.37.2+kruntimes-dev",
    "gitCommit": "",
    "gitTreeState": "",
    "buildDate": "1970-01-01T00:00:00Z",
    "goVersion": "",
    "compiler": "",
    "platform": "",
}
"""This server speaks the API of Kubernetes 1.37; the suffix shows that it is not the real one."""


def api_versions(address: str) -> ObjectDict:
    """Build the document at `/api`. `address` is the host and port of the server."""
    by_client = [{"clientCIDR": "0.0.0.0/0", "serverAddress": address}]
    return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": by_client}


def group_list(resources: Iterable[Resource]) -> ObjectDict:
    """Build the document at `/apis`, which lists the API groups."""
    names = dict.fromkeys(resource.group for resource in resources if resource.group)
    groups = [_group(name, resources) for name in names]
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}


def group(name: str, resources: Iterable[Resource]) -> ObjectDict | None:
    """Build the document at `/apis/<group>`, or return None if the group is not served."""
    if not any(resource.group == name for resource in resources):
        return None
    return {"kind": "APIGroup", "apiVersion": "v1", **_group(name, resources)}


def _group(name: str, resources: Iterable[Resource]) -> ObjectDict:
    served = dict.fromkeys(resource.version for resource in resources if resource.group == name)
    versions = [{"groupVersion": f"{name}/{version}", "version": version} for version in served]
    return {"name": name, "versions": versions, "preferredVersion": versions[0]}


def resource_list(group_name: str, version: str, resources: Iterable[Resource]) -> ObjectDict | None:
    """Build the document at `/api/v1` or `/apis/<group>/<version>`, or return None if it is not served."""
    served = [
        resource for resource in resources if (resource.group, resource.version) == (group_name, version)
    ]
    if not served:
        return None
    listed = [entry for resource in served for entry in _entries(resource)]
    # The oldest of these documents has no `apiVersion`.
    head = {"kind": "APIResourceList"}
    if group_name:
        head["apiVersion"] = "v1"
    return {**head, "groupVersion": served[0].api_version, "resources": listed}


def _entries(resource: Resource) -> Iterable[ObjectDict]:
    """Yield the entries of an APIResourceList for a resource and its subresources."""
    entry: ObjectDict = {
        "name": resource.plural,
        "singularName": resource.singular,
        "namespaced": resource.namespaced,
        "kind": resource.kind,
        "verbs": list(resource.verbs),
    }
    yield entry | _aliases(resource)
    for name, verbs in resource.subresources.items():
        yield {
            "name": f"{resource.plural}/{name}",
            "singularName": "",
            "namespaced": resource.namespaced,
            "kind": resource.kind,
            "verbs": list(verbs),
        }


def _aliases(resource: Resource) -> ObjectDict:
    aliases = {"shortNames": list(resource.short_names), "categories": list(resource.categories)}
    return {key: names for key, names in aliases.items() if names}


def aggregated(resources: Iterable[Resource], *, core: bool) -> ObjectDict:
    """Build the aggregated form of `/api` (with `core`) or `/apis`, which newer clients ask for."""
    chosen = [resource for resource in resources if (resource.group == "") is core]
    groups: dict[str, dict[str, list[ObjectDict]]] = {}
    for resource in chosen:
        versions = groups.setdefault(resource.group, {})
        versions.setdefault(resource.version, []).append(_aggregated_entry(resource))
    items = [_aggregated_group(name, versions) for name, versions in groups.items()]
    return {"kind": "APIGroupDiscoveryList", "apiVersion": AGGREGATED, "metadata": {}, "items": items}


def _aggregated_group(name: str, versions: Mapping[str, list[ObjectDict]]) -> ObjectDict:
    listed = [
        {"version": version, "resources": entries, "freshness": "Current"}
        for version, entries in versions.items()
    ]
    return {"metadata": {"name": name} if name else {}, "versions": listed}


def _aggregated_entry(resource: Resource) -> ObjectDict:
    # Built-in kinds omit their group and version, because the enclosing entries give them.
    group_name, version = ("", "") if resource.typed else (resource.group, resource.version)
    kind = {"group": group_name, "version": version, "kind": resource.kind}
    entry: ObjectDict = {
        "resource": resource.plural,
        "responseKind": kind,
        "scope": "Namespaced" if resource.namespaced else "Cluster",
        "singularResource": resource.singular,
        "verbs": list(resource.verbs),
    }
    entry |= _aliases(resource)
    if resource.subresources:
        entry["subresources"] = [
            {"subresource": name, "responseKind": kind, "verbs": list(verbs)}
            for name, verbs in resource.subresources.items()
        ]
    return entry


# OpenAPI

V2_EMPTY = b"\x0a\x032.0"
"""A v2 document without any definition, as protocol buffers: older clients then check nothing."""
V2_TYPE = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
_LEGACY_V2_TYPE = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
"""Clients also request this type, but cannot parse it in a response: `@` is invalid in a media type."""

_INFO = {"title": "Kubernetes", "version": "v1.37.2"}


def openapi_index(resources: Iterable[Resource]) -> ObjectDict:
    """Build the document at `/openapi/v3`, which links to the document of each group and version."""
    paths = dict.fromkeys(resource.path for resource in resources)
    return {"paths": {path: {"serverRelativeURL": f"/openapi/v3/{path}"} for path in paths}}


def openapi_document(path: str, resources: Iterable[Resource]) -> ObjectDict | None:
    """Build the OpenAPI document for a path like `apis/kruntimes.io/v1alpha1`, or return None if unknown."""
    served = [resource for resource in resources if resource.path == path]
    if not served:
        return None
    return {
        "openapi": "3.0.0",
        "info": _INFO,
        "paths": {_url(resource): {"patch": _patch_operation(resource)} for resource in served},
        "components": {"schemas": {_schema_name(resource): _schema(resource) for resource in served}},
    }


def _url(resource: Resource) -> str:
    scope = "/namespaces/{namespace}" if resource.namespaced else ""
    return f"/{resource.path}{scope}/{resource.plural}/{{name}}"


def _patch_operation(resource: Resource) -> ObjectDict:
    names = ("dryRun", "fieldManager", "fieldValidation", "force")
    parameters = [
        {"name": name, "in": "query", "schema": {"type": "boolean" if name == "force" else "string"}}
        for name in names
    ]
    schema = {"schema": {"$ref": f"#/components/schemas/{_schema_name(resource)}"}}
    return {
        "parameters": parameters,
        "requestBody": {"content": {JSON_PATCH: schema, MERGE: schema}, "required": True},
        "responses": {"200": {"description": "OK", "content": {"application/json": schema}}},
        "x-kubernetes-action": "patch",
        "x-kubernetes-group-version-kind": _group_version_kind(resource),
    }


def _group_version_kind(resource: Resource) -> ObjectDict:
    return {"group": resource.group, "version": resource.version, "kind": resource.kind}


def _schema_name(resource: Resource) -> str:
    reversed_domain = ".".join(reversed((resource.group or "core.k8s.io").split(".")))
    return f"{reversed_domain}.{resource.version}.{resource.kind}"


def _schema(resource: Resource) -> ObjectDict:
    schema = dict(resource.schema or {"type": "object", "x-kubernetes-preserve-unknown-fields": True})
    return {**schema, "x-kubernetes-group-version-kind": [_group_version_kind(resource)]}


# Paths

_HEALTH = ("healthz", "livez", "readyz")
NOT_FOUND = "404 page not found\n"


def about(resources: Resources, segments: list[str], request: ReceivedRequest, address: str) -> Sent:
    """Return the response for a path that addresses no resource. Raises `ApiError` (404, 405, 406)."""
    first = segments[0] if segments else ""
    if first in _HEALTH:
        return sent_text("ok")
    if first == "openapi":
        return _openapi(resources, segments[1:], request.accept)
    if first not in ("api", "apis") and segments != ["version"]:
        return sent_text(NOT_FOUND, 404)
    return _serve_document(resources, segments, request, address)


def _serve_document(
    resources: Resources, segments: list[str], request: ReceivedRequest, address: str
) -> Sent:
    """Respond with a discovery document or the server's version. Raises `ApiError` (404, 405, 406)."""
    first, *rest = segments
    document = dict(VERSION) if first == "version" else _discovery_document(resources, first, rest, address)
    if document is None and first == "apis":
        return sent_text(NOT_FOUND, 404)
    if document is None:
        raise no_such_path()
    # A kube-apiserver looks at the method of some of its documents only.
    if request.method != "GET" and first != "apis":
        raise method_not_allowed()
    if first == "version":
        if best_of(request.accept, (JSON,)) is None:
            raise not_acceptable(f"the version is of the media type {JSON}")
        return sent_object(document)
    if negotiated_document(request.accept, aggregated=not rest) == AGGREGATED_TYPE:
        return Sent(200, encode(aggregated(resources, core=first == "api")), AGGREGATED_TYPE)
    return in_encoding_of(sent_object(document), request.accept)


def _discovery_document(resources: Resources, first: str, rest: list[str], address: str) -> ObjectDict | None:
    if first == "api":
        return resource_list("", rest[0], resources) if rest else api_versions(address)
    if not rest:
        return group_list(resources)
    return group(rest[0], resources) if len(rest) == 1 else resource_list(rest[0], rest[1], resources)


def _openapi(resources: Resources, rest: list[str], accept: str) -> Sent:
    if rest == ["v2"]:
        return _openapi_v2(accept)
    if rest == ["v3"]:
        # A kube-apiserver sends this content type whatever the client asks for.
        return Sent(200, encode(openapi_index(resources)), "text/plain; charset=utf-8")
    if rest[:1] != ["v3"]:
        return sent_text(NOT_FOUND, 404)
    document = openapi_document("/".join(rest[1:]), resources)
    if document is None:
        return sent_text("", 404)
    return sent_object(document) if best_of(accept, (JSON,)) else sent_text("", 406)


def _openapi_v2(accept: str) -> Sent:
    wanted = best_of(accept, (JSON, V2_TYPE, _LEGACY_V2_TYPE))
    if wanted is None:
        return sent_text("", 406)
    if wanted != JSON:
        return Sent(200, V2_EMPTY, V2_TYPE)
    return sent_object({"swagger": "2.0", "info": _INFO, "paths": {}})
