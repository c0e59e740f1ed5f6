"""The stacks of threads are read while the collector is paused: Python 3.11 may deadlock otherwise."""

from __future__ import annotations

import gc
import sys
from pathlib import Path

import pytest

from kruntimes_core.plugin_execution import gc_pause


def test_garbage_collection_is_paused_while_the_stacks_are_read(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(sys, "_current_frames", gc.isenabled)
        assert gc_pause.current_frames() is False
    assert gc.isenabled()


def test_no_other_file_reads_the_stacks_of_threads() -> None:
    guarded = Path(gc_pause.__file__)
    files = guarded.parents[1].rglob("*.py")
    assert [path for path in files if "sys._current_frames" in path.read_text("utf-8")] == [guarded]
