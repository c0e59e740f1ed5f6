"""Which lines of the source each test reaches, and how long it takes. pytest's cache keeps the results."""

import hashlib
import os
import pickle
import sys
import time
import traceback
from typing import NamedTuple

import coverage
from _pytest.runner import runtestprotocol


class Measured(NamedTuple):
    """One test that passes."""

    seconds: float
    lines: dict[str, frozenset[int]]
    """By source file."""

    def reaches(self, file, lines):
        return not self.lines.get(str(file), frozenset()).isdisjoint(lines)


def passes(item):
    """Run a test, and return whether it has passed. The session's fixtures stay for the next one."""
    # The report of a failure takes longer than most tests.
    item.repr_failure = item._repr_failure_py = lambda *_, **__: ""
    return all(result.passed for result in runtestprotocol(item, log=False, nextitem=item.session))


def measure(session, sources, also):
    """Return the measurement of each test that passes, which is repeated if its file or a source has changed.

    also: further source files to measure on the same occasion.
    """
    folder = session.config.cache.mkdir("mutation")
    versions = {file: _digest(file.read_bytes()) for file in (*sources, *also)}
    by_file = {}
    for item in session.items:
        by_file.setdefault(item.path, []).append(item)
    measured = {}
    for path, items in by_file.items():
        kept = folder / _digest(str([item.nodeid for item in items]).encode() + path.read_bytes())
        known_versions, results = _load(kept) if kept.exists() else ({}, {})
        if any(known_versions.get(file) != versions[file] for file in sources):
            # In a fork, so that no cache of the product is filled before a mutant runs.
            if (child := os.fork()) == 0:
                try:
                    kept.write_bytes(pickle.dumps((versions, _measure(items, versions))))
                except BaseException:  # noqa: BLE001 - `os._exit` would end the fork without showing why
                    traceback.print_exc(file=sys.__stderr__)
                finally:
                    os._exit(0)
            os.waitpid(child, 0)
            _, results = _load(kept)
        measured |= results
    return measured


def _load(file):
    return pickle.loads(file.read_bytes())  # noqa: S301 - only `measure` writes it


def _measure(items, sources):
    tracer = coverage.Coverage(data_file=None, config_file=False, include=[str(file) for file in sources])
    tracer.set_option("run:disable_warnings", ["no-data-collected", "trace-changed"])
    # The default tracer reports each line only once, and so not for each test.
    tracer.set_option("run:core", "ctrace")
    seconds = {}
    tracer.start()
    for item in items:
        tracer.switch_context(item.nodeid)
        began = time.process_time()
        if passes(item):
            seconds[item.nodeid] = time.process_time() - began
    tracer.stop()
    data, lines = tracer.get_data(), {}
    for file in data.measured_files():
        for line, tests in data.contexts_by_lineno(file).items():
            for test in tests:
                lines.setdefault(test, {}).setdefault(file, set()).add(line)
    return {
        test: Measured(took, {file: frozenset(some) for file, some in lines.get(test, {}).items()})
        for test, took in seconds.items()
    }


def _digest(content):
    return hashlib.sha256(content).hexdigest()
