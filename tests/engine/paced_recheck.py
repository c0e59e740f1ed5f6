"""A scheduler whose recheck pauses after each step, and the forms in which a plugin may keep its state."""

from collections.abc import Callable
from functools import cached_property
from typing import Any, NamedTuple

from harness import SteppedScheduler
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.plugin_work import RecheckWork, Work, WorkResult
from kruntimes_core.framework.configuration import Profiles


class PacedScheduler(SteppedScheduler):
    """Lets events and plans happen between the steps of a round, which otherwise takes no virtual time."""

    def __init__(self, profiles: Profiles, pause_seconds: float, **options: Any) -> None:
        self.pause_seconds = pause_seconds
        super().__init__(profiles, **options)

    def finish(self, work: Work) -> WorkResult:
        if isinstance(work, RecheckWork):
            # The pause is nine times as long as the slice. The clock does not move.
            self.engine.arbiter._began[work.profile.name] -= ticks(self.pause_seconds) // 9
        return super().finish(work)


class Form(NamedTuple):
    """How a prefilter makes its state from a frozenset of strings, and how later hooks get that back."""

    make: Callable[[frozenset[str]], Any]
    read: Callable[[Any], frozenset[str]]


class _Lazy:
    """Its `__dict__` changes when a hook first reads it."""

    def __init__(self, names: frozenset[str]) -> None:
        self._text = " ".join(names)

    @cached_property
    def names(self) -> frozenset[str]:
        return frozenset(self._text.split())


_PADDING = tuple(map(str, range(100)))
"""Makes a state too large for the result cache."""

FORMS = {
    "value": Form(frozenset, frozenset),
    "list": Form(list, frozenset),
    "dict": Form(dict.fromkeys, frozenset),
    "closure": Form(lambda names: lambda: names, lambda state: state()),
    "method": Form(lambda names: set(names).copy, lambda state: frozenset(state())),
    "object": Form(_Lazy, lambda state: state.names),
    "tuple with a closure": Form(lambda names: ("rule", lambda: names), lambda state: state[1]()),
    "large value": Form(lambda names: (names, _PADDING), lambda state: state[0]),
    "large with a list": Form(lambda names: (list(names), _PADDING), lambda state: frozenset(state[0])),
    "list or None": Form(lambda names: list(names) or None, lambda state: frozenset(state or ())),
}
