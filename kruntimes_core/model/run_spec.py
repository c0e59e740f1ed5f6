"""Stores the `spec` of a Pending Run for the prefilters that take it.

A spec has the Run's source and environment, which may be secret, and may be large. So it is stored as one
string of JSON, which takes little memory, has a known size, and can be compared quickly.
"""

import json
from collections.abc import Mapping
from typing import Any

from kruntimes_core.model.frozen_json import FrozenDict, FrozenList


def packed_spec(spec: Mapping[str, object]) -> bytes | None:
    """Return a spec in its stored form, or None if it is not JSON. Equal specs give equal results."""
    try:
        encoded = json.dumps(dict(spec), sort_keys=True, ensure_ascii=False, separators=(",", ":"))
    except TypeError, ValueError, RecursionError:
        return None
    return encoded.encode(errors="surrogatepass")


def unpacked_spec(packed: bytes) -> Mapping[str, Any]:
    """Return the argument `spec`, which is read-only in the same way as a watched value."""
    spec: Mapping[str, Any] = _read_only(json.loads(packed))
    return spec


def _read_only(value: Any) -> Any:
    # Unlike the strings of watched values, these are not interned, because that would keep them in memory.
    if isinstance(value, dict):
        return FrozenDict({key: _read_only(member) for key, member in value.items()})
    if isinstance(value, list):
        return FrozenList(map(_read_only, value))
    return value
