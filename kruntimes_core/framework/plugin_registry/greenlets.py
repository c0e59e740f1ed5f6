"""Detects that gevent or eventlet has replaced Python's threads, which the scheduler cannot undo."""

# This reference stays valid when ddtrace removes the module from `sys.modules`.
import _thread
import inspect

GREENLETS = (
    "Python's threads were replaced by greenlets, so the scheduler can neither reload nor survive a timeout:"
    " remove the plugin's call of gevent's patch_all() or eventlet's monkey_patch(),"
    " or the library that makes it"
)


def threads_are_greenlets() -> bool:
    """Return whether the threads that the scheduler would start are greenlets.

    Debuggers also wrap the function that starts a thread, but only greenlets need another `get_ident`.
    """
    return not inspect.isbuiltin(_thread.get_ident)
