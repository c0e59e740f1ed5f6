"""A state is shared only if its type says by value when two are equal, and hashes accordingly."""

from dataclasses import dataclass
from enum import IntFlag

import pytest

from kruntimes_core.framework.runtime.state_equality import share_key


class HashAlone:
    def __hash__(self) -> int:
        return 1


class EqualityAlone:
    def __eq__(self, other: object) -> bool:
        return True

    __hash__ = None  # type: ignore[assignment]


class Both:
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Both)

    def __hash__(self) -> int:
        return 1


class Neither:
    pass


@pytest.mark.parametrize(
    ("kind", "shared"), [(HashAlone, False), (EqualityAlone, False), (Neither, False), (Both, True)]
)
def test_states_are_shared_only_if_their_class_defines_eq_and_hash(kind: type, shared: bool) -> None:
    state = kind()
    assert (share_key(state) == share_key(state)) is shared
    assert (share_key(kind()) == share_key(kind())) is shared


def test_a_dataclass_itself_is_a_state_like_any_other_class() -> None:
    @dataclass(frozen=True)
    class Strategy:
        weight: int = 1

    assert type(share_key(Strategy)) is type(share_key(Neither))


def test_flags_without_a_name_are_told_apart_by_their_values() -> None:
    class Zones(IntFlag):
        FIRST = 1

    assert share_key(Zones(2)) == share_key(Zones(2)) != share_key(Zones(4))
