"""The fields of a kubeconfig, with the types and the validation that client-go gives them."""

import base64
from collections.abc import Mapping
from typing import Any

from kruntimes_core.model.messages import InputError

_BETA = "client.authentication.k8s.io/v1beta1"
_EXEC_VERSIONS = ("client.authentication.k8s.io/v1", _BETA)
_MODES = ("Never", "IfAvailable", "Always")
_ANY_KEY = "*"

# A shape is a type (bytes: base64), a list of one shape, or a mapping of fields to shapes.
_EXTENSIONS = [{"name": str, "extension": object}]
_CLUSTER = {
    **dict.fromkeys(("server", "tls-server-name", "certificate-authority", "proxy-url"), str),
    "certificate-authority-data": bytes,
    "insecure-skip-tls-verify": bool,
    "disable-compression": bool,
    "extensions": _EXTENSIONS,
}
_EXEC = {
    **dict.fromkeys(("command", "apiVersion", "installHint", "interactiveMode"), str),
    "args": [str],
    "env": [{"name": str, "value": str}],
    "provideClusterInfo": bool,
}
_USER = {
    **dict.fromkeys(("client-certificate", "client-key", "token", "tokenFile", "username", "password"), str),
    "client-certificate-data": bytes,
    "client-key-data": bytes,
    "as": str,
    "as-uid": str,
    "as-groups": [str],
    "as-user-extra": {_ANY_KEY: [str]},
    "auth-provider": {"name": str, "config": {_ANY_KEY: str}},
    "exec": _EXEC,
    "extensions": _EXTENSIONS,
}
_CONTEXT = {"cluster": str, "user": str, "namespace": str, "extensions": _EXTENSIONS}
_ENTRIES: Mapping[str, object] = {"cluster": _CLUSTER, "user": _USER, "context": _CONTEXT}
_FILE = {
    **dict.fromkeys(("apiVersion", "kind", "current-context"), str),
    **{f"{kind}s": [{"name": str, kind: object}] for kind in _ENTRIES},
}
_TYPE_NAMES = {
    str: "text in quotes",
    bytes: "base64",
    bool: "true or false",
    list: "a list",
    dict: "a mapping",
}


def checked_fields(document: object) -> dict[str, Any]:
    """Check a kubeconfig, and return it without empty and unknown fields. Raises `InputError`.

    Its clusters, users and contexts become mappings by name.
    """
    file: dict[str, Any] = _checked(document, _FILE, "", "the file")
    for field, expected in (("apiVersion", "v1"), ("kind", "Config")):
        if file.get(field, expected) != expected:
            raise InputError(f"its {field} is not {expected}: name a kubeconfig")
    for kind, shape in _ENTRIES.items():
        entries: dict[str, Any] = {}
        for entry in file.get(f"{kind}s", ()):
            name = entry.get("name", "")
            if name in entries:
                raise InputError(f"it has two {kind}s named {name!r}: remove one")
            entries[name] = _checked(entry.get(kind), shape, "", f"the {kind} {name}")
        file[f"{kind}s"] = entries
    return file


def _checked(value: Any, shape: Any, field: str, owner: str) -> Any:
    """Check a value against its shape, and return it decoded. Errors never quote it: it may be a secret."""
    kind = shape if isinstance(shape, type) else type(shape)
    subject = f"{field} of {owner}" if field else owner
    if value is None:
        return kind()
    written_as: Any = str if kind is bytes else kind
    if not isinstance(value, written_as):
        raise InputError(f"{subject} is of the wrong type: write {_TYPE_NAMES[kind]}")
    if kind is bytes:
        try:
            return base64.b64decode(value.replace("\n", "").replace("\r", ""), validate=True)
        except ValueError as error:
            raise InputError(f"{subject} is not valid base64: copy it again") from error
    if kind is list:
        return [_checked(item, shape[0], f"{field}[{index}]", owner) for index, item in enumerate(value)]
    if kind is dict:
        fields = {}
        for key, item in value.items():
            item_shape = shape.get(key, shape.get(_ANY_KEY))
            if item is not None and item_shape:
                item_field = f"{field}.{key}" if field else key
                fields[str(key)] = _checked(item, item_shape, item_field, owner)
        return {key: item for key, item in fields.items() if item not in ("", b"", [])}
    return value


def cluster_problem(cluster: Mapping[str, Any]) -> str | None:
    """Return why kubectl refuses this cluster, or None if it does not."""
    if cluster.get("insecure-skip-tls-verify") and _has(cluster, "certificate-authority"):
        return "has both insecure-skip-tls-verify and a certificate-authority: remove one"
    return _conflict(cluster, "certificate-authority", "certificate-authority-data")


def user_problem(user: Mapping[str, Any]) -> str | None:
    """Return why kubectl refuses this user, or None if it does not."""
    exclusive = [("token", "username"), ("token", "password"), ("tokenFile", "username")]
    exclusive += [("exec", "auth-provider"), ("client-certificate", "client-certificate-data")]
    if _has(user, "client-certificate"):
        if not _has(user, "client-key"):
            return "has a client-certificate and no client-key: add it"
        exclusive.append(("client-key", "client-key-data"))
    for pair in exclusive:
        if problem := _conflict(user, *pair):
            return problem
    if "auth-provider" in user:
        name = user["auth-provider"].get("name")
        if name != "oidc":
            advice = "use an exec credential plugin"
            return f"has the auth-provider {name!r}, which kubectl does not support: {advice}"
    if problem := _impersonation_problem(user):
        return problem
    return _exec_problem(user["exec"]) if "exec" in user else None


def _impersonation_problem(user: Mapping[str, Any]) -> str | None:
    extra = [value for values in user.get("as-user-extra", {}).values() for value in values]
    texts_by_field = {
        "as": [user.get("as", "")],
        "as-uid": [user.get("as-uid", "")],
        "as-groups": user.get("as-groups", []),
        "as-user-extra": extra,
    }
    for field, texts in texts_by_field.items():
        if user.get(field) and "as" not in user:
            return f"has {field} without as: name the user to impersonate"
        if not all(text.isprintable() for text in texts):
            return f"has a control character in {field}: remove it"
    return None


def _exec_problem(program: Mapping[str, Any]) -> str | None:
    if "command" not in program:
        return "has an exec without a command: add it"
    prefix = f"logs in with {program['command']}, and exec"
    if program.get("apiVersion") not in _EXEC_VERSIONS:
        return f"{prefix}.apiVersion is not valid: write {' or '.join(_EXEC_VERSIONS)}"
    default_mode = "IfAvailable" if program["apiVersion"] == _BETA else ""
    if program.get("interactiveMode", default_mode) not in _MODES:
        return f"{prefix}.interactiveMode is not valid: write one of {', '.join(_MODES)}"
    if not all("name" in variable for variable in program.get("env", ())):
        return f"{prefix}.env has a variable without a name: add it"
    return None


def _has(entry: Mapping[str, Any], field: str) -> bool:
    """Return whether an entry has a field, either as a path or as embedded data."""
    return field in entry or f"{field}-data" in entry


def _conflict(entry: Mapping[str, Any], first: str, second: str) -> str | None:
    """Return a problem if an entry has both of two exclusive fields, and otherwise None."""
    return f"has both {first} and {second}: remove one" if first in entry and second in entry else None
