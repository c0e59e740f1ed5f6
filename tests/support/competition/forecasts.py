"""`python -m competition.forecasts`: asks `why` in seeded workloads, and compares with what happens.

A Run is *told to wait* if the first advice is to wait, and no sentence warns of a long wait. The questions
come at random moments, each about a random waiting Run. Runs keep arriving for ten more minutes.
"""

from __future__ import annotations

import argparse
import gc
import logging
import math
import sys
from collections.abc import Iterator, Sequence
from random import Random
from typing import NamedTuple

from competition.player import Player
from competition.workloads import draw
from kruntimes_core.engine.clock import ticks
from kruntimes_core.explanation import Answer, AnswerDocument, AnswerOptions, BasisSource, Questions
from kruntimes_core.explanation.obstacle_words import LONG_WAIT
from kruntimes_core.testing.builders import NAMESPACE

SOON_SECONDS = 600
_ASKING_SECONDS = 600
_QUESTIONS = 8


class Forecast(NamedTuple):
    """What `why` said about one Run, and for how many more seconds that Run waited."""

    told_to_wait: bool
    estimate: float | None
    wait: float

    @property
    def in_time(self) -> bool:
        return self.wait <= max(SOON_SECONDS, 3 * (self.estimate or 0))


def forecasts(seed: int) -> Iterator[Forecast]:
    """Play the workload of a seed. A Run that has not started by the end counts as waiting for ever."""
    length = math.ceil((_ASKING_SECONDS + SOON_SECONDS) / draw(seed).seconds)
    player, random, asked = Player(draw(seed, length)), Random(seed), []
    for moment in sorted(random.uniform(0, _ASKING_SECONDS) for _ in range(_QUESTIONS)):
        player.advance(moment - player.seconds)
        if waiting := [run for line in player.waiting.values() for run in line]:
            run = random.choice(waiting)
            asked.append((run, player.seconds, _why(player, run.arrival.name)))
    for run, moment, answer in asked:
        estimate = answer["expectedStartSeconds"]
        deadline = ticks(moment + max(SOON_SECONDS, 3 * (estimate or 0)))
        while run.start is None and (due := player.next_moment) is not None and due <= deadline:
            player.go_to(due)
        wait = math.inf if run.start is None else run.start - moment
        yield Forecast(_told_to_wait(answer), estimate, wait)


def _why(player: Player, name: str) -> AnswerDocument:
    question = Questions(player.engine).about(NAMESPACE, name, player.now, BasisSource.HOST)
    return Answer(question, AnswerOptions()).advance(question.profile, lambda: False)


def _told_to_wait(answer: AnswerDocument) -> bool:
    best = answer["explanation"]["actions"][0]["text"]
    return best.startswith("Wait") and LONG_WAIT not in answer["summary"]


def figures(found: Sequence[Forecast]) -> tuple[list[bool], list[bool]]:
    """Return whether each Run that was told to wait was in time, and whether each early one was told so."""
    return (
        [one.in_time for one in found if one.told_to_wait],
        [one.told_to_wait for one in found if one.wait <= SOON_SECONDS],
    )


def main() -> int:
    """Print both figures. Return 1 if one misses its aim."""
    parser = argparse.ArgumentParser(prog="python -m competition.forecasts", description=__doc__)
    parser.add_argument("--seeds", type=int, default=40, help="how many workloads to play")
    parser.add_argument("--first", type=int, default=1000, help="the first seed")
    options = parser.parse_args()
    gc.set_threshold(50_000)
    logging.disable(logging.WARNING)  # some workloads have a configuration that the scheduler warns of
    found = [one for seed in range(options.first, options.first + options.seeds) for one in forecasts(seed)]
    in_time, told = figures(found)
    sys.stdout.write(
        f"{len(found)} questions\n"
        f"{sum(in_time)} of the {len(in_time)} Runs that were told to wait started in time\n"
        f"{sum(told)} of the {len(told)} Runs that started within ten minutes were told to wait\n"
    )
    return int(sum(in_time) < 0.95 * len(in_time) or sum(told) < 0.8 * len(told))


if __name__ == "__main__":
    sys.exit(main())
