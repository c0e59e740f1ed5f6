"""The options of a question about a Run, as `why` and `plan` take them."""

from collections.abc import Callable
from functools import wraps
from typing import Any

import click

from kruntimes_core.cli.options import NAMESPACE
from kruntimes_core.server.answer_query import QuestionOptions
from kruntimes_core.server.object_names import POD, RUN, WORKSPACE


def question_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options of a question to a command, which gets them as `question: QuestionOptions`."""

    @click.option(
        "--pod", type=POD, metavar="POD", help="Explain this Pod: show every filter and every score for it."
    )
    @click.option("--all-pods", is_flag=True, help="Explain each Pod in a line of its own.")
    @click.option(
        "--if",
        "ifs",
        type=_change,
        metavar="FIELD=VALUE",
        multiple=True,
        help="What if the Run had request.RESOURCE=AMOUNT, label.KEY=VALUE or workspace=[NAME]?"
        " May be given many times.",
    )
    @click.option("--without", metavar="PLUGIN", multiple=True, help="What if this plugin were disabled?")
    @click.option(
        "--add-pod",
        "added_pods",
        type=_added_pod,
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


def _change(text: str) -> str:
    """Return the value of `--if` without the kind of a workspace."""
    field, equals, value = text.partition("=")
    return field + equals + (WORKSPACE.without_kind(value) if field == "workspace" else value)


def _added_pod(text: str) -> str:
    """Return the value of `--add-pod` without the kind of the Pod."""
    parts = (part.partition("=") for part in text.split(","))
    return ",".join(
        key + equals + (POD.without_kind(value) if key == "like" else value) for key, equals, value in parts
    )


def find_run[T](text: str, namespace: str | None, look_up: Callable[[str | None, str], T]) -> T:
    """Parse a reference to a Run, and return what `look_up` finds for its namespace and name.

    text: `NAME` or `NAMESPACE/NAME`, after an optional kind.
    namespace: the value of `-n`, used if the text has no namespace.
    Raises: `click.UsageError` if the text is malformed or contradicts `-n`.
    """

    def split(reference: str) -> T:
        named, slash, name = reference.rpartition("/")
        if not name or "/" in named:
            raise click.UsageError(f"{text!r} does not name a Run: write NAME or NAMESPACE/NAME")
        if slash and namespace not in (None, named):
            raise click.UsageError(f"{text!r} is not in the namespace {namespace}: leave -n out")
        return look_up(NAMESPACE.convert(named, None, None) if slash else namespace, name)

    return RUN.find(text, split)
