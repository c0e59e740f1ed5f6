"""The view Decisions: what the scheduler has decided lately."""

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from typing import ClassVar

from kruntimes_core.engine.clock import Now
from kruntimes_core.engine.decisions import Decision, Outcome
from kruntimes_core.server.web.views.view import FIELDS_WITH_POD, Rows, Values, View, qualified


class DecisionsView(View):
    """The journal of the latest decisions, newest first."""

    name = "decisions"
    path = "/ui/decisions"
    title = "Decisions"
    fields: ClassVar = FIELDS_WITH_POD
    choices: ClassVar = {"outcome": tuple(Outcome)}

    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the decisions of the journal, with their times."""
        return partial(self._values, self._scheduler.engine.journal.with_times())

    def _values(self, journal: Sequence[tuple[Decision, datetime]]) -> Values:
        found = self._search(
            (
                (decision, at)
                for decision, at in reversed(journal)
                if self._in_scope(decision.run.namespace, decision.run.runtime)
                and self._matches_filter("pod", decision.pod.name if decision.pod else None)
            ),
            lambda row: _texts_of_decision(row[0]),
        )
        wanted = [
            (decision, at) for decision, at in found if self._matches_filter("outcome", decision.outcome)
        ]
        counts = Counter([decision.outcome for decision, _ in found])
        return {"counts": counts, "rows": Rows(wanted, self.page)}


def _texts_of_decision(decision: Decision) -> list[str]:
    run = decision.run
    names = qualified(run.namespace, run.runtime, run.name, decision.pod.name if decision.pod else None)
    return [*names, decision.outcome, decision.reason, decision.message, str(decision.error or "")]
