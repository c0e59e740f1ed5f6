"""Backfill: room is held for a Run that has waited long enough, so that smaller Runs cannot starve it.

Later Runs still use the held Pod if they cannot delay the holder. With one hold, given at once, and timeouts
on all Runs, this is EASY backfill, as batch schedulers know it.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from typing import ClassVar

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from kruntimes_core import Hold, Nomination, Request, Run, hookimpl

_ONE_SLOT = Request({"runs": 1})
_YEAR = 365 * 86_400


class Backfill:
    """Who gets a hold, where, and for how long."""

    class Arguments(BaseModel):
        """Held room stands idle unless short Runs fill it, so holds are few, and not given at once."""

        model_config = ConfigDict(strict=True, alias_generator=to_camel, use_attribute_docstrings=True)

        after_seconds: float = Field(default=10, ge=0, le=_YEAR)
        """How long after its creation a Run may get a hold; 0 is at once."""
        max_holds: int = Field(default=1, ge=1, le=1_000)
        """How many Pods of one Runtime may be held at the same time."""
        give_up_seconds: float = Field(default=300, ge=1, le=_YEAR)
        """A hold that has not come true so long after its start moves on to another Pod."""

    host_api: ClassVar[str] = ">=1.1,<2"
    on_by_default: ClassVar[bool] = False

    def __init__(self, arguments: Arguments) -> None:
        self._arguments = arguments

    @hookimpl
    def postfilter(
        self, run: Run, hold: Hold | None, holds: Sequence[Hold], candidates: Iterable[Hold], now: datetime
    ) -> Nomination | None:
        """Keep or move the Run's hold, or give it the most promising Pod if its time has come."""
        if hold is not None:
            return self._keep_or_move(hold, candidates, now)
        # No Run is smaller than one slot, so none can starve this one.
        if len(holds) >= self._arguments.max_holds or run.request == _ONE_SLOT:
            return None
        if self._arguments.after_seconds and run.created is not None:
            due = _after(run.created, self._arguments.after_seconds)
            if now < due:
                return Nomination(retry_at=due)
        best = next(iter(candidates), None)
        return self._keep(best) if best is not None else None

    def _keep_or_move(self, hold: Hold, candidates: Iterable[Hold], now: datetime) -> Nomination:
        if now < self._deadline(hold):
            return self._keep(hold)
        others = [other for other in candidates if other.pod.name != hold.pod.name]
        # Patience grows with each round over all Pods, or Runs that last longer would outlive every hold.
        rounds = 1 + hold.moves // (len(others) + 1)
        if not others or now < self._deadline(hold, rounds):
            return self._keep(hold, rounds)
        # The next by name, so that every Pod has its turn.
        return self._keep(min(others, key=lambda other: (other.pod.name < hold.pod.name, other.pod.name)))

    def _keep(self, hold: Hold, rounds: int = 1) -> Nomination:
        return Nomination(hold.pod.name, retry_at=self._deadline(hold, rounds))

    def _deadline(self, hold: Hold, rounds: int = 1) -> datetime:
        return _after(max(hold.since, hold.start or hold.since), rounds * self._arguments.give_up_seconds)


def _after(moment: datetime, seconds: float) -> datetime:
    return moment + min(timedelta(seconds=seconds), datetime.max.replace(tzinfo=UTC) - moment)
