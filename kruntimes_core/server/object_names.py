"""Names of Kubernetes objects as users write them, with or without the `KIND/` that kubectl prints."""

from collections.abc import Callable
from contextlib import suppress

import click

from kruntimes_core.model.messages import InputError


class Kind(click.ParamType[str]):
    """A kind of object. As the type of an option, it turns `KIND/NAME` into `NAME`."""

    name = "name"

    def __init__(self, title: str, short: str, group: str = "", version: str = "v1") -> None:
        self.title = title
        resources = (title.lower(), f"{title.lower()}s", short)
        endings = ("", f".{group}", f".{version}.{group}")
        self._spellings = {resource + ending for resource in resources for ending in endings}

    def is_spelled(self, word: str) -> bool:
        """Return whether kubectl accepts a word as a name of this kind."""
        return word.lower() in self._spellings

    def without_kind(self, text: str) -> str:
        """Remove a leading `KIND/` from the text. Raise `click.BadParameter` if that is another kind."""
        word, slash, name = text.partition("/")
        kind = _kind_of(word) if slash else None
        if kind is None:
            return text
        if kind is not self:
            raise click.BadParameter(f"{text!r} names a {kind.title}, not a {self.title}")
        if not name:
            raise click.BadParameter(f"{text!r} has no name after the /")
        return name

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the name, or raise a usage error."""
        name = self.without_kind(value)
        if "/" in name:
            forms = f"NAME or {self.title.lower()}/NAME"
            self.fail(f"{value!r} does not name a {self.title}: write {forms}", param, ctx)
        return name

    def find[T](self, text: str, look_up: Callable[[str], T]) -> T:
        """Return what `look_up` finds for `NAME` or `NAMESPACE/NAME`, after an optional `KIND/`.

        A namespace can be called like a kind, so `runs/x` first means the object x in the namespace runs.
        look_up: raises `InputError` or `click.UsageError` if there is no such object.
        """
        if self.may_begin_with_namespace(text):
            with suppress(InputError, click.UsageError):
                return look_up(text)
        return look_up(self.without_kind(text))

    def may_begin_with_namespace(self, text: str) -> bool:
        """Return whether a text of the form `KIND/NAME` could also be `NAMESPACE/NAME`."""
        word, _, name = text.partition("/")
        if self is RUN and word == "run":
            return False  # `run/NAME` has never meant a namespace
        return bool(name and "/" not in name and word.isalpha() and word.islower() and _kind_of(word))


_PLATFORM = ("kruntimes.io", "v1alpha1")
RUN = Kind("Run", "rn", *_PLATFORM)
RUNTIME = Kind("Runtime", "rt", *_PLATFORM)
WORKSPACE = Kind("PersistentWorkspace", "pw", *_PLATFORM)
POD = Kind("Pod", "po")
NODE = Kind("Node", "no")
NAMESPACE_KIND = Kind("Namespace", "ns")
SERVICE_ACCOUNT = Kind("ServiceAccount", "sa")
_KINDS = (RUN, RUNTIME, WORKSPACE, POD, NODE, NAMESPACE_KIND, SERVICE_ACCOUNT)


def _kind_of(word: str) -> Kind | None:
    return next((kind for kind in _KINDS if kind.is_spelled(word)), None)
