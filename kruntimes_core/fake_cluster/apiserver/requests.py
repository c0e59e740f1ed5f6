"""Describes a request: the verb and object that its path addresses, its options, and its result."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kruntimes_core.fake_cluster.apiserver.errors import (
    ApiError,
    bad_request,
    details_of,
    forbidden,
    invalid_object,
    method_not_allowed,
    no_such_path,
    not_found,
    not_supported,
    qualified,
)
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Resource, Resources
from kruntimes_core.model.fields import ObjectDict

STRICT = "Strict"
WARN = "Warn"
IGNORE = "Ignore"
_MATCH = "resourceVersionMatch"


@dataclass(frozen=True, slots=True)
class WriteOptions:
    """The options of a create, an update or a patch.

    field_validation: how to treat unknown and duplicate fields: `Strict`, `Warn` or `Ignore`.
    repeated: the paths of the duplicate fields in the body.
    """

    field_validation: str = WARN
    repeated: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Patch:
    """A patch with its media type. The document is an object, or a list of operations for a JSON patch."""

    media_type: str
    document: Any


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """The result of a write: the object or Status, the HTTP status, and warnings for the client."""

    object: ObjectDict
    code: int = 200
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ListOptions:
    """The options of a list or a watch, named after the query parameters."""

    label_selector: str = ""
    field_selector: str = ""
    resource_version: str = ""
    resource_version_match: str = ""
    limit: int = 0
    continue_token: str = ""
    allow_bookmarks: bool = False
    send_initial_events: bool = False
    timeout_seconds: int | None = None

    def check_list(self) -> None:
        """Check that the options fit a list. Raises `ApiError`."""
        match = self.resource_version_match
        version = self.resource_version
        if self.continue_token and version not in ("", "0"):
            raise bad_request("resourceVersion and continue cannot be used together")
        self._check(
            ("Exact", "NotOlderThan", ""),
            (bool(match) and not version, _MATCH, "needs resourceVersion"),
            (bool(match) and bool(self.continue_token), _MATCH, "cannot be used with continue"),
            (match == "Exact" and version == "0", _MATCH, '"Exact" cannot be used with resourceVersion "0"'),
            (self.send_initial_events, "sendInitialEvents", "is for watches only"),
        )

    def check_watch(self) -> None:
        """Check that the options fit a watch. Raises `ApiError`."""
        match = self.resource_version_match
        initial = self.send_initial_events
        self._check(
            ("", "NotOlderThan"),
            (initial and match != "NotOlderThan", _MATCH, "must be NotOlderThan with sendInitialEvents"),
            (bool(match) and not initial, _MATCH, "needs sendInitialEvents in a watch"),
            (bool(self.continue_token), _MATCH, "cannot be used with continue"),
        )
        if self.resource_version and not is_version(self.resource_version):
            raise ApiError(500, "", f"resourceVersion must be a number, not {self.resource_version!r}")

    def _check(self, matches: Sequence[str], *rules: tuple[bool, str, str]) -> None:
        """Raise `ApiError` (422) if `resourceVersionMatch` is not in `matches`, or if a rule is broken.

        rules: for each rule, whether it is broken, its field, and the message.
        """
        errors = [forbidden(field, f"{field} {why}") for broken, field, why in rules if broken]
        if self.resource_version_match not in matches:
            errors.append(not_supported(_MATCH, self.resource_version_match, matches))
        if errors:
            raise invalid_object("meta.k8s.io", "ListOptions", "", errors)

    def version_number(self) -> int:
        """Return the requested version, or 0 for none. Raises `ApiError` (400) if it is not a number."""
        if self.resource_version and not is_version(self.resource_version):
            raise bad_request(f"resourceVersion must be a number, not {self.resource_version!r}")
        return int(self.resource_version or 0)


def is_version(text: str) -> bool:
    """Return whether a string is a number, as every resourceVersion of this server is."""
    return text.isascii() and text.isdigit()


_DELETE_OPTION_TYPES = {
    "gracePeriodSeconds": (int, "an integer"),
    "propagationPolicy": (str, "a string"),
    "orphanDependents": (bool, "true or false"),
    "preconditions": (dict, "an object"),
    "uid": (str, "a string"),
    "resourceVersion": (str, "a string"),
}


@dataclass(frozen=True, slots=True)
class DeleteOptions:
    """The options of a deletion, as in the DeleteOptions of the Kubernetes API."""

    grace_period_seconds: int | None = None
    propagation_policy: str | None = None
    uid: str | None = None
    resource_version: str | None = None

    @classmethod
    def from_object(cls, options: Mapping[str, Any]) -> DeleteOptions:
        """Read the options from a DELETE's body. Raises `ApiError` for an invalid option or a dry run."""
        _check_delete_options(options)
        if options.get("dryRun"):
            raise no_dry_run()
        conditions = options.get("preconditions") or {}
        policy = options.get("propagationPolicy")
        if policy not in (None, "Orphan", "Background", "Foreground"):
            error = not_supported("propagationPolicy", policy, ("Foreground", "Background", "Orphan", "nil"))
            raise invalid_object("meta.k8s.io", "DeleteOptions", "", [error])
        if policy is None and "orphanDependents" in options:
            policy = "Orphan" if options["orphanDependents"] else "Background"
        grace = options.get("gracePeriodSeconds")
        return cls(
            # A negative grace period means the shortest one, not immediate deletion.
            1 if grace is not None and grace < 0 else grace,
            policy,
            conditions.get("uid"),
            conditions.get("resourceVersion"),
        )


def _check_delete_options(options: Mapping[str, Any]) -> None:
    """Raise `ApiError` (400) for an option of a wrong type, also within `preconditions`.

    kube-apiserver 1.37 also responds to `gracePeriodSeconds: "1"` with 400. Older ones, such as 1.34, respond
    with 500, which would look like a fault of this server.
    """
    for name, value in options.items():
        if value is None or name not in _DELETE_OPTION_TYPES:
            continue
        wanted, described = _DELETE_OPTION_TYPES[name]
        if type(value) is not wanted:
            raise bad_request(f"{name} must be {described}, not {value!r}")
        if isinstance(value, dict):
            _check_delete_options(value)


def no_dry_run() -> ApiError:
    """Return the 400 error that refuses a dry run, so that no client believes its request was validated."""
    return bad_request("dry run is not supported by the embedded server: send the request without it")


@dataclass(frozen=True, slots=True)
class AcceptedWrite:
    """One accepted write, for the observers of a server: the object before and after.

    `before` is None for a creation, and `after` is None for a deletion. `subresource` is `status`, `finalize`
    or empty.
    """

    plural: str
    group: str
    subresource: str
    before: ObjectDict | None
    after: ObjectDict | None


_OBJECT_VERBS = {"GET": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_COLLECTION_VERBS = {"GET": "list", "POST": "create", "DELETE": "deletecollection"}


@dataclass(frozen=True, slots=True)
class RequestInfo:
    """One request for a resource. `name` and `subresource` are empty where the path has none."""

    verb: str
    resource: Resource
    namespace: str | None
    """None for all namespaces, and for a cluster-scoped resource."""
    name: str
    subresource: str


class PlainNotFound(Exception):  # noqa: N818 - a response, not a fault of ours
    """A 404 that is sent as plain text instead of a Status, as for an API group that is not served."""


def request_info(resources: Resources, method: str, segments: list[str], *, watch: bool) -> RequestInfo:
    """Find the verb, the resource and the object that a request addresses.

    segments: the parts of a path that begins with `api` or `apis` and goes beyond the API version.
    Raises `PlainNotFound`, or `ApiError` (400, 404, 405).
    """
    group, version, rest = _split_path(segments)
    # The old way to watch a collection or an object is to put `watch` into the path.
    watch_in_path = rest[:1] == ["watch"] and len(rest) > 1
    if watch_in_path:
        watch = True
        rest = rest[1:]
    namespace = ""
    if len(rest) >= 3 and rest[0] == "namespaces" and rest[2] not in ("status", "finalize"):
        namespace = rest[1]
        rest = rest[2:]
    resource = resources.find(group, version, rest[0])
    if resource is None:
        typed = any(
            (served.group, served.version, served.typed) == (group, version, True) for served in resources
        )
        raise no_such_path() if typed else PlainNotFound
    if namespace and not resource.namespaced:
        raise no_such_path()
    name = rest[1] if len(rest) > 1 else ""
    subresource = rest[2] if len(rest) > 2 else ""
    if resource.namespaced and name and not namespace:
        raise no_such_path() if resource.typed else PlainNotFound
    if len(rest) > 3 or (subresource and subresource not in resource.subresources):
        raise no_such_path() if resource.typed else not_found(resource.group, resource.plural, name)
    verb = _verb(resource, method, namespace, name, subresource, watch=watch)
    if watch_in_path and verb == "get":
        verb = "watch"
    return RequestInfo(verb, resource, namespace or None, name, subresource)


def _split_path(segments: list[str]) -> tuple[str, str, list[str]]:
    """Split a path into its API group, its version and the remaining segments."""
    if segments[0] == "api":
        return "", segments[1], segments[2:]
    return segments[1], segments[2], segments[3:]


def _verb(
    resource: Resource, method: str, namespace: str, name: str, subresource: str, *, watch: bool
) -> str:
    """Translate an HTTP method into an API verb. Raises `ApiError` or `PlainNotFound` if none fits."""
    if method == "HEAD" and not resource.typed:
        # HEAD is a GET without the body, so it never starts a watch.
        method = "GET"
        watch = False
    if not name:
        verb = _COLLECTION_VERBS.get(method)
        if resource.namespaced and not namespace and verb != "list":
            raise method_not_allowed() if resource.typed else PlainNotFound
        if verb is None and not resource.typed and method in ("PUT", "PATCH"):
            raise bad_request("name must be provided")
        if verb == "list" and watch:
            verb = "watch"
    else:
        verb = _OBJECT_VERBS.get(method)
        if method == "POST" and not resource.typed and not subresource:
            # A kube-apiserver also accepts this, and takes the name from the body.
            verb = "create"
        if subresource and verb not in resource.subresources[subresource]:
            verb = None
    if verb is None or verb not in resource.verbs:
        raise _not_supported(resource, method)
    return verb


def _not_supported(resource: Resource, method: str) -> ApiError:
    if resource.typed:
        return method_not_allowed()
    resource_name = qualified(resource.group, resource.plural)
    details = details_of(resource.group, resource.plural)
    return ApiError(
        405, "MethodNotAllowed", f"{method} is not supported on this path of {resource_name}", details
    )
