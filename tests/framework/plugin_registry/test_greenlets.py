"""Tracers and debuggers change the modules for threads too, but only greenlets are reported."""

import _thread
import sys
import threading
from functools import partial

import pytest

from kruntimes_core.framework.plugin_registry.greenlets import threads_are_greenlets


def test_a_tracer_may_unload_the_module(monkeypatch):
    monkeypatch.delitem(sys.modules, "_thread")
    assert not threads_are_greenlets()


@pytest.mark.parametrize(
    ("module", "name", "expected"),
    [(_thread, "start_new_thread", False), (_thread, "get_ident", True), (threading, "get_ident", True)],
)
def test_only_another_identity_of_threads_counts(monkeypatch, module, name, expected):
    monkeypatch.setattr(module, name, partial(getattr(module, name)))
    assert threads_are_greenlets() is expected
