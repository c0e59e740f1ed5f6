"""Answers: why a Run is where it is or waits, and what would help (`kruntimes.io/answer/v1`).

The engine hands out a `Question`, which holds only values. A driver computes the `Answer` to it in slices, on
the thread that calls plugins. Nothing here changes an engine.
"""

from kruntimes_core.engine.answers.answer import ANSWER_API_VERSION, Answer, AnswerDocument, AnswerOptions
from kruntimes_core.engine.answers.candidates import alike, group_of
from kruntimes_core.engine.answers.missing_pods import MissingPodsDocument, waiting_runtimes
from kruntimes_core.engine.answers.question import BasisSource, NoSuchRunError, Question, Questions
from kruntimes_core.engine.answers.slices import Sliced
from kruntimes_core.engine.answers.what_if import WhatIf

__all__ = [
    "ANSWER_API_VERSION",
    "Answer",
    "AnswerDocument",
    "AnswerOptions",
    "BasisSource",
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
