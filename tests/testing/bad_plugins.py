"""The source of a plugin with a fault, and a fixture that checks its conformance."""

import sqlite3
import sys
import textwrap
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.testing.conformance import ConformanceReport, check_conformance

HEAD = """\
import collections, dataclasses, functools, logging, os, pathlib, random, re, signal, socket, sqlite3
import subprocess, sys, threading, time, uuid, warnings, zoneinfo
from datetime import UTC, datetime, timedelta
from kruntimes_core import InvalidRun, LabelSelector, Nomination, Reject, Urgent, hookimpl, needed_holds
from tests.testing.bad_plugins import kept_open
NO, SEEN, LAST, tick = Reject("No"), {}, None, time.time
class Rule:
    reasons = {"No": "something"}
"""
CONFORMANCE = "kruntimes_core.testing.conformance"
HERE = "# here"
_DATABASES: list[sqlite3.Connection] = []

Checked = Callable[[str], ConformanceReport]


def kept_open(database: sqlite3.Connection) -> sqlite3.Connection:
    """Keep a plugin's database open until the process ends, and return it.

    Only the plugin's thread may close it, and collecting an open one gives a warning.
    """
    _DATABASES.append(database)
    return database


def source(body: str) -> str:
    return HEAD + textwrap.indent(textwrap.dedent(body).replace("hook ", "@hookimpl\ndef "), "    ")


def table(cases, fast):
    """Turn named cases into parameters, which are heavy unless their name is in `fast`."""
    return [
        pytest.param(*case, id=name, marks=() if name in fast else pytest.mark.heavy)
        for name, case in cases.items()
    ]


def reject_if(condition, parameters="pod"):
    return f"hook filter(self, {parameters}): return NO if {condition} else None  {HERE}\n"


@pytest.fixture
def checked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Checked:
    monkeypatch.setattr(sys, "breakpointhook", lambda: None)
    monkeypatch.chdir(tmp_path)
    # Tests look for the module under the name `rule`, which no other test's file may take.
    monkeypatch.setattr(sys, "path", [str(tmp_path), *sys.path])
    monkeypatch.delitem(sys.modules, "rule", raising=False)
    # The speed of the machine decides no test: those about a limit set it themselves.
    for limit in ("suite._SLOW_IMPORT_SECONDS", "cost._SLOW_SECONDS", "cost._TOO_SLOW_SECONDS"):
        monkeypatch.setattr(f"{CONFORMANCE}.{limit}", 30)

    def check(body: str) -> ConformanceReport:
        Path("rule.py").write_text(source(body))
        registry = PluginRegistry((), [PluginFile.read("rule.py")])
        # As in the command: not on the main thread.
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(check_conformance, registry, "Rule").result()

    return check
