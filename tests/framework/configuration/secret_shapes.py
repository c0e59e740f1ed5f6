"""Generates `Arguments` with secrets in many shapes, and an input that they accept."""

import configparser
import dataclasses
import random
from collections import deque
from collections.abc import Mapping, Sequence
from typing import Annotated, Any, NamedTuple, TypeAliasType

import pydantic
from pydantic import (
    AfterValidator,
    AliasChoices,
    AliasPath,
    BaseModel,
    Field,
    RootModel,
    Secret,
    SecretBytes,
    SecretStr,
    model_validator,
)
from typing_extensions import TypedDict

RECORDS = ["model", "dataclass", "pydantic dataclass", "NamedTuple", "TypedDict"]


def ini_file():
    """Return a parser that raises for its unused value `clock`."""
    parser = configparser.ConfigParser()
    parser.read_string("[report]\nlimit = 3\nclock = %H:%M\n")
    return parser


class Unreadable(Mapping):
    """A mapping that cannot even list its keys, as a closed shelf cannot."""

    def __getitem__(self, *_):
        raise OSError("closed")

    __iter__ = __len__ = __getitem__


def table(rows=50):
    return [{"id": row, "team": f"team-{row}", "price": row / 7, "open": True} for row in range(rows)]


def attaching(model, value, field_type=None):
    """Return a subclass whose validator attaches a value, in a field of this type or beside the fields."""

    def attach(self):
        vars(self)["attached"] = value
        return self

    fields = {"attached": (field_type, None)} if field_type else {}
    validators = {"attach": model_validator(mode="after")(attach)}
    return pydantic.create_model("Model", __base__=model, __validators__=validators, **fields)


class Shapes:
    """One example. Its methods return a type and an input for it."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        # pydantic may copy this object with a validator, and `itertools.count` cannot be copied.
        self.numbers = iter(range(1_000_000))
        self.secrets = set()
        """What pydantic has validated into a secret so far."""

    def text(self):
        """Return a text of at least four characters that is no part of another one."""
        letters = self.random.choices("bcdfghjkmnpvwxz", k=self.random.choice([2, 6, 10, 24]))
        return f"q{next(self.numbers)}{''.join(letters)}"

    def note(self, secret):
        value = secret.get_secret_value()
        self.secrets.add(value.decode() if isinstance(value, bytes) else value)
        return secret

    def secret(self):
        kind = self.random.choice([SecretStr, SecretBytes, Secret[str]])
        return Annotated[kind, AfterValidator(self.note)], self.text()

    def shape(self, depth):
        if depth == 0:
            return self.secret()
        if self.random.random() < 0.5:
            return self.record(self.random.choice(RECORDS), depth - 1)
        kind, given = self.shape(depth - 1)
        key_kind, key = self.secret()
        name = self.random.choice(["label", "token", "other"])
        choices = [
            lambda: (self.random.choice([list, Sequence, deque])[kind], [given]),
            lambda: (tuple[kind, ...], [given, given]),
            lambda: (tuple[kind, frozenset[key_kind]], [given, [key]]),
            lambda: (self.random.choice([dict, Mapping])[str, kind], {name: given}),
            lambda: (dict[key_kind, kind], {key: given, self.text(): given}),
            lambda: (kind | self.random.choice([None, int, list[int]]), given),
            lambda: (RootModel[kind], given),
            lambda: (TypeAliasType(self.text(), kind), given),
        ]
        return self.random.choice(choices)()

    def record(self, form, depth):
        """Return a record with the secrets in `token`, and with the plain fields `label` and `limit`."""
        kind, value = self.shape(depth)
        label = self.text()
        token_field, label_field, given = self.random.choice(
            [
                (Field(), Field(), {"token": value, "label": label}),
                (Field(alias="label"), Field(alias="other"), {"label": value, "other": label}),
                (Field(alias="label"), Field(alias="token"), {"label": value, "token": label}),
                (Field(validation_alias=AliasChoices("one", "two")), Field(), {"two": value, "label": label}),
                (Field(validation_alias=AliasPath("auth", -1)), Field(), {"auth": [value], "label": label}),
                (
                    Field(validation_alias=AliasChoices("one", AliasPath("auth", "label"))),
                    Field(validation_alias=AliasPath("auth", "user")),
                    {"auth": {"label": value, "user": label}},
                ),
            ]
        )
        given["limit"] = 1
        fields = [("token", kind, token_field), ("label", str, label_field), ("limit", int, Field())]
        self.random.shuffle(fields)
        types = {name: Annotated[kind, field] for name, kind, field in fields}
        if form == "model":
            return self.model(types, given, depth)
        if form == "TypedDict":
            return TypedDict("Record", types), given
        if form == "NamedTuple":
            values = {"token": value, "label": label, "limit": 1}
            return NamedTuple("Record", types.items()), self.random.choice(
                [given, [values[name] for name in types]]
            )
        record = dataclasses.make_dataclass("Record", self.random.choice([fields, types.items()]))
        return record if form == "dataclass" else pydantic.dataclasses.dataclass(record), given

    def model(self, types, given, depth):
        body = {"__annotations__": types, "__module__": __name__}
        config = body["model_config"] = {"loc_by_alias": self.random.random() < 0.8}
        if self.random.random() < 0.3:
            kind, given["added"] = self.shape(depth)
            types["__pydantic_extra__"] = dict[str, kind]
            config["extra"] = "allow"
        if self.random.random() < 0.3:
            types["fallback"], default = self.secret()
            body["fallback"] = Field(default, validate_default=True)
        model = type("Model", (BaseModel,), body)
        if self.random.random() < 0.5:
            make = self.random.choice([ini_file, Unreadable, table])
            model = attaching(model, make(), self.random.choice([Any, None]))
        return model, given
