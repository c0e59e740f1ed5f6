"""The view Run: why one Run waits, or where it was placed."""

import asyncio
from collections.abc import Callable, Mapping
from typing import ClassVar, NamedTuple

from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.engine.clock import Now
from kruntimes_core.explanation import AnswerDocument, AnswerOptions
from kruntimes_core.model.messages import InputError
from kruntimes_core.server.web.views.view import Values, View

_REUSE_SECONDS = 5.0
_REUSE_SECONDS_PER_POD = 0.01


class _CachedExplanation(NamedTuple):
    """The template's values for a Run, which are reused until they expire or the Run changes."""

    run_state: object
    expires_at: float
    values: Values


class RunView(View):
    """The explanation of one Run, as `kruntimes why` gives it."""

    name = "run"
    path = "/ui/run"
    title = "Run"
    fields: ClassVar = {"namespace": "Namespace", "run": "Run", "pod": "Details of Pod"}

    def __init__(self, scheduler: Scheduler, query: Mapping[str, str]) -> None:
        """Read the filters from a query."""
        super().__init__(scheduler, query)
        self._cached: _CachedExplanation | None = None

    async def read(self, now: Now) -> Callable[[], Values]:
        """Find the Run and explain it.

        An explanation calls plugins, so a stream of events reuses it for a while, unless the Run changes.
        """
        if not self._scheduler.deciding:
            return lambda: {"answer": None, "problem": "Only the scheduler that decides can explain a Run."}
        if self._name_problem:
            return lambda: {"answer": None, "problem": self._name_problem}
        name = self.filters["run"]
        engine = self._scheduler.engine
        searched = [self.filters["namespace"]] if self.filters["namespace"] else await self._namespaces()
        entries = {}
        for namespace in searched:
            entry = engine.find(namespace, name)
            if entry:
                entries[namespace] = entry
        state = [(entry.observation.version, entry.history) for entry in entries.values()]
        loop = asyncio.get_running_loop()
        if self._cached is None or self._cached.run_state != state or loop.time() >= self._cached.expires_at:
            answer, problem = await self._answer(list(entries), name)
            values: Values = {"namespaces": list(entries), "answer": answer, "problem": problem}
            pods = answer["pods"] if answer else 0
            # The time counts from the end of the explanation, so that a slow one is not due again at once.
            expires_at = loop.time() + _REUSE_SECONDS + pods * _REUSE_SECONDS_PER_POD
            self._cached = _CachedExplanation(state, expires_at, values)
        return self._cached.values.copy

    async def _namespaces(self) -> list[str]:
        """List the namespaces that have Runtime Pods, Pending Runs or recent decisions."""
        engine = self._scheduler.engine
        found = {namespace for namespace, _ in engine.cache.runtimes()}
        found.update(group.namespace for group in await self._scheduler.read_pending_groups() or ())
        return sorted(found.union(decision.run.namespace for decision in engine.journal.latest))

    async def _answer(self, namespaces: list[str], name: str) -> tuple[AnswerDocument | None, str | None]:
        """Explain the Run if exactly one namespace has it, and set the filter to that namespace.

        Return the explanation or None, and an error message, which is None unless the input is bad.
        """
        if len(namespaces) != 1:
            return None, None
        self.filters["namespace"] = namespaces[0]
        try:
            options = AnswerOptions(pod=self.filters["pod"] or None)
            return await self._scheduler.answers.answer(namespaces[0], name, options), None
        except InputError as error:
            return None, str(error)
