"""Reads a configuration file into a `Configuration`, or raises an error that says what to correct."""

import typing
from collections.abc import Iterable, Iterator
from typing import Any

import yaml
from pydantic import ValidationError

from kruntimes_core.framework.configuration.arguments import unusual_value
from kruntimes_core.framework.configuration.chart_values import (
    are_chart_values,
    check_not_mixed,
    check_plugin_files,
)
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
from kruntimes_core.framework.plugin_registry import PluginFile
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
_OWN_ERROR_KINDS = frozenset({"list", "mapping"})


def configuration_from(path: str | None) -> Configuration:
    """Return the configuration in the file at `path`, or the defaults if `path` is None.

    Raises `ConfigurationError` if the file cannot be opened, and passes on the errors of `read_file` and
    `load_configuration`.
    """
    return Configuration() if path is None else load_configuration(_read(path), path)


def configuration_or_values_from(
    path: str | None, plugin_files: Iterable[PluginFile] | None
) -> Configuration:
    """Like `configuration_from`, but accept the chart's values, as `load_configuration_or_values` does."""
    return Configuration() if path is None else load_configuration_or_values(_read(path), path, plugin_files)


def _read(path: str) -> bytes:
    if not path:
        raise ConfigurationError(f"the file's name is empty: {_ADVICE}")
    try:
        return read_file(path, SETTINGS_BYTES)
    except OSError as error:
        reason = error.strerror or type(error).__name__
        raise ConfigurationError(f"{path}: {reason.lower()}: {_ADVICE}") from error


def load_configuration(text: str | bytes, source: str) -> Configuration:
    """Parse and check a configuration, and return it. An empty text gives the defaults.

    `source` is the file's name in errors. Raises `YamlError` if the text is not YAML, and
    `ConfigurationError` for any other mistake that can be found without the installed plugins.
    """
    origin = Origin(source, text)
    document = _only_document(origin)
    if are_chart_values(document):
        problem = "these are the chart's values, and not a configuration: give only what is under config"
        raise origin.error((), problem)
    return _configuration_in(document, origin)


def load_configuration_or_values(
    text: str | bytes, source: str, plugin_files: Iterable[PluginFile] | None
) -> Configuration:
    """Like `load_configuration`, but the text may have the chart's values, whose key `config` is then read.

    plugin_files: the command's files, which must include those that the values ship. None skips that check.
    """
    origin = Origin(source, text)
    document = _only_document(origin)
    if not are_chart_values(document):
        return _configuration_in(document, origin)
    if plugin_files is not None:
        check_plugin_files(document, origin, plugin_files)
    return _configuration_in(members(document).get("config"), Origin(source, text, ("config",)))


def configuration_text(configuration: Configuration) -> str | bytes:
    """Return the text from which a configuration was read, but of the chart's values only the key `config`.

    The scheduler does not read values, and their other keys may have secrets.
    """
    origin = configuration.origin
    if not origin.key:
        return origin.text
    return yaml.safe_dump(members(_only_document(origin)).get("config") or {}, sort_keys=False)


def _configuration_in(value: object, origin: Origin) -> Configuration:
    """Check the part of a file that is at `origin.key`, and return it as a configuration."""
    _check_version(value, origin, Configuration().api_version)
    if not origin.key:
        check_not_mixed(value, origin)
    configuration = _validated(Configuration, value, origin).read_from(origin)
    check_consistency(configuration)
    return configuration


def load_section[S: Section](model: type[S], origin: Origin, api_version: str) -> S:
    """Parse the file's only YAML document as `model`, whose format has the version `api_version`.

    Raises `YamlError` or `ConfigurationError`, as `load_configuration` does.
    """
    value = _only_document(origin)
    _check_version(value, origin, api_version)
    return _validated(model, value, origin)


def _check_version(value: object, origin: Origin, api_version: str) -> None:
    version_problem = other_format(members(value).get("apiVersion"), api_version)
    if version_problem:
        raise origin.error(("apiVersion",), version_problem)


def _validated[S: Section](model: type[S], value: object, origin: Origin) -> S:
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
