"""Creates TLS contexts that work as they should, even if a library replaces the class `ssl.SSLContext`.

truststore, pip-system-certs, gevent and eventlet all replace that class, at the start of Python or whenever a
plugin tells them to. That has three effects, and this module undoes them for our own contexts only:

- truststore's contexts trust the system's CAs in addition to those that they are given.
- The standard class finds its base through the name `ssl.SSLContext`, so its setters then call themselves.
- aiohttp and asyncio check that a context is an instance of `ssl.SSLContext`. If it is not, asyncio raises an
  error, and aiohttp connects without verifying the server.
"""

import ssl
from _ssl import _SSLContext
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ssl import SSLContext as _Standard
else:
    # The name in `ssl` may already stand for another class, but the base class in C knows the original.
    _Standard = next(subclass for subclass in _SSLContext.__subclasses__() if subclass.__module__ == "ssl")

_CLASS_AT_IMPORT = ssl.SSLContext
"""aiohttp is imported together with this module, and also checks against the class of that moment."""


class _PassesAsContext:
    """Makes `isinstance(context, ssl.SSLContext)` true, whichever class has that name."""

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        # A replacement is a subclass of what it replaces, so the more specific class satisfies both checks.
        if issubclass(_CLASS_AT_IMPORT, ssl.SSLContext):
            return _CLASS_AT_IMPORT
        return ssl.SSLContext


class StandardContext(_PassesAsContext, _Standard):
    """The context of Python's own `ssl` module, which trusts only the CAs that are loaded into it."""

    # These attributes of the base class in C take the place of the setters that would call themselves.
    verify_flags = _SSLContext.verify_flags  # type: ignore[assignment]
    verify_mode = _SSLContext.verify_mode  # type: ignore[assignment]


def system_context() -> ssl.SSLContext:
    """Return a client's context that trusts the system's CAs.

    It is of the class that `ssl.SSLContext` is now, because truststore's also finds the CAs of a Mac's
    keychain.
    """

    class SystemContext(_PassesAsContext, ssl.SSLContext):
        pass

    context = SystemContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_default_certs()
    return context


def was_made_here(context: object) -> bool:
    """Return whether a context is a `StandardContext`, or comes from `system_context`."""
    return isinstance(context, _PassesAsContext)
