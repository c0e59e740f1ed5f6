"""ConfigMaps, for plugins that watch them."""

import re
from base64 import b64decode
from collections.abc import Iterator

from kruntimes_core.fake_cluster.apiserver.errors import FieldError, forbidden, invalid, too_long
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Decoded
from kruntimes_core.fake_cluster.apiserver.kinds.typed import TypedStrategy
from kruntimes_core.fake_cluster.apiserver.metadata import Misshapen
from kruntimes_core.fake_cluster.apiserver.objects import without
from kruntimes_core.model.bounded import MIB
from kruntimes_core.model.fields import ObjectDict

_DATA_FIELDS = ("data", "binaryData")
_KEY = re.compile(r"(?!\.$|\.\.)[-._a-zA-Z0-9]{1,253}")


class ConfigMapStrategy(TypedStrategy):
    """The strategy for ConfigMaps, whose keys must be file names and whose values may total 1 MiB."""

    updates_unconditionally = True

    def decode(self, obj: ObjectDict, old: ObjectDict | None) -> Decoded:
        """Decode a ConfigMap, check the base64 of its `binaryData`, and omit empty maps as Go does."""
        decoded = super().decode(obj, old)
        config_map = decoded.object
        for key, value in config_map.get("binaryData", {}).items():
            try:
                b64decode(value, validate=True)
            except ValueError:
                raise Misshapen(f"binaryData.{key} must be base64") from None
        empty_fields = [name for name in _DATA_FIELDS if not config_map.get(name)]
        return Decoded(without(config_map, *empty_fields), decoded.unknown)

    def problems(self, obj: ObjectDict, old: ObjectDict | None) -> Iterator[FieldError]:
        """Yield errors for changes to an immutable ConfigMap, for invalid keys, and for too much data."""
        if old is not None and old.get("immutable"):
            for name in ("immutable", *_DATA_FIELDS):
                if obj.get(name) != old.get(name):
                    yield forbidden(name, "field is immutable when `immutable` is set")
        data = obj.get("data", {})
        binary = obj.get("binaryData", {})
        for name in _DATA_FIELDS:
            for key in obj.get(name, ()):
                if not _KEY.fullmatch(key):
                    yield invalid(f"{name}[{key}]", key, "must be a file name of letters, digits, -, _ and .")
                if name == "data" and key in binary:
                    yield invalid(f"data[{key}]", key, "is also a key of binaryData")
        text_size = sum(len(value.encode(errors="replace")) for value in data.values())
        binary_size = sum(len(b64decode(value)) for value in binary.values())
        if text_size + binary_size > MIB:
            yield too_long("[]", MIB)
