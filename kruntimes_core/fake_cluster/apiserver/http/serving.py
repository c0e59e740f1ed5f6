"""Turns a request for a resource into a call of the `ApiServer`, and builds the response, without I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from kruntimes_core.fake_cluster.apiserver.decoding import repeated_fields
from kruntimes_core.fake_cluster.apiserver.encoding import Form, Renderer, decode, encode, encode_yaml
from kruntimes_core.fake_cluster.apiserver.errors import ApiError, bad_request, not_acceptable
from kruntimes_core.fake_cluster.apiserver.http.negotiation import (
    JSON,
    YAML,
    delete_options,
    is_yaml,
    list_options,
    negotiated,
    read_object,
    read_patch,
    write_options,
)
from kruntimes_core.fake_cluster.apiserver.objects import version_of
from kruntimes_core.fake_cluster.apiserver.requests import IGNORE, ApiResponse, RequestInfo
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.fake_cluster.apiserver.storage import Stored
from kruntimes_core.model.fields import ObjectDict


@dataclass(frozen=True, slots=True)
class ReceivedRequest:
    """The parts of an HTTP request other than its path."""

    method: str
    query: Mapping[str, str] = field(default_factory=dict)
    accept: str = ""
    content_type: str = ""
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class Sent:
    """One response: status, body and headers."""

    code: int
    body: bytes
    content_type: str = JSON
    headers: Mapping[str, str] = field(default_factory=dict)
    warnings: Sequence[str] = ()


def sent_object(obj: ObjectDict, code: int = 200, warnings: Sequence[str] = ()) -> Sent:
    """Return a response that contains an object."""
    return Sent(code, encode(obj), warnings=warnings)


def sent_text(text: str, code: int = 200) -> Sent:
    """Return a response in plain text."""
    return Sent(code, text.encode(), "text/plain; charset=utf-8")


def sent_error(error: ApiError) -> Sent:
    """Return the response for an error."""
    wait = (error.details or {}).get("retryAfterSeconds")
    headers = {"Retry-After": str(wait)} if wait is not None else {}
    return Sent(error.code, encode(error.as_object()), headers=headers, warnings=error.warnings)


def in_encoding_of(sent: Sent, accept: str) -> Sent:
    """Return the response in the encoding that the client wants: unchanged for JSON, or as YAML."""
    if sent.content_type != JSON or not is_yaml(accept):
        return sent
    return replace(sent, body=encode_yaml(decode(sent.body)), content_type=YAML)


def serve(api: ApiServer, request: ReceivedRequest, info: RequestInfo) -> Sent:
    """Return the response to a request for a resource, except a watch, in JSON. Raises `ApiError`."""
    renderer = renderer_of(api, request, info)
    if info.verb == "get":
        return Sent(200, renderer.one(api.stored(info.resource, info.namespace, info.name)))
    if info.verb == "list":
        return Sent(200, renderer.page(api.page(info.resource, info.namespace, list_options(request.query))))
    if info.verb == "deletecollection":
        options = delete_options(request.query, request.content_type, request.body)
        selected = list_options(request.query)
        deleted = api.delete_collection(info.resource, info.namespace, selected, options)
        return Sent(200, renderer.page(deleted))
    return _render_write(renderer, _write(api, request, info))


def renderer_of(api: ApiServer, request: ReceivedRequest, info: RequestInfo) -> Renderer:
    """Create the renderer for the form that the client asks for.

    Raises `ApiError`: 406 if that form is not served, and 400 for an unknown `includeObject`.
    """
    include = request.query.get("includeObject", "") or "Metadata"
    if include not in ("Metadata", "Object", "None"):
        raise bad_request(f"includeObject must be Metadata, Object or None, not {include!r}")
    encoding, form = negotiated(request.accept)
    if info.verb == "watch" and encoding != JSON:
        raise not_acceptable(f"a watch is of the media type {JSON}")
    return Renderer(info.resource, form, api.now, include)


def _render_write(renderer: Renderer, response: ApiResponse) -> Sent:
    """Encode the result of a write in the requested form. A Status is always sent as it is."""
    is_status = response.object.get("kind") == "Status"
    if renderer.form is Form.OBJECT or is_status:
        return sent_object(response.object, response.code, response.warnings)
    version = int(version_of(response.object))
    stored = Stored(renderer.resource.strategy.to_storage(response.object), version)
    return Sent(response.code, renderer.one(stored), warnings=response.warnings)


def _write(api: ApiServer, request: ReceivedRequest, info: RequestInfo) -> ApiResponse:
    """Carry out a delete, a patch, a create or an update."""
    resource = info.resource
    namespace = info.namespace
    name = info.name
    body = request.body
    if info.verb == "delete":
        return api.delete(
            resource, namespace, name, delete_options(request.query, request.content_type, body)
        )
    options = write_options(request.query, info.verb)
    if info.verb == "patch":
        patch = read_patch(resource, request.content_type, body)
        return api.patch(resource, namespace, name, patch, info.subresource, options)
    obj = read_object(resource, request.content_type, body)
    if request.content_type in ("", JSON) and options.field_validation != IGNORE:
        options = replace(options, repeated=repeated_fields(body))
    if info.verb == "create":
        return api.create(resource, namespace, obj, options)
    return api.update(resource, namespace, name, obj, info.subresource, options)
