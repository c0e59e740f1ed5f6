"""Explanations: why a Run is where it is or waits, what would help, and what the queue looks like.

This package reads an engine and decides nothing. `Questions` copies what the engine knows into a `Question`,
which contains only values. A driver computes the `Answer` (`kruntimes.io/answer/v1`) from it in slices, on
the thread that calls plugins.
"""

from kruntimes_core.explanation.answer import ANSWER_API_VERSION, Answer, AnswerDocument, AnswerOptions
from kruntimes_core.explanation.candidates import alike, group_of
from kruntimes_core.explanation.competition import Competition
from kruntimes_core.explanation.missing_pods import MissingPodsDocument, waiting_runtimes
from kruntimes_core.explanation.question import BasisSource, NoSuchRunError, Question, Questions
from kruntimes_core.explanation.slices import Sliced
from kruntimes_core.explanation.what_if import WhatIf

__all__ = [
    "ANSWER_API_VERSION",
    "Answer",
    "AnswerDocument",
    "AnswerOptions",
    "BasisSource",
    "Competition",
    "MissingPodsDocument",
    "NoSuchRunError",
    "Question",
    "Questions",
    "Sliced",
    "WhatIf",
    "alike",
    "group_of",
    "waiting_runtimes",
]
