"""Tracers and debuggers change the modules for threads too, but only greenlets are reported."""

import _thread
import sys
from functools import partial

import pytest

from kruntimes_core.framework.plugin_registry.greenlets import threads_are_greenlets


def test_a_tracer_may_unload_the_module(monkeypatch):
    monkeypatch.delitem(sys.modules, "_thread")
    assert not threads_are_greenlets()


@pytest.mark.parametrize(("name", "expected"), [("start_new_thread", False), ("get_ident", True)])
def test_only_another_identity_of_threads_counts(monkeypatch, name, expected):
    monkeypatch.setattr(_thread, name, partial(getattr(_thread, name)))
    assert threads_are_greenlets() is expected
