"""Checks a plugin's configured arguments against its model, and masks the secrets among them.

The walk follows the types of the model. Where these cannot be followed (a union, a validator that takes
another shape), the whole subtree counts as secret if any part of it may be secret.
"""

from __future__ import annotations

import dataclasses
import math
import types
import typing
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy, deepcopy
from enum import EnumType
from typing import Any

from pydantic import AliasChoices, AliasPath, BaseModel, RootModel, Secret, SecretBytes, SecretStr
from pydantic.fields import FieldInfo
from pydantic_core import to_jsonable_python

MASK = "**********"
"""What is shown in the place of a secret, as pydantic shows it."""

_SECRETS = (Secret, SecretBytes, SecretStr)
_SEQUENCES = (list, tuple, set, frozenset, Sequence)

Path = tuple[str | int, ...]
_EMPTY = (dict, list, set, frozenset, tuple)


def unusual_value(value: object, path: Path = ()) -> tuple[Path, str] | None:
    """The first part that JSON cannot represent, with advice; None if `config show` can print it all."""
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            if isinstance(value, dict) and not isinstance(key, str):
                return path, f"has the key {key!r}, which is not text: put it in quotes"
            if found := unusual_value(item, (*path, key)):
                return found
        return None
    if isinstance(value, float) and not math.isfinite(value):
        return path, f"is {value}, for which JSON has no number: give a finite one"
    if value is None or isinstance(value, str | int | float):
        if value == MASK:
            return path, "is a masked secret: write the secret itself"
        return None
    return (
        path,
        f"is a {type(value).__name__}, which JSON does not have: give text, a number, a list or a mapping",
    )


def unknown_argument(model: Any, value: object) -> Path | None:
    """The first key that matches no field. Models that set `extra` handle such keys themselves."""
    model = _unwrapped(model)
    if _is_model(model) and isinstance(value, Mapping) and refuses_unknown(model):
        fields = model.model_fields.items()
        names = {name for field_name, field in fields for name in _names(model, field_name, field)}
        unknown = next((key for key in value if key not in names), None)
        if unknown is not None:
            return (unknown,)
    for step, annotation, part in _parts(model, value) or ():
        if (below := unknown_argument(annotation, part)) is not None:
            return (step, *below)
    return None


def refuses_unknown(model: type[BaseModel]) -> bool:
    """Whether `unknown_argument` looks at the keys of that model itself."""
    return "extra" not in model.model_config and not _takes_other_shapes(model)


def known_arguments(model: Any, path: Path, value: object) -> list[str]:
    """The field names of the model that contains the key at `path`."""
    for step in path[:-1]:
        model, value = _below(model, value, step) or (None, None)
    model = _unwrapped(model)
    fields = model.model_fields if _is_model(model) else {}
    return [_names(model, name, field)[0] for name, field in fields.items()]


def describe_arguments(model: type[BaseModel], above: tuple[type, ...] = ()) -> list[dict[str, Any]]:
    """Name, type, default (secrets masked) and description of each argument, as JSON has them.

    The fields of a nested model follow their argument, as `limits.cpu` or `rules[].label`.
    """
    described = []
    for name, field in model.model_fields.items():
        key, kind = _names(model, name, field)[0], _unwrapped(field.annotation)
        # A factory is code of the plugin, which may read a secret; only those of empty collections are run.
        factory: Any = field.default_factory
        default = field.default if factory is None else factory() if factory in _EMPTY else "(computed)"
        plain = _as_json(default)
        described.append(
            {
                "name": key,
                "type": _type_name(field.annotation),
                "required": field.is_required(),
                "default": None if field.is_required() else masked(model, {key: plain})[key],
                "description": " ".join(field.description.split()) if field.description else None,
            }
        )
        for inner in filter(_is_model, (kind, *typing.get_args(kind))):
            if inner not in (*above, model) and not _hides(model):
                prefix = f"{key}." if inner is kind else f"{key}[]."
                described += [
                    one | {"name": prefix + one["name"]} for one in describe_arguments(inner, (*above, model))
                ]
    return described


def with_defaults(model: type[BaseModel], given: Mapping[str, Any]) -> dict[str, Any]:
    """Valid arguments with their defaults written out. Calls the validators of the plugin.

    Left out is a default that is secret or computed, or that means something else when it is written.
    """
    meaning, again = _meaning(model, given), _meaning(model, given)
    steady = {key: value for key, value in meaning.items() if again.get(key) == value}
    written = dict(given)
    for path, default in _defaults(model, given):
        trial = _with(written, path, default)
        # Whatever a validator of the plugin raises, it does not accept this default.
        with suppress(Exception):
            if unusual_value(default) is None and steady.items() <= _meaning(model, trial).items():
                written = trial
    return written


def _meaning(model: type[BaseModel], arguments: Mapping[str, Any]) -> dict[str, Any]:
    return {name: _as_json(value) for name, value in model.model_validate(deepcopy(dict(arguments)))}


def _defaults(annotation: Any, value: object, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Each field that `value` leaves out, with its default."""
    model = _unwrapped(annotation)
    if _is_model(model) and isinstance(value, Mapping) and not _hides(model):
        for name, field in model.model_fields.items():
            names = _names(model, name, field)
            factory: Any = field.default_factory
            if field.is_required() or not value.keys().isdisjoint(names):
                continue
            if _is_model(factory):
                yield (*path, names[0]), {}
                yield from _defaults(factory, {}, (*path, names[0]))
            elif not may_be_secret(field.annotation) and (factory is None or factory in _EMPTY):
                yield (*path, names[0]), _as_json(field.default if factory is None else factory())
    for step, below, part in _parts(model, value) or ():
        yield from _defaults(below, part, (*path, step))


def _with(value: Any, path: Path, part: Any) -> Any:
    """A copy of `value` that has `part` at `path`."""
    if not path:
        return part
    changed = copy(value)
    below = value.get(path[0], {}) if isinstance(value, Mapping) else value[path[0]]
    changed[path[0]] = _with(below, path[1:], part)
    return changed


def _as_json(value: object) -> Any:
    return to_jsonable_python(value, serialize_unknown=True, bytes_mode="base64", inf_nan_mode="strings")


def _type_name(annotation: Any) -> str:
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return _type_name(arguments[0])
    if origin is typing.Literal:
        return " | ".join(map(str, arguments))
    if isinstance(annotation, EnumType):
        return " | ".join(map(str, to_jsonable_python(list(annotation), serialize_unknown=True)))
    if origin in (typing.Union, types.UnionType):
        return " | ".join(map(_type_name, arguments))
    name = "null" if annotation is type(None) else getattr(annotation, "__name__", "...")
    return f"{name}[{', '.join(map(_type_name, arguments))}]" if arguments else name


def masked(model: Any, value: Any) -> Any:
    """The arguments as they may be shown: secrets, and all that a model hides, are `MASK`."""
    if not may_be_secret(model):
        return value
    parts = _parts(model, value)
    if parts is None:
        return _all_masked(value)
    known = {step: masked(annotation, part) for step, annotation, part in parts}
    if isinstance(value, Mapping):
        return {key: known[key] if key in known else _all_masked(part) for key, part in value.items()}
    return [known[place] for place in range(len(value))]


def hides(model: Any, path: Path, value: object) -> bool:
    """Whether the value at `path`, which pydantic names in an error, may be secret, or hold a secret."""
    for step in path:
        below = _below(model, value, step)
        if below is None:
            break
        model, value = below
    return may_be_secret(model)


def _below(model: Any, value: object, step: str | int) -> tuple[Any, Any] | None:
    """The part at `step` with its type; None where the type does not tell."""
    parts = _parts(model, value) or ()
    return next(((annotation, part) for at, annotation, part in parts if at == step), None)


def may_be_secret(annotation: Any, seen: frozenset[int] = frozenset()) -> bool:
    """Whether a value of that type is a secret, or may hold one."""
    if id(annotation) in seen:
        return False
    seen |= {id(annotation)}
    if isinstance(annotation, type) and issubclass(_origin(annotation), _SECRETS):
        return True
    if _hides(annotation):
        return True
    return any(may_be_secret(part, seen) for part in _inside(annotation))


def _inside(annotation: Any) -> Iterator[Any]:
    """The types inside a type: those of its fields, its type arguments, or the target of an alias."""
    if _is_model(annotation):
        yield from (field.annotation for field in annotation.model_fields.values())
    elif isinstance(annotation, type) and (
        dataclasses.is_dataclass(annotation) or typing.is_typeddict(annotation)
    ):
        try:
            yield from typing.get_type_hints(annotation).values()
        except (NameError, TypeError):
            return
    yield from typing.get_args(annotation)
    for name in ("__origin__", "__supertype__", "__value__"):
        if (other := getattr(annotation, name, None)) is not None:
            yield other


def _parts(annotation: Any, value: object) -> list[tuple[str | int, Any, Any]] | None:
    """The parts of a value with the type of each; None where the type does not tell."""
    annotation = _unwrapped(annotation)
    if _hides(annotation):
        return None
    if _is_model(annotation) and isinstance(value, Mapping) and not _takes_other_shapes(annotation):
        fields = {
            name: field.annotation
            for field_name, field in annotation.model_fields.items()
            for name in _names(annotation, field_name, field)
        }
        return [(key, fields[key], part) for key, part in value.items() if key in fields]
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin in (dict, Mapping) and isinstance(value, Mapping):
        return [(key, arguments[1], part) for key, part in value.items()]
    if origin in _SEQUENCES and isinstance(value, list) and len({*arguments} - {...}) == 1:
        return [(place, arguments[0], part) for place, part in enumerate(value)]
    return None


def _unwrapped(annotation: Any) -> Any:
    """The type without `Annotated` and `Optional` around it."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return _unwrapped(arguments[0])
    present = [one for one in arguments if one is not type(None)]
    return _unwrapped(present[0]) if type(None) in arguments and len(present) == 1 else annotation


def _names(model: type[BaseModel], name: str, field: FieldInfo) -> list[str]:
    """The keys under which a field may be given, the documented one first."""
    alias = field.validation_alias
    choices = alias.choices if isinstance(alias, AliasChoices) else [] if alias is None else [alias]
    names = [str(one.path[0]) if isinstance(one, AliasPath) else str(one) for one in choices]
    by_name = model.model_config.get("validate_by_name") or model.model_config.get("populate_by_name")
    return names if names and not by_name else [*names, name]


def _takes_other_shapes(model: type[BaseModel]) -> bool:
    """Whether a validator of the whole model, or a root model, may read keys that are not fields."""
    validators = model.__pydantic_decorators__.model_validators.values()
    return issubclass(model, RootModel) or any(one.info.mode != "after" for one in validators)


def _hides(annotation: Any) -> bool:
    return _is_model(annotation) and bool(annotation.model_config.get("hide_input_in_errors"))


def _is_model(annotation: Any) -> bool:
    return isinstance(annotation, type) and issubclass(_origin(annotation), BaseModel)


def _origin(annotation: type) -> type:
    """The class behind a generic alias, such as `list` for `list[int]`."""
    origin = typing.get_origin(annotation)
    return origin if isinstance(origin, type) else annotation


def _all_masked(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _all_masked(part) for key, part in value.items()}
    if isinstance(value, list):
        return [_all_masked(part) for part in value]
    return value if value is None else MASK
