"""The options of a question about a Run, as `why` and `plan` take them."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any

import click

from kruntimes_core.cli.options import NAMESPACE
from kruntimes_core.server.answer_query import QuestionOptions

# How `kubectl get -o name` and `plan -o name` begin the name of a Run.
_KIND = "run.kruntimes.io/"


def question_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """The options, as the argument `question: QuestionOptions` of a command."""

    @click.option("--pod", metavar="POD", help="Explain this Pod: show every filter and every score for it.")
    @click.option("--all-pods", is_flag=True, help="Explain each Pod in a line of its own.")
    @click.option(
        "--if",
        "ifs",
        metavar="FIELD=VALUE",
        multiple=True,
        help="What if the Run had request.RESOURCE=AMOUNT, label.KEY=VALUE or workspace=[NAME]?"
        " May be given many times.",
    )
    @click.option("--without", metavar="PLUGIN", multiple=True, help="What if this plugin were disabled?")
    @click.option(
        "--add-pod",
        "added_pods",
        metavar="like=POD",
        multiple=True,
        help="What if there were one more Pod like this one, idle and ready? like=POD,gpu=2 gives it"
        " another capacity.",
    )
    @wraps(command)
    def with_question(**options: Any) -> Any:
        question = QuestionOptions(*(options.pop(name) for name in QuestionOptions._fields))
        if question.pod and question.all_pods:
            raise click.UsageError("--pod and --all-pods exclude each other: choose one")
        return command(question=question, **options)

    return with_question


def run_reference(text: str, namespace: str | None) -> tuple[str | None, str]:
    """Namespace and name of `NAME`, `NAMESPACE/NAME` or `run/NAME`. Raises `click.UsageError`.

    namespace: the value of `-n`, used if the text has no namespace.
    """
    named, slash, name = text.removeprefix(_KIND).removeprefix("run/").rpartition("/")
    if not name:
        raise click.UsageError(f"{text!r} does not name a Run: write NAME or NAMESPACE/NAME")
    if slash and namespace not in (None, named):
        raise click.UsageError(f"{text!r} is not in the namespace {namespace}: leave -n out")
    return NAMESPACE.convert(named, None, None) if slash else namespace, name
