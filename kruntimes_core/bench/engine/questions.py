"""Measures the longest step of a question about a long queue. No Run is placed during a step.

The target is at most 10 ms. A step includes any garbage collection that happens during it. The queue has
twenty times `--waiting` Runs, and `why` is asked about the last of them.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from kruntimes_core.bench.engine.crowd import BACKFILL, FAIR_SHARE, Crowd, Distinction, many_kinds
from kruntimes_core.bench.engine.driver import EngineDriver, EngineSetup, ReadNanoseconds, frozen_objects
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.figures import MILLISECONDS, NANOSECONDS, Quantity, Sample
from kruntimes_core.explanation import Answer, AnswerOptions, BasisSource, Competition, Questions, Sliced
from kruntimes_core.framework.profile import Profile

_EQUAL = Crowd("equal Runs", Distinction.REQUEST)
_VARIED = (
    Crowd("requests", Distinction.REQUEST),
    Crowd("tenants, both plugins", Distinction.TENANT, (BACKFILL, FAIR_SHARE)),
)
_RUNS_PER_KIND = 10


@dataclass(frozen=True, slots=True)
class QuestionSteps:
    """Computes each kind of question in the steps between which a scheduler may place Runs."""

    name: str = "questions"
    each: str = "longest step"

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure `repeat` times. Raise `InputError` if a plugin fails."""
        kinds = many_kinds(shape)
        runs = _RUNS_PER_KIND * kinds
        drivers = {_EQUAL.name: _EQUAL.prepared(runs, 1, setup)[0]}
        drivers |= {crowd.name: crowd.prepared(runs, kinds, setup)[0] for crowd in _VARIED}
        for _ in range(repeat):
            with frozen_objects():
                sample = {
                    Quantity(f"{name}: {question}", MILLISECONDS): _longest_step(steps(driver), setup.clock)
                    for name, driver in drivers.items()
                    for question, steps in QUESTIONS.items()
                }
            yield sample


def _longest_step(steps: Iterator[None], clock: ReadNanoseconds) -> float:
    """Run all steps, and return the milliseconds of the longest. What follows the last `yield` counts."""
    longest = 0
    began = clock()
    for _ in steps:
        ended = clock()
        longest = max(longest, ended - began)
        began = ended
    return max(longest, clock() - began) / NANOSECONDS[MILLISECONDS]


def _why(driver: EngineDriver) -> Iterator[None]:
    last = next(reversed(driver.runs.values()))
    questions = Questions(driver.engine)
    namespace = last.pool.namespace
    question = yield from questions.about_in_steps(namespace, last.name, driver.now, BasisSource.HOST)
    if question is not None:
        yield from _compute_in_steps(Answer(question, AnswerOptions()), question.profile)


def _queue(driver: EngineDriver) -> Iterator[None]:
    listing = yield from driver.engine.pending.listing_in_steps(driver.now)
    yield from listing.find_first(len(driver.runs))
    yield from Competition(driver.engine).standings_in_steps()


def _missing_pods(driver: EngineDriver) -> Iterator[None]:
    (pool,) = driver.cluster.pools
    questions = Questions(driver.engine)
    count = yield from questions.missing_pods_in_steps(pool.namespace, pool.runtime, driver.now)
    yield from _compute_in_steps(count, count.profile)


def _compute_in_steps(document: Sliced[object], profile: Profile) -> Iterator[None]:
    """Compute a document, in as many slices as possible."""
    while document.advance(profile, lambda: True) is None:
        yield


QUESTIONS = {"why": _why, "queue": _queue, "missing Pods": _missing_pods}
"""The steps of each question."""
