"""Follows the types of a plugin's `Arguments` through a value, and finds the secrets that they declare."""

from __future__ import annotations

import dataclasses
import typing
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pydantic import AliasChoices, AliasPath, BaseModel, RootModel, Secret, SecretBytes, SecretStr
from pydantic.fields import FieldInfo

from kruntimes_core.framework.plugin_registry.signatures import field_types

SECRET_TYPES = (Secret, SecretBytes, SecretStr)
_SEQUENCES = (list, tuple, set, frozenset, Sequence)


def secrets_in(annotation: Any, value: object) -> Iterator[str]:
    """Yield the text of each secret in a value of this type, whether or not the value has been validated."""
    model = unwrapped(annotation)
    if is_model(model) and isinstance(value, model) and not hides_input(model):
        for name, field in type(value).model_fields.items():
            yield from secrets_in(field.annotation, vars(value).get(name))
    elif may_be_secret(annotation) or isinstance(value, SECRET_TYPES):
        parts = typed_parts(annotation, value)
        if parts is None:
            yield from _texts(value)
        for _, below, part in parts or ():
            yield from secrets_in(below, part)


def secret_defaults(model: type[BaseModel]) -> Iterator[str]:
    """Yield the text of each secret among the defaults of a model. This calls no default factory."""
    for field in model.model_fields.values():
        yield from secrets_in(model if hides_input(model) else field.annotation, field.default)


def _texts(value: object) -> Iterator[str]:
    """Yield each text and whole number in a value, at any depth."""
    if isinstance(value, SECRET_TYPES):
        yield from _texts(value.get_secret_value())
    elif isinstance(value, bytes):
        yield value.decode(errors="backslashreplace")
    elif isinstance(value, str):
        yield str.__str__(value)
    elif type(value) is int:
        yield str(value)
    elif isinstance(value, BaseModel):
        yield from _texts(vars(value))
    elif dataclasses.is_dataclass(value):
        yield from _texts([getattr(value, field.name, None) for field in dataclasses.fields(value)])
    elif isinstance(value, Mapping):
        yield from _texts(list(value.values()))
    elif isinstance(value, list | tuple | set | frozenset):
        for part in value:
            yield from _texts(part)


def may_be_secret(annotation: Any, seen: frozenset[int] = frozenset()) -> bool:
    """Return whether a value of this type may be or contain a secret, or a model that hides its input."""
    if id(annotation) in seen:
        return False
    seen |= {id(annotation)}
    if isinstance(annotation, type) and issubclass(_origin(annotation), SECRET_TYPES):
        return True
    if hides_input(annotation):
        return True
    return any(may_be_secret(part, seen) for part in _inner_types(annotation))


def _inner_types(annotation: Any) -> Iterator[Any]:
    """Yield the types inside a type: those of its fields, its type arguments, or the target of an alias."""
    if is_model(annotation):
        yield from (field.annotation for field in annotation.model_fields.values())
    elif isinstance(annotation, type) and (
        dataclasses.is_dataclass(annotation) or typing.is_typeddict(annotation)
    ):
        yield from field_types(annotation).values()
    yield from typing.get_args(annotation)
    for name in ("__origin__", "__supertype__", "__value__"):
        other = getattr(annotation, name, None)
        if other is not None:
            yield other


def typed_parts(annotation: Any, value: object) -> list[tuple[str | int, Any, Any]] | None:
    """Return (key or index, type, value) for each part of `value` that the type describes.

    Returns None if the type cannot be followed, or is a model that hides its input.
    """
    annotation = unwrapped(annotation)
    if hides_input(annotation):
        return None
    if is_model(annotation) and isinstance(value, Mapping) and not takes_other_shapes(annotation):
        fields = {
            name: field.annotation
            for field_name, field in annotation.model_fields.items()
            for name in accepted_keys(annotation, field_name, field)
        }
        return [(key, fields[key], part) for key, part in value.items() if key in fields]
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin in (dict, Mapping) and isinstance(value, Mapping):
        return [(key, arguments[1], part) for key, part in value.items()]
    if origin in _SEQUENCES and isinstance(value, list) and len({*arguments} - {...}) == 1:
        return [(index, arguments[0], part) for index, part in enumerate(value)]
    return None


def unwrapped(annotation: Any) -> Any:
    """Return the type without `Annotated` and `Optional` around it."""
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin is typing.Annotated:
        return unwrapped(arguments[0])
    present = [argument for argument in arguments if argument is not type(None)]
    return unwrapped(present[0]) if type(None) in arguments and len(present) == 1 else annotation


def accepted_keys(model: type[BaseModel], name: str, field: FieldInfo) -> list[str]:
    """Return the keys under which a field may be given, with the documented one first."""
    alias = field.validation_alias
    if isinstance(alias, AliasChoices):
        choices = alias.choices
    elif alias is None:
        choices = []
    else:
        choices = [alias]
    names = [str(choice.path[0]) if isinstance(choice, AliasPath) else str(choice) for choice in choices]
    by_name = model.model_config.get("validate_by_name") or model.model_config.get("populate_by_name")
    return names if names and not by_name else [*names, name]


def takes_other_shapes(model: type[BaseModel]) -> bool:
    """Return whether the model may read keys that are not fields, as a root model or in a validator."""
    validators = model.__pydantic_decorators__.model_validators.values()
    return issubclass(model, RootModel) or any(validator.info.mode != "after" for validator in validators)


def hides_input(annotation: Any) -> bool:
    """Return whether the type is a model that sets pydantic's `hide_input_in_errors`."""
    return is_model(annotation) and bool(annotation.model_config.get("hide_input_in_errors"))


def is_model(annotation: Any) -> bool:
    """Return whether the type is a pydantic model."""
    return isinstance(annotation, type) and issubclass(_origin(annotation), BaseModel)


def _origin(annotation: type) -> type:
    """Return the class behind a generic alias, such as `list` for `list[int]`."""
    origin = typing.get_origin(annotation)
    return origin if isinstance(origin, type) else annotation
