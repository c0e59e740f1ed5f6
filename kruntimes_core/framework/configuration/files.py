"""Reads a configuration file into a `Configuration`, or raises an error that says what to correct."""

from __future__ import annotations

import typing
from collections.abc import Iterator
from typing import Any, TypeVar

from pydantic import ValidationError

from kruntimes_core.framework.configuration.arguments import unusual_value
from kruntimes_core.framework.configuration.models import (
    DEFAULT_PROFILE,
    EVERY,
    Configuration,
    ConfigurationError,
    ConfiguredProfile,
    Origin,
    Path,
    Section,
    configured_profiles,
    what,
)
from kruntimes_core.model.declared_secrets import without_secrets
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import did_you_mean, dotted, other_format
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, load_documents, read_file

# The openings of pydantic's messages, and what replaces each after the field path in our errors.
_OPENINGS = (("Input should ", "must "), ("String should ", "must "), ("Tuple should ", "must "))
_PLAINER_MESSAGES = {"too_short": "must have at least one entry", "dict_type": "must be a mapping"}
_VALIDATOR_PREFIX = "Value error, "
_ADVICE = "name a readable configuration file"
_ARGUMENTS = "arguments"
_CHART_KEYS = frozenset({("config",), ("image",), ("replicas",), ("rbac",), ("plugins", "files")})
"""Keys by which the chart's values are recognised, if they are given in place of a configuration."""
_CHART_ADVICE = (
    "these look like the chart's values, so take their key config out into a file of its own, as"
    " docs/operate/ship-plugins.md#ship-a-plugin-file shows"
)
_OWN_ERROR_KINDS = frozenset({"list", "mapping"})

S = TypeVar("S", bound=Section)


def configuration_from(path: str | None, *, or_values: bool = False) -> Configuration:
    """Return the configuration in the file at `path`, or the defaults if `path` is None.

    Raises `ConfigurationError` if the file cannot be opened, and passes on the errors of `read_file` and
    `load_configuration`.
    """
    if path is None:
        return Configuration()
    if not path:
        raise ConfigurationError(f"the file's name is empty: {_ADVICE}")
    try:
        text = read_file(path, SETTINGS_BYTES)
    except OSError as error:
        reason = error.strerror or type(error).__name__
        raise ConfigurationError(f"{path}: {reason.lower()}: {_ADVICE}") from error
    return load_configuration(text, path, or_values=or_values)


def load_configuration(text: str | bytes, source: str, *, or_values: bool = False) -> Configuration:
    """Parse and check a configuration, and return it. An empty text gives the defaults.

    `source` is the file's name in errors. Raises `YamlError` if the text is not YAML, and
    `ConfigurationError` for any other mistake that can be found without the installed plugins.

    or_values: whether the text may instead be the chart's values, whose key `config` is then read.
    """
    origin = Origin(source, text)
    if or_values and _are_chart_values(_only_document(origin)):
        origin = Origin(source, text, ("config",))
    configuration = load_section(Configuration, origin, Configuration().api_version).read_from(origin)
    check_consistency(configuration)
    return configuration


def load_section(model: type[S], origin: Origin, api_version: str) -> S:
    """Parse the file's only YAML document as `model`, whose format has the version `api_version`.

    Raises `YamlError` or `ConfigurationError`, as `load_configuration` does.
    """
    value = _only_document(origin)
    for step in origin.key:
        value = members(value).get(str(step))
    version_problem = other_format(members(value).get("apiVersion"), api_version)
    if version_problem:
        raise origin.error(("apiVersion",), version_problem)
    try:
        return model.model_validate({} if value is None else value, by_alias=True, by_name=False)
    except ValidationError as error:
        # Not "from error", whose traceback would show the values, secrets among them.
        raise _first_mistake(error, origin, model) from None


def _only_document(origin: Origin) -> object:
    """Return the file's YAML document, or None if it has none. Refuse a second one."""
    documents = list(load_documents(origin.text, origin.source))
    if len(documents) > 1:
        line_number, _ = documents[1]
        where = f"{origin.source}:{line_number}"
        raise ConfigurationError(f"{where}: a second document: only one is allowed, so remove it")
    return documents[0][1] if documents else None


def _are_chart_values(document: object) -> bool:
    """Return whether a document has a key of the chart's values, and none that only a configuration has."""
    top = members(document)
    paths: set[Path] = {(key,) for key in top if key != "plugins"}
    paths |= {("plugins", key) for key in members(top.get("plugins"))}
    own: set[Path] = {(key,) for key in _known_keys(Configuration, ())}
    own |= {("plugins", key) for key in _known_keys(Configuration, ("plugins",))}
    return bool(paths & _CHART_KEYS) and not paths & own


def check_consistency(configuration: Configuration) -> None:
    """Raise `ConfigurationError` for the first mistake that the checks of single fields cannot find."""
    for profile in configured_profiles(configuration):
        _check_plugins(configuration, profile)
    _check_profiles(configuration)
    backoff = configuration.backoff
    if backoff.initial_seconds > backoff.max_seconds:
        problem = f"must not exceed backoff.maxSeconds ({backoff.max_seconds:g})"
        raise configuration.origin.error(("backoff", "initialSeconds"), problem)


def _first_mistake(error: ValidationError, origin: Origin, model: type[Section]) -> ConfigurationError:
    """Turn the first of pydantic's errors into one that gives the file, the line and the field."""
    details, *others = error.errors(include_url=False)
    if details["type"] == "missing":
        # A misspelt key is the likely cause.
        unknown = (mistake for mistake in others if mistake["type"] == "extra_forbidden")
        details = next(
            (mistake for mistake in unknown if mistake["loc"][:-1] == details["loc"][:-1]), details
        )
    path = details["loc"]
    if details["type"] == "missing":
        return origin.error(path, "is required: add it")
    if details["type"] == "extra_forbidden":
        if model is Configuration and any(mistake["loc"] in _CHART_KEYS for mistake in (details, *others)):
            return origin.error(path, f"unknown key: {_CHART_ADVICE}")
        return origin.error(path, f"unknown key{did_you_mean(str(path[-1]), _known_keys(model, path[:-1]))}")
    hidden = _ARGUMENTS in path
    return origin.error(path, worded(details["msg"], details["input"], details["type"], hidden=hidden))


def worded(message: str, value: object, kind: str = "", *, hidden: bool = False) -> str:
    """Reword a message of pydantic so that it can follow a field's path, and add the offending value.

    kind: pydantic's name for the error. Our own errors show the value already, so it is not added again.
    hidden: the value may be secret. It is not added then, and a message that quotes it is replaced.
    """
    hidden = hidden or (isinstance(value, str) and without_secrets(value) != value)
    if hidden and isinstance(value, str | bytes | int | float) and _quotes(message, value):
        message = "is not valid"
    # A plugin's validator may quote a secret from another field.
    message = without_secrets(message)
    if message.startswith(_VALIDATOR_PREFIX):
        # The message is from a validator. One for a mapping says itself which entry is wrong.
        message = message.removeprefix(_VALIDATOR_PREFIX)
        complete = hidden or isinstance(value, list | dict) or message.startswith(what(value))
        return message if complete else f"{message}, not {what(value)}"
    for opening, replacement in _OPENINGS:
        message = message.replace(opening, replacement)
    message = message[:1].lower() + message[1:]
    if hidden and not isinstance(value, list | dict):
        # pydantic reports a secret text that is too short as if it were a list.
        return "is too short" if kind == "too_short" else _PLAINER_MESSAGES.get(kind, message)
    return (
        message if kind in _OWN_ERROR_KINDS else f"{_PLAINER_MESSAGES.get(kind, message)}, not {what(value)}"
    )


def _quotes(message: str, value: str | bytes | float) -> bool:
    """Return whether the message contains the value."""
    text = value.decode(errors="replace") if isinstance(value, bytes) else str(value)
    return bool(text) and text in message


def _known_keys(section: type[Section], path: Path) -> list[str]:
    """Return the valid keys of the section at `path` below `section`, as they are written in a file."""
    for step in path:
        for name, field in section.model_fields.items():
            if step == (field.alias or name):
                section = next(_sections(field.annotation), section)
    return [field.alias or name for name, field in section.model_fields.items()]


def _sections(annotation: Any) -> Iterator[type[Section]]:
    """Yield each subclass of `Section` that occurs in a type annotation."""
    if isinstance(annotation, type) and issubclass(annotation, Section):
        yield annotation
    for part in typing.get_args(annotation):
        yield from _sections(part)


def _check_plugins(configuration: Configuration, profile: ConfiguredProfile) -> None:
    """Raise `ConfigurationError` for the first invalid entry in a profile's `enabled`.

    An entry is invalid if it is `"*"`, is also disabled, is repeated, or has an `unusual_value`.
    """
    first: dict[str, Path] = {}
    for index, entry in enumerate(profile.plugins.enabled):
        path = (*profile.path, "enabled", index)
        problem = None
        if entry.name == EVERY:
            problem = '"*" is allowed only in disabled: name each plugin here'
        elif entry.name in profile.plugins.disabled:
            problem = f"{entry.name} is both enabled and disabled: remove one of the two"
        elif entry.name in first:
            problem = f"{entry.name} is enabled twice ({dotted(first[entry.name])} too): keep one entry"
        if problem is not None:
            raise configuration.origin.error(path, problem)
        first[entry.name] = path
        unusual = unusual_value(entry.arguments)
        if unusual is not None:
            below, problem = unusual
            raise configuration.origin.error((*path, _ARGUMENTS, *below), problem)


def _check_profiles(configuration: Configuration) -> None:
    """Raise `ConfigurationError` if two profiles have the same name, or a Runtime is listed twice."""
    names = {DEFAULT_PROFILE: "the profile of all other Runs"}
    owners: dict[str, str] = {}
    for index, section in enumerate(configuration.profiles):
        if section.name in names:
            problem = f"{section.name} is already the name of {names[section.name]}: choose another"
            raise configuration.origin.error(("profiles", index, "name"), problem)
        names[section.name] = f"profiles[{index}]"
        for runtime_index, runtime in enumerate(section.runtimes):
            if runtime in owners:
                problem = f"runtime {runtime} already belongs to profile {owners[runtime]}: name it once"
                raise configuration.origin.error(("profiles", index, "runtimes", runtime_index), problem)
            owners[runtime] = section.name
