"""What is written while the capture passes a line on does not enter the capture again."""

import logging
import subprocess
import sys
from collections.abc import Callable

import pytest

from kruntimes_core.plugin_execution import output_capture
from kruntimes_core.plugin_execution.code_owners import PluginOwners
from kruntimes_core.plugin_execution.output_capture import PluginOutput

CAPPED = """
import resource, sys
resource.setrlimit(resource.RLIMIT_CPU, (10, 10))
if sys.platform == "linux":
    resource.setrlimit(resource.RLIMIT_AS, (2**31, 2**31))
"""
IMPORTING = """
from kruntimes_core.plugin_execution.output_capture import PluginOutput
told = []
with PluginOutput(lambda level, source, text: told.append(text)).install():
    import colorsys
    print("said")
print(told)
"""
LISTING = """
from kruntimes_core.cli.start import start
sys.argv[1:] = ["plugins", "list"]
sys.exit(start())
"""


def printed(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def capped(options: str, code: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *options.split(), "-c", CAPPED + code]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=50)


@pytest.mark.heavy
def test_the_trace_of_imports_ends_and_is_not_taken_for_output_of_plugins() -> None:
    shown = capped("-v", IMPORTING)
    assert shown.stdout == "['said']\n"
    assert "import 'colorsys'" in shown.stderr


@pytest.mark.slow
@pytest.mark.parametrize("options", ["-v", "-X importtime -X dev -W always"])
def test_a_command_works_with_the_options_that_debug_python(options: str) -> None:
    assert "LeastLoaded" in capped(options, LISTING).stdout


@pytest.mark.parametrize("write", [printed, logging.getLogger("acme").warning])
def test_a_line_that_is_written_while_one_is_passed_on_goes_to_standard_error(
    write: Callable[[str], None], capfd: pytest.CaptureFixture[str]
) -> None:
    told = []

    def tell(level: int, source: str | None, text: str) -> None:
        told.append(text)
        write("inner")

    with PluginOutput(tell).install():
        write("first")
        write("second")
    assert told == ["first", "second"]
    assert capfd.readouterr().out.count("inner") == 2  # `start` points this descriptor at standard error


def test_a_line_that_is_written_during_the_search_for_the_plugin_starts_no_other_search(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    told = []
    monkeypatch.setattr(output_capture, "PluginOwners", lambda: printed("inner") or PluginOwners())
    with PluginOutput(lambda level, source, text: told.append(text)).install():
        printed("outer")
    assert (told, capfd.readouterr().out) == (["outer"], "inner\n")


def test_a_logged_exception_has_its_traceback() -> None:
    told = []
    with PluginOutput(lambda *line: told.append(line)).install():
        try:
            int("many")
        except ValueError:
            logging.getLogger("acme").exception("no load")
    texts = [text.strip() for _, _, text in told]
    assert {line[:2] for line in told} == {(logging.ERROR, "acme")}
    assert texts[0].startswith("no load (ValueError: ")
    assert texts[1] == "Traceback (most recent call last):"
    assert 'int("many")' in texts
