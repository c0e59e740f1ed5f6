"""`python -m competition.forecasts`: asks `why` in workloads where Runs starve, and checks its warnings.

A wait is long if the Run has not started ten minutes after the question. A warning is the sentence that the
Run may wait for a long time, or an expected start that is more than ten minutes away. The questions come at
random moments, each about a random waiting Run. Runs that are larger than every Pod or than their limit are
left out, because a warning about them would always be right.

Other seeds, chosen with `--first`, can give figures that differ by several percentage points.
"""

import argparse
import gc
import logging
import math
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from random import Random
from typing import NamedTuple

from competition.player import Player
from competition.workloads import Stream, Workload, draw
from kruntimes_core.explanation import Answer, AnswerDocument, AnswerOptions, BasisSource, Questions
from kruntimes_core.explanation.obstacle_words import LONG_WAIT
from kruntimes_core.testing.builders import NAMESPACE

AIM = 0.8
LONG_SECONDS = 600
_ASKING_SECONDS = 1200
_QUESTIONS = 8
_CAUSES = {
    "behind the function": "functions",
    "behind the long-running": "long-running Runs",
    "keep passing it": "later Runs pass",
}
"""The name of each kind of warning, by words of its sentence. The first that is found counts."""


class Forecast(NamedTuple):
    """The kind of warning that `why` gave about one Run, if any, and whether that Run's wait was long."""

    warning: str | None
    long: bool


class Figures(NamedTuple):
    """The numbers of long waits, of warnings, and of warnings before a long wait."""

    long: int
    warnings: int
    right: int

    def reach(self, share: float) -> bool:
        """Return whether this share of the long waits got a warning, and of the warnings was right."""
        return self.right >= share * max(self.long, self.warnings, 1)


def figures(found: Sequence[Forecast]) -> Figures:
    warned = [one for one in found if one.warning]
    return Figures(sum(one.long for one in found), len(warned), sum(one.long for one in warned))


def starving(seed: int) -> Workload:
    """Return the workload of a seed with longer Runs, a higher load, and perhaps without Backfill.

    As drawn, a workload stays below full load and its Runs last seconds, so hardly a wait is long.
    """
    random = Random(f"{seed} starving")
    slower, load = random.choice([2, 4, 8]), random.choice([1, 1.5, 2])
    length = math.ceil((_ASKING_SECONDS + LONG_SECONDS) / slower / draw(seed).seconds)
    drawn, longer = draw(seed, length).without(random.choice([[], ["Backfill"]])), slower * load
    drawn = drawn.ordered_by("FairQueue")  # the manual has the figures for this order
    streams = {
        stream: replace(stream, timeout=stream.timeout and stream.timeout * longer)
        for stream in {one.stream for one in drawn.arrivals}
    }
    arrivals = [
        one._replace(at=one.at * slower, lasts=one.lasts * longer, stream=streams[one.stream])
        for one in drawn.arrivals
    ]
    return replace(drawn, seconds=drawn.seconds * slower, arrivals=arrivals)


def forecasts(seed: int) -> Iterator[Forecast]:
    """Play the workload of a seed. Runs keep arriving until the last wait is known."""
    player, random, asked = Player(workload := starving(seed)), Random(seed), []
    for moment in sorted(random.uniform(0, _ASKING_SECONDS) for _ in range(_QUESTIONS)):
        player.advance(moment - player.seconds)
        lines = [line for line in player.waiting.values() if _can_start(workload, line[0].arrival.stream)]
        if lines:
            run = random.choice([run for line in lines for run in line])
            asked.append((run, moment + LONG_SECONDS, _warning(_why(player, run.arrival.name))))
    for run, deadline, warning in asked:
        if run.start is None and deadline > player.seconds:
            player.advance(deadline - player.seconds)
        yield Forecast(warning, long=run.start is None or run.start > deadline)


def _can_start(workload: Workload, stream: Stream) -> bool:
    request, limits = stream.request.items(), workload.limits(stream.tenant)
    return any(
        all(amount <= min(pod.get(name, 0), limits.get(name, amount)) for name, amount in request)
        for pod in workload.pods.values()
    )


def _why(player: Player, name: str) -> AnswerDocument:
    question = Questions(player.engine).about(NAMESPACE, name, player.now, BasisSource.HOST)
    return Answer(question, AnswerOptions()).advance(question.profile, lambda: False)


def _warning(answer: AnswerDocument) -> str | None:
    if LONG_WAIT in (summary := answer["summary"]):
        return next((cause for words, cause in _CAUSES.items() if words in summary), "long queue")
    return "late expected start" if (answer["expectedStartSeconds"] or 0) > LONG_SECONDS else None


def main() -> int:
    """Print both figures, and the second for each kind of warning. Return 1 if one of the two is too low."""
    parser = argparse.ArgumentParser(prog="python -m competition.forecasts", description=__doc__)
    parser.add_argument("--seeds", type=int, default=60, help="how many workloads to play")
    parser.add_argument("--first", type=int, default=1000, help="the first seed")
    options = parser.parse_args()
    gc.set_threshold(50_000)
    logging.disable(logging.WARNING)  # some workloads have a configuration that the scheduler warns of
    found = [one for seed in range(options.first, options.first + options.seeds) for one in forecasts(seed)]
    total = figures(found)
    sys.stdout.write(
        f"{len(found)} questions\n"
        f"{total.right} of the {total.long} long waits got a warning\n"
        f"{total.right} of the {total.warnings} warnings were right\n"
    )
    for kind in sorted({one.warning for one in found if one.warning}):
        part = figures([one for one in found if one.warning == kind])
        sys.stdout.write(f"  {kind}: {part.right} of {part.warnings}\n")
    return int(not total.reach(AIM))


if __name__ == "__main__":
    sys.exit(main())
