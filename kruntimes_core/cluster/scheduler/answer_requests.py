"""Computes answers, such as why a Run waits, without holding up placements.

An answer calls plugins, so it is computed on the plugin worker, in slices of a millisecond between the plans
of Runs. The scheduling loop calls `submit_next` for each slice. An answer that is not complete after a slice
goes to the end of the list of those that are due.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import cast
from weakref import WeakKeyDictionary

from kruntimes_core.cluster.clock import Clock, in_short_slices
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.plugin_work import ExplanationWork
from kruntimes_core.explanation import (
    Answer,
    AnswerDocument,
    AnswerOptions,
    BasisSource,
    MissingPodsDocument,
    Question,
    Questions,
    Sliced,
)
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.plugin_execution.worker_and_watchdog import PluginWorker

_SLICE = SECOND // 1000
_PLANS_PER_SLICE = 9
"""While Runs are queued, plans get this many times as long as the last slice took: answers get a tenth."""
_AT_A_TIME = 4
LIMIT_SECONDS = 30.0
"""After this long, the answer falls back to the engine's records."""
_HURRY_AFTER_TICKS = 10 * SECOND
"""After this long, replays of the queue are given up, so that the rest of the answer is in time."""

_SliceResult = AnswerDocument | MissingPodsDocument | Exception | None
"""The document once it is complete, an exception of our own code, or None if more slices are needed."""


@dataclass(slots=True)
class _Share:
    """What answers get of one profile's thread."""

    permits: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(_AT_A_TIME))
    overdue_at: int = 0
    """From then on the next slice runs before the next plan, so that a busy queue cannot starve it."""
    slice_began: bool = False
    """False if the worker refused the last slice, because its plugins are blocked or cannot be built."""


class AnswerRequests:
    """Answers questions about Runs. All methods belong to the loop's thread."""

    def __init__(self, engine: Engine, worker: PluginWorker, clock: Clock, wake: Callable[[], None]) -> None:
        """Begin without requests.

        wake: wakes the scheduling loop, which calls `submit_next`.
        """
        self._engine = engine
        self._worker = worker
        self._clock = clock
        self._wake = wake
        self._due: list[tuple[ExplanationWork[_SliceResult], asyncio.Future[_SliceResult | str]]] = []
        self._shares: defaultdict[str, _Share] = defaultdict(_Share)
        """The share of each profile, by the profile's name."""
        self._hung: WeakKeyDictionary[Profile, str] = WeakKeyDictionary()
        """Why a profile is not asked again. A call that hangs delays its plans and costs the plugins their
        state, so an open page must not repeat it.
        """

    async def answer(self, namespace: str, name: str, options: AnswerOptions) -> AnswerDocument | None:
        """Return the answer for a Run, or None if it is unknown. Bad options raise `InputError`."""
        entry = self._engine.find(namespace, name)
        profile = self._engine.profiles.of(entry.run.runtime if entry is not None else "")
        async with self._shares[profile.name].permits:
            while question := await self._question(namespace, name):
                answer = Answer(question, options)
                if result := await self._compute(answer, question.profile):
                    return answer.without_plugins(result) if isinstance(result, str) else result
        return None

    async def missing_pods(self, namespace: str, runtime: str) -> MissingPodsDocument | None:
        """Return how many more Pods the Runtime needs, or None if its plugins cannot be asked."""
        while True:
            steps = Questions(self._engine).missing_pods_in_steps(namespace, runtime, self._clock.now())
            count = await in_short_slices(steps, self._clock)
            if result := await self._compute(count, count.profile):
                return None if isinstance(result, str) else result

    async def _question(self, namespace: str, name: str) -> Question | None:
        steps = Questions(self._engine).about_in_steps(namespace, name, self._clock.now(), BasisSource.HOST)
        return await in_short_slices(steps, self._clock)

    async def _compute[Document: (AnswerDocument, MissingPodsDocument)](
        self, answer: Sliced[Document], profile: Profile
    ) -> Document | str | None:
        """Compute a document in slices on the plugin worker, and return it.

        If the plugins fail or take too long, return a string that says why. If a reload has replaced the
        profile, return None, so that the caller begins again.
        """
        done: asyncio.Future[_SliceResult | str] = asyncio.get_running_loop().create_future()
        share = self._shares[profile.name]
        hurry_at = self._clock.now().ticks + _HURRY_AFTER_TICKS
        advance = partial(self._compute_slice, answer, share, hurry_at)
        self._due.append((ExplanationWork(profile=profile, advance=advance), done))
        self._wake()
        try:
            async with asyncio.timeout(LIMIT_SECONDS):
                result = await done
        except TimeoutError:
            return f"they need more than {LIMIT_SECONDS:g} s for all Pods"
        if isinstance(result, Exception):
            raise result
        # `_due` has both kinds of documents, but this one was computed by `answer`.
        return cast("Document | str | None", result)

    def _compute_slice(
        self,
        answer: Sliced[AnswerDocument | MissingPodsDocument],
        share: _Share,
        hurry_at: int,
        instances: Profile,
    ) -> _SliceResult:
        """Compute one slice of the document. This is called on the profile's thread."""
        share.slice_began = True
        end = self._clock.now().ticks + _SLICE
        answer.hurried = end > hurry_at
        try:
            return answer.advance(instances, lambda: self._clock.now().ticks >= end)
        except PluginError:
            raise
        except Exception as defect:  # noqa: BLE001 - it would end the thread, and the plugins' state with it
            return defect

    def submit_next(self, now: Now, overdue_only: bool = False) -> bool:
        """Hand the next slice to the plugin worker. Return False if none is due for an idle profile."""
        for work, done in self._due.copy():
            share = self._shares[work.profile.name]
            if work.profile.name in self._worker.busy or (overdue_only and now.ticks < share.overdue_at):
                continue
            self._due = [request for request in self._due if request[0] is not work]
            if done.cancelled():
                continue
            if work.profile not in self._engine.profiles.all:
                done.set_result(None)
            elif problem := self._hung.get(work.profile):
                done.set_result(problem)
            else:
                share.slice_began = False
                self._worker.submit(work, partial(self._finished, work, done, now.ticks))
                return True
        return False

    def _finished(
        self,
        work: ExplanationWork[_SliceResult],
        done: asyncio.Future[_SliceResult | str],
        began: int,
        result: _SliceResult | PluginFailure,
    ) -> None:
        """Deliver the result of a slice, or queue the next slice if the document is not complete."""
        ended = self._clock.now().ticks
        share = self._shares[work.profile.name]
        share.overdue_at = ended + _PLANS_PER_SLICE * (ended - began)
        if isinstance(result, PluginFailure):
            problem = str(result.error)
            if share.slice_began:
                problem += "; explanations call no plugin of this profile until a reload or a restart"
                self._hung[work.profile] = problem
            if not done.cancelled():
                done.set_result(problem)
        elif result is None:
            self._due.append((work, done))
        elif not done.cancelled():
            done.set_result(result)
        self._wake()
