"""`PluginContract`: the checks of `kruntimes plugins check` as a test class, one test for each check."""

from collections.abc import Mapping
from contextlib import closing
from functools import cache
from typing import Any, ClassVar

from packaging.specifiers import SpecifierSet

from kruntimes_core.framework.plugin_registry import HOST_API
from kruntimes_core.model.messages import InputError
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls
from kruntimes_core.testing.conformance.report import Check, ConformanceReport
from kruntimes_core.testing.conformance.suite import check_conformance
from kruntimes_core.testing.plugins import find_plugin


class PluginContract:
    """A test class with one test for each check of `kruntimes plugins check`, and one for `host_api`.

    Derive a class whose name begins with `Test`, and set `plugin`. The checks run once for each class, and
    the test of a skipped check passes. To accept a finding, override its test, as in `test_purity = None`.
    """

    plugin: ClassVar[object]
    """The name of an installed plugin, or a class, module or object with hooks."""
    arguments: ClassVar[Mapping[str, Any] | None] = None
    """The arguments, as in a configuration. Derive one class for each set of arguments."""
    strict: ClassVar[bool] = False
    """Whether a warning fails its test."""
    host_api: ClassVar[str] = HOST_API
    """The version that the tests are for, such as `"1.0"`. An older or incompatible kit fails a test."""

    def test_host_api(self) -> None:
        """Check that the installed kit has the contract of `host_api`, or a compatible later one."""
        if not SpecifierSet(f"~={self.host_api}").contains(HOST_API):
            raise AssertionError(
                f"these tests are for host API {self.host_api}, but the installed kruntimes-core has"
                f" {HOST_API}: install a matching version, or upgrade the plugin"
            )

    def test_load(self) -> None:
        """Check that the scheduler can load and build the plugin."""
        self._expect(Check.LOAD)

    def test_import(self) -> None:
        """Check that the plugin's import is quick."""
        self._expect(Check.IMPORT)

    def test_objects(self) -> None:
        """Check that no hook raises for odd but legal objects."""
        self._expect(Check.OBJECTS)

    def test_answers(self) -> None:
        """Check that results have the right types, ranges and lengths, and only declared reasons."""
        self._expect(Check.ANSWERS)

    def test_scores(self) -> None:
        """Check that scores can be ordered, and that a declared `normalize_keeps_best` is true."""
        self._expect(Check.SCORES)

    def test_purity(self) -> None:
        """Check that no hook uses a clock, randomness, a file or the network."""
        self._expect(Check.PURITY)

    def test_globals(self) -> None:
        """Check that no hook changes a global or a class attribute."""
        self._expect(Check.GLOBALS)

    def test_mutation(self) -> None:
        """Check that no hook changes its arguments."""
        self._expect(Check.MUTATION)

    def test_determinism(self) -> None:
        """Check that equal arguments give equal results."""
        self._expect(Check.DETERMINISM)

    def test_unreserve(self) -> None:
        """Check that `unreserve` gives back what `reserve` took, and is idempotent."""
        self._expect(Check.UNRESERVE)

    def test_threads(self) -> None:
        """Check that two instances work side by side."""
        self._expect(Check.THREADS)

    def test_speed(self) -> None:
        """Check that a decision on 1,000 Pods is quick."""
        self._expect(Check.SPEED)

    def test_reuse(self) -> None:
        """Check that the plugin does not needlessly keep the scheduler from reusing results."""
        self._expect(Check.REUSE)

    def test_template(self) -> None:
        """Check that nothing is left of the template."""
        self._expect(Check.TEMPLATE)

    def _expect(self, check: Check) -> None:
        """Raise `AssertionError` with the findings if the plugin does not pass this check."""
        __tracebackhide__ = True
        report = self._report()
        if isinstance(report, InputError):
            raise report.with_traceback(None)
        # A plugin that cannot be loaded has passed nothing.
        checks = (check,) if report.passes(Check.LOAD) else (Check.LOAD,)
        if not report.passes(*checks, strict=self.strict):
            raise AssertionError(
                "\n".join(line for finding in report.findings(*checks) for line in finding.lines)
            )

    @classmethod
    @cache
    def _report(cls) -> ConformanceReport | InputError:
        """Run all checks once for this class, and return the report or the error.

        The error is cached too, so that only the first test waits for a hook that hangs.
        """
        try:
            registry, name = find_plugin(cls.plugin)
            with closing(AttendedCalls(registry.current)) as calls:
                return calls.call(lambda: check_conformance(registry, name, cls.arguments))
        except InputError as error:
            return error
