"""Reads a request's options from its query, the response format from `Accept`, and objects from its body.

Bodies and responses are JSON or YAML, except for the bodies that `protobuf` reads.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any

from kruntimes_core.fake_cluster.apiserver.encoding import Form, decode, encode
from kruntimes_core.fake_cluster.apiserver.errors import (
    ApiError,
    bad_request,
    invalid_object,
    not_acceptable,
    not_supported,
    unsupported_media_type,
)
from kruntimes_core.fake_cluster.apiserver.http import protobuf
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import APPLY, Resource
from kruntimes_core.fake_cluster.apiserver.requests import (
    IGNORE,
    STRICT,
    WARN,
    DeleteOptions,
    ListOptions,
    Patch,
    WriteOptions,
    no_dry_run,
)
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import load_documents

JSON = "application/json"
YAML = "application/yaml"
PROTOBUF = "application/vnd.kubernetes.protobuf"
_WILDCARDS = ("application/*", "*/*")
_NOT_ACCEPTABLE = f"responses are of the media types {JSON} and {YAML}"
AGGREGATED_TYPE = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
_AGGREGATED = {"g": "apidiscovery.k8s.io", "v": "v2", "as": "APIGroupDiscoveryList"}
_TRUE = ("true", "True", "1", "t", "T", "TRUE")
_FORMS = {form.value: form for form in Form if form is not Form.OBJECT}
Query = Mapping[str, str]


# Query


def is_set(query: Query, name: str) -> bool:
    """Return whether a boolean query parameter is true."""
    return query.get(name, "") in _TRUE


def list_options(query: Query) -> ListOptions:
    """Read the options of a list or a watch. Raises `ApiError` (400) for a malformed number."""
    timeout = query.get("timeoutSeconds", "")
    return ListOptions(
        label_selector=query.get("labelSelector", ""),
        field_selector=query.get("fieldSelector", ""),
        resource_version=query.get("resourceVersion", ""),
        resource_version_match=query.get("resourceVersionMatch", ""),
        limit=max(0, _parse_integer(query.get("limit", "") or "0")),
        continue_token=query.get("continue", ""),
        allow_bookmarks=is_set(query, "allowWatchBookmarks"),
        send_initial_events=is_set(query, "sendInitialEvents"),
        timeout_seconds=_parse_integer(timeout) if timeout else None,
    )


def write_options(query: Query, verb: str) -> WriteOptions:
    """Read the options of a write. Raises `ApiError`: 422 for an unknown value, 400 for a dry run."""
    if "dryRun" in query:
        raise no_dry_run()
    field_validation = query.get("fieldValidation", "") or WARN
    if field_validation not in (STRICT, WARN, IGNORE):
        error = not_supported("fieldValidation", field_validation, ("", IGNORE, STRICT, WARN))
        raise invalid_object("meta.k8s.io", f"{verb.capitalize()}Options", "", [error])
    return WriteOptions(field_validation)


def _parse_integer(text: str) -> int:
    """Parse a query parameter as an integer, or raise `ApiError` (400)."""
    try:
        return int(text)
    except ValueError:
        raise bad_request(f"the query must say a number, not {text!r}") from None


def delete_options(query: Query, content_type: str, body: bytes) -> DeleteOptions:
    """Read a deletion's options from its body and its query, which wins. Raises `ApiError` if invalid."""
    parsed = read_body(content_type, body) if body else {}
    options: ObjectDict = dict(parsed) if isinstance(parsed, dict) else {}
    if "propagationPolicy" in query:
        options["propagationPolicy"] = query["propagationPolicy"]
    if "gracePeriodSeconds" in query:
        options["gracePeriodSeconds"] = _parse_integer(query["gracePeriodSeconds"])
    if "dryRun" in query:
        options["dryRun"] = [query["dryRun"]]
    return DeleteOptions.from_object(options)


# Accept


@lru_cache(maxsize=64)
def clauses(accept: str) -> Sequence[tuple[str, Mapping[str, str]]]:
    """Parse an `Accept` header into media types with their parameters, the most preferred first.

    A greater `q` comes first, and then a type with fewer wildcards. Ties keep the order of the header.
    """
    ranked = []
    for clause in filter(None, accept.split(",")):
        media_type, *assignments = (part.strip() for part in clause.split(";"))
        parameters = dict(parameter.partition("=")[::2] for parameter in assignments)
        quality = _quality(parameters.pop("q", "1"))
        ranked.append((quality, media_type, parameters))
    ranked.sort(key=lambda entry: (-entry[0], entry[1].count("*")))
    return [(media_type, parameters) for _, media_type, parameters in ranked]


def _quality(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0


def best_of(accept: str, served: Sequence[str]) -> str | None:
    """Return the served media type that the client prefers, or None. A wildcard selects the first."""
    if not accept:
        return served[0]
    for media_type, _ in clauses(accept):
        if media_type in served:
            return media_type
        if media_type in _WILDCARDS:
            return served[0]
    return None


def negotiated(accept: str) -> tuple[str, Form]:
    """Choose the media type (JSON or YAML) and form of a response. Raises `ApiError` (406) if none fits."""
    if not accept:
        return JSON, Form.OBJECT
    for media_type, parameters in clauses(accept):
        if media_type not in (JSON, YAML, *_WILDCARDS):
            continue
        encoding = YAML if media_type == YAML else JSON
        if "as" not in parameters:
            return encoding, Form.OBJECT
        if (
            parameters["as"] in _FORMS
            and parameters.get("g") == "meta.k8s.io"
            and parameters.get("v") == "v1"
        ):
            return encoding, _FORMS[parameters["as"]]
    raise not_acceptable(_NOT_ACCEPTABLE)


def negotiated_document(accept: str, *, aggregated: bool) -> str:
    """Choose the media type of a discovery document.

    aggregated: whether the path has an aggregated form. That form wins wherever the client lists it.
    Raises `ApiError` (406) if no type fits, which makes clients fall back to a form that is served.
    """
    accepted = clauses(accept or JSON)
    if aggregated and (JSON, _AGGREGATED) in accepted:
        return AGGREGATED_TYPE
    for media_type, parameters in accepted:
        if media_type in (JSON, YAML, *_WILDCARDS) and "as" not in parameters:
            return YAML if media_type == YAML else JSON
    raise not_acceptable(_NOT_ACCEPTABLE)


def is_yaml(accept: str) -> bool:
    """Return whether a client with this `Accept` header gets objects and errors as YAML."""
    try:
        return negotiated(accept)[0] == YAML
    except ApiError:
        return best_of(accept, (JSON, YAML)) == YAML


# Bodies


def read_json(body: bytes) -> Any:
    """Parse a JSON body. Raises `ApiError` (400) if it is invalid."""
    try:
        return decode(body)
    except ValueError as error:
        raise bad_request(f"the body is not valid JSON: {error}") from error


def read_body(content_type: str, body: bytes) -> Any:
    """Parse a JSON or YAML body. Raises `ApiError`: 400 if it is invalid, 415 for another media type."""
    if content_type == YAML:
        return _read_yaml(body)
    if content_type not in ("", JSON):
        raise unsupported_media_type([JSON, YAML])
    return read_json(body)


def _read_yaml(body: bytes) -> Any:
    """Parse the first document of a YAML body into JSON values. Raises `ApiError` (400) if it is invalid."""
    try:
        _, value = next(iter(load_documents(body, "the body")), (0, None))
        return decode(encode(value))
    except (InputError, ValueError) as error:
        raise bad_request(f"the body is not valid YAML: {error}") from error


def read_object(resource: Resource, content_type: str, body: bytes) -> Any:
    """Parse the body of a POST or a PUT. Raises `ApiError` (400, 415) if it cannot be read."""
    if content_type == PROTOBUF and resource.kind in protobuf.KINDS:
        try:
            return protobuf.read(resource.kind, body)
        except ValueError as error:
            raise bad_request(f"the body is not a {resource.kind} in protocol buffers: {error}") from error
    return read_body(content_type, body)


def read_patch(resource: Resource, content_type: str, body: bytes) -> Patch:
    """Parse the body of a PATCH. Raises `ApiError` (400, 415) if it cannot be read."""
    if content_type == APPLY:
        message = "server-side apply is not supported by the embedded server: apply without --server-side"
        raise ApiError(415, "UnsupportedMediaType", message)
    if content_type not in resource.patch_types:
        raise unsupported_media_type(resource.patch_types)
    return Patch(content_type, read_json(body))
