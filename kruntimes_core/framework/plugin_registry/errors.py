"""The errors for a plugin that cannot be loaded. Each is one line with its owner, version and cause."""

import inspect
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import CodeType

from kruntimes_core import __version__
from kruntimes_core.framework.host_api import HOST_APIS
from kruntimes_core.framework.runtime.plugin_calls import describe
from kruntimes_core.model.messages import PIP_CHECK, InputError

HOST_API = HOST_APIS[-1]
"""The version of the hooks and value types. A plugin may restrict it: `host_api = ">=1,<2"`."""

HOST = f"kruntimes-core {__version__}"
"""The scheduler's distribution and version, as errors about plugins show them."""


class InvalidPlugin(Exception):  # noqa: N818 - as `InvalidRun`: a verdict, not an error of the scheduler
    """Why a plugin cannot be used. The caller adds the plugin's name, and turns it into a `LoadError`."""

    def __init__(self, problem: str | None, function: Callable[..., object] | None = None) -> None:
        """Describe the problem. `function` is the hook that it is about, if there is one."""
        super().__init__(problem)
        self.code: CodeType | None = getattr(function and inspect.unwrap(function), "__code__", None)


class NoHooks(InvalidPlugin):
    """What was given as a plugin has no hooks at all."""


class LoadError(InputError):
    """A plugin cannot be loaded.

    name: the plugin's name.
    origin: its distribution and version.
    cause: what is wrong.
    off_by_default: whether it is known to be off by default, and so is needed only if it is in `enabled`.
    """

    def __init__(
        self, name: str, origin: str, cause: str, *, advice: str = "", off_by_default: bool = False
    ) -> None:
        super().__init__(f"cannot load plugin {name} ({origin}) into {HOST}: {cause}{advice}")
        self.name = name
        self.origin = origin
        self.cause = cause
        self.off_by_default = off_by_default

    def advising(self, advice: str) -> LoadError:
        """Return a copy of this error that ends with `advice`."""
        return LoadError(
            self.name, self.origin, self.cause, advice=f"; {advice}", off_by_default=self.off_by_default
        )


class HangingPluginError(InputError):
    """A call of a plugin, its import or its constructor did not return in time."""


@contextmanager
def plugin_code(
    problem: str = "",
    advice: str = "",
    passes: type[BaseException] = InvalidPlugin,
) -> Iterator[None]:
    """Turn whatever a plugin's code raises in the block, `SystemExit` included, into `InvalidPlugin`.

    The message is `problem: what was raised and where: advice`. `InvalidPlugin`, `KeyboardInterrupt` and
    exceptions of the type `passes` are raised unchanged.
    """
    try:
        yield
    except InvalidPlugin, KeyboardInterrupt, passes:
        raise
    except BaseException as error:
        if isinstance(error, ImportError):
            advice = import_advice(error, advice)
        parts = (problem, _described(error), advice)
        raise InvalidPlugin(": ".join(part for part in parts if part)) from error


def import_advice(error: ImportError, other_advice: str = "") -> str:
    """Return what to do about a plugin's failed import. `other_advice` is for a missing library."""
    # The import fails before the plugin's `host_api` can be read.
    if error.name == "kruntimes_core":
        return "correct that name, or upgrade kruntimes-core if the plugin is for a newer release"
    return f"{other_advice}, or {PIP_CHECK}" if other_advice else PIP_CHECK


def _described(error: BaseException) -> str:
    """Return one line with the exception's type and message, and the line of the plugin that raised it."""
    described = describe(error)
    if isinstance(error, SyntaxError):
        return described
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if _is_foreign(frame.filename)]
    return f"{described} (at {frames[-1].filename}:{frames[-1].lineno})" if frames else described


def _is_foreign(filename: str) -> bool:
    """Return whether a file may be a plugin's: it is not of the import system, this package or the model."""
    dotted = filename.replace("\\", "/").replace("/", ".")
    own = __package__ in dotted or ".kruntimes_core.model." in dotted  # a value type refuses its arguments
    return not filename.startswith("<") and "importlib" not in filename and not own
