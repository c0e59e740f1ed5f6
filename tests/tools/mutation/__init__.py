"""A pytest plugin that puts small faults into source files, and reports those that the tests do not catch.

mutmut and cosmic-ray choose a mutant's tests by function or not at all. Nearly every test of the engine
passes through the same functions, so each survivor would cost minutes. This plugin chooses the tests by line,
and runs each mutant in a fork of the process that has already collected them.
"""

import gc
import os
import random
import resource
import signal
import sys
import time
from collections import Counter
from pathlib import Path

from mutation.line_coverage import measure, passes
from mutation.mutants import mutants_of
from mutation.parts import PARTS, source_files

_MEMORY_BYTES = 4 * 2**30
_SURVIVED = b"-"


def pytest_addoption(parser):
    add = parser.getgroup("mutation").addoption
    add("--mutate", action="append", metavar="PART", help=f"a file, a folder or one of {', '.join(PARTS)}")
    add("--only", metavar="FILE", help="try only the survivors in this output of an earlier run")
    add("--sample", type=int, metavar="N", help="try only N mutants, drawn by --sample-seed")
    add("--sample-seed", type=int, default=0, metavar="N")
    add("--seconds", type=float, default=float("inf"), help="the most CPU time for the tests of one mutant")


def pytest_runtestloop(session):
    option = session.config.option
    files = source_files(option.mutate or PARTS)
    mutants = [mutant for file in files for mutant in mutants_of(file)]
    if option.only:
        wanted = set(Path(option.only).read_text().split())
        mutants = [mutant for mutant in mutants if mutant.name in wanted]
    if option.sample:
        mutants = random.Random(option.sample_seed).sample(mutants, option.sample)
    # Otherwise the collector of each fork would touch, and so copy, all memory of this process.
    gc.freeze()
    search = _Search(session.items, measure(session, files, also=source_files(PARTS)), option.seconds)
    terminal = session.config.pluginmanager.get_plugin("terminalreporter")
    gc.freeze()
    outcomes = Counter()
    for mutant in mutants:
        outcome = search.outcome(mutant)
        outcomes[outcome] += 1
        if outcome != "caught":
            terminal.write_line(f"{outcome} {mutant.name} {mutant.description}")
            terminal.flush()
    terminal.write_line(f"{len(mutants)} mutants: {dict(outcomes)}")
    return True


class _Search:
    """Looks for a test that catches a mutant, and tries first those that caught its neighbours."""

    def __init__(self, items, measured, seconds):
        self._items = {item.nodeid: item for item in items}
        self._measured = measured
        self._seconds = seconds
        self._catchers = {}
        # Each fork would build the session's fixtures again, which takes longer than most tests.
        slowest_first = sorted(measured, key=lambda test: -measured[test].seconds)
        for test in {self._items[test].path.parent: test for test in slowest_first}.values():
            passes(self._items[test])

    def outcome(self, mutant):
        """Return `caught`, `survived`, `unreached` (by any test), or `undecided` (within --seconds)."""
        tests = [test for test, one in self._measured.items() if one.reaches(mutant.file, mutant.lines)]
        if not tests:
            return "unreached"
        catchers = self._catchers.setdefault(mutant.function, Counter())
        ordered = self._in_order(tests, catchers, mutant.file.stem)
        lines = self._in_a_fork(mutant, ordered)
        if lines[-1] == _SURVIVED:
            return "survived" if len(lines) > len(ordered) else "undecided"
        catchers[ordered[int(lines[-1])]] += 1
        return "caught"

    def _in_order(self, tests, catchers, subject):
        """Prefer quick tests, but take the files and the functions in turn, because their cases are alike."""
        taken, weight = Counter(), {}
        for test in sorted(tests, key=lambda test: self._measured[test].seconds):
            file, function = test.partition("::")[0], test.partition("[")[0]
            taken.update((file, function))
            nearness = 10 if subject in file else 1
            weight[test] = (self._measured[test].seconds + 0.005) * taken[file] * taken[function] / nearness
        return sorted(tests, key=lambda test: (-catchers[test], weight[test]))

    def _in_a_fork(self, mutant, tests):
        """Return the number of each test that began, and then `_SURVIVED` if none failed, hung or crashed."""
        mutant.prepare()
        reading, writing = os.pipe()
        if (child := os.fork()) == 0:
            try:
                self._run(mutant, tests, lambda line: os.write(writing, line + b"\n"))
            finally:
                os._exit(0)
        os.close(writing)
        with open(reading, "rb") as pipe:
            lines = pipe.read().split()
        os.waitpid(child, 0)
        if not lines:
            sys.exit(f"cannot apply {mutant.name}")
        return lines

    def _run(self, mutant, tests, report):
        resource.setrlimit(resource.RLIMIT_AS, (_MEMORY_BYTES, _MEMORY_BYTES))
        signal.signal(signal.SIGPROF, signal.SIG_DFL)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        mutant.apply()
        for number, test in enumerate(tests):
            if number and time.process_time() + self._measured[test].seconds / 2 > self._seconds:
                break
            report(b"%d" % number)
            # A mutant may spin or wait for ever. These signals then end the fork.
            signal.setitimer(signal.ITIMER_PROF, 2 + 5 * self._measured[test].seconds)
            signal.alarm(60)
            if not passes(self._items[test]):
                return
        report(_SURVIVED)
