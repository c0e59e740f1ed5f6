"""Protocol buffers, as far as `kubectl create namespace` and `kubectl create configmap` need them.

Both commands use a typed client, which always sends its bodies in this format. A body is a magic prefix and
an envelope. Field 1 of the envelope has the apiVersion and the kind, and field 2 has the object.
"""

from base64 import b64encode
from collections.abc import Iterator, Mapping

from kruntimes_core.model.fields import ObjectDict

KINDS: Mapping[str, Mapping[int, str]] = {"Namespace": {}, "ConfigMap": {2: "data", 3: "binaryData"}}
"""The maps of each kind, by the numbers of their fields."""
_MAGIC = b"k8s\x00"
_IMMUTABLE_FIELD = 4
_VARINT = 0
_LENGTH_DELIMITED = 2


def read(kind: str, body: bytes) -> ObjectDict:
    """Decode an object of one of `KINDS` into its JSON form. Raises `ValueError` for any other body."""
    if not body.startswith(_MAGIC):
        raise ValueError("the envelope of protocol buffers is missing")
    envelope = dict(_fields(body[len(_MAGIC) :]))
    types = {number: value.decode() for number, value in _fields(envelope.get(1, b""))}
    if types != {1: "v1", 2: kind}:
        raise ValueError(f"only a v1 {kind} is read as protocol buffers, not {sorted(types.values())}")
    message = envelope.get(2, b"")
    fields = dict(_fields(message))
    obj = {"apiVersion": "v1", "kind": kind, "metadata": _metadata(fields.get(1, b""))}
    if kind == "ConfigMap" and _IMMUTABLE_FIELD in fields:
        return {**obj, **_maps(message, KINDS[kind]), "immutable": any(fields[_IMMUTABLE_FIELD])}
    return {**obj, **_maps(message, KINDS[kind])}


def _metadata(message: bytes) -> ObjectDict:
    fields = dict(_fields(message))
    string_fields = {1: "name", 2: "generateName", 3: "namespace", 5: "uid", 6: "resourceVersion"}
    metadata = {name: fields[number].decode() for number, name in string_fields.items() if fields.get(number)}
    return {**metadata, **_maps(message, {11: "labels", 12: "annotations"})}


def _maps(message: bytes, names: Mapping[int, str]) -> ObjectDict:
    """Decode the map fields in `names`. Each entry has its key in field 1 and its value in field 2."""
    maps: ObjectDict = {}
    for number, value in _fields(message):
        if number in names:
            entry = dict(_fields(value))
            content = b64encode(entry.get(2, b"")) if names[number] == "binaryData" else entry.get(2, b"")
            entries = maps.setdefault(names[number], {})
            entries[entry.get(1, b"").decode()] = content.decode()
    return maps


def _fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the field number and the bytes of each field in a message. An integer stays encoded."""
    offset = 0
    while offset < len(message):
        tag, start = _varint(message, offset)
        # The lowest three bits of a tag are the wire type, and the others are the field number.
        wire_type = tag & 7
        if wire_type not in (_VARINT, _LENGTH_DELIMITED):
            raise ValueError(f"wire type {wire_type} has no place in this kind")
        number, offset = _varint(message, start)
        if wire_type == _LENGTH_DELIMITED:
            start = offset
            offset += number
            if offset > len(message):
                raise ValueError("a field is longer than its message")
        yield tag >> 3, message[start:offset]


def _varint(message: bytes, offset: int) -> tuple[int, int]:
    """Decode an integer of variable length, and return it with the offset of the next byte."""
    value = 0
    shift = 0
    while True:
        if offset >= len(message):
            raise ValueError("the message ends in the middle of a number")
        byte = message[offset]
        value |= (byte & 0x7F) << shift
        offset += 1
        shift += 7
        if byte < 0x80:
            return value, offset
