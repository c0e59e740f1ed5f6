"""The keys of the configuration and of scenarios, from their pydantic models."""

import inspect
import json
from collections.abc import Iterator
from typing import get_args

from annotated_types import Ge, Gt, Le
from pydantic import BaseModel
from pydantic.fields import FieldInfo

from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.simulation.scenario import RunAffinity, Scenario
from reference.markup import paragraphs, table

FILES = {"configuration": Configuration, "scenario": Scenario}


def models(model: type[BaseModel]) -> list[type[BaseModel]]:
    """A model and those that it contains, each once."""
    inner = (one for field in model.model_fields.values() for one in _models_in(field.annotation))
    return list(dict.fromkeys([model, *(one for part in inner for one in models(part))]))


def keys(file: str) -> str:
    """A table for the top level of a file, and a section for each mapping in it."""
    top, *inner = models(FILES[file])
    return paragraphs(_table(top), *(paragraphs(f"### {model.__name__}", _table(model)) for model in inner))


def _models_in(annotation: object) -> Iterator[type[BaseModel]]:
    # The platform defines the affinity of a Run, and the page on concepts describes it.
    if inspect.isclass(annotation) and issubclass(annotation, BaseModel) and annotation is not RunAffinity:
        yield annotation
    for argument in get_args(annotation):
        yield from _models_in(argument)


def _table(model: type[BaseModel]) -> str:
    rows = ((f"`{field.alias}`", _default(field), _meaning(field)) for field in model.model_fields.values())
    return paragraphs(inspect.cleandoc(model.__doc__), table(("key", "default", "meaning"), rows))


def _default(field: FieldInfo) -> str:
    if field.is_required():
        return "required"
    if isinstance(field.default, bool):
        return f"`{json.dumps(field.default)}`"
    if isinstance(field.default, int | float):
        return f"`{field.default:g}`"
    return f"`{field.default}`" if isinstance(field.default, str) else ""


def _meaning(field: FieldInfo) -> str:
    words = {Ge: "at least {0.ge:,}", Gt: "above {0.gt:,}", Le: "at most {0.le:,}"}
    bounds = ", ".join(words[type(bound)].format(bound) for bound in field.metadata if type(bound) in words)
    links = (f"See [{one.__name__}](#{one.__name__.lower()})." for one in _models_in(field.annotation))
    return " ".join([field.description or "", *([f"{bounds.capitalize()}."] if bounds else []), *links])
