"""Explains a missing attribute of a hook's argument, or a wrong call of a usage, in the terms of the API."""

from abc import ABCMeta
from typing import NamedTuple

from kruntimes_core.framework import public
from kruntimes_core.model.messages import did_you_mean

_CORE_PREFIX = "kruntimes_core."
_SUMS = 'of(label, value), which sums the requests of the Runs with that label, or of("", "") for all Runs'
_USAGE_METHODS = ("Usage.of()", "Usage.count()")
"""How the message of a `TypeError` begins if one of these methods got wrong arguments."""
_USAGE_ARGUMENTS = (
    'give a label and its value as two strings, as in of("tenant", "a") or count("tenant", "a");'
    ' ("", "") stands for all Runs'
)
_ALTERNATIVES: dict[tuple[type, str], str] = {
    (public.RuntimePod, "metadata"): "pod.labels, pod.annotations or pod.name",
    (public.RuntimePod, "spec"): (
        'pod.node or pod.capacity, or read the spec through Watch("pods", selector="runtime", keep=...)'
    ),
    (public.RuntimePod, "status"): "pod.available or pod.usage",
    (public.Run, "metadata"): "run.labels, run.annotations or run.name",
    (public.Run, "spec"): "run.request, run.runtime or run.timeout, or take `spec` in prefilter",
    (public.Run, "status"): "run.attempt",
    (public.Usage, "total"): _SUMS,
}
"""What a hook reads instead of the names that authors expect, and that resemble no real attribute."""


class MissingAttribute(NamedTuple):
    """Python's message with the name of a public class, and what to read instead."""

    problem: str
    advice: str


def missing_attribute(error: BaseException) -> MissingAttribute | None:
    """Explain the error if it is about an attribute that one of the scheduler's objects lacks.

    A call of a method of `Usage` with wrong arguments is explained too.
    """
    # Only exact types are accepted, so that no code of the plugin runs here.
    if type(error) is TypeError and error.args and type(error.args[0]) is str:
        text = error.args[0]
        return MissingAttribute(text, _USAGE_ARGUMENTS) if text.startswith(_USAGE_METHODS) else None
    if type(error) is not AttributeError or type(error.name) is not str:
        return None
    name = error.name
    kind = type(error.obj)
    if type(kind) not in (type, ABCMeta) or not _is_ours(kind) or name in dir(kind):
        return None
    shown = next(base for base in kind.__mro__ if _is_public(base))
    known = [attribute for attribute in dir(shown) if not attribute.startswith("_")]
    if not known:
        return None
    problem = f"{shown.__name__!r} object has no attribute {name!r}"
    if (shown, name) in _ALTERNATIVES:
        return MissingAttribute(problem, f"use an attribute such as {_ALTERNATIVES[shown, name]}")
    return MissingAttribute(problem, did_you_mean(name, known).removeprefix(": "))


def _is_public(kind: type) -> bool:
    """Return whether this is a class of the plugin API or of Python."""
    return getattr(public, kind.__name__, None) is kind or not _is_ours(kind)


def _is_ours(kind: type) -> bool:
    module = kind.__module__
    return type(module) is str and module.startswith(_CORE_PREFIX)
