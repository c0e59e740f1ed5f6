"""A command that fails beside a replaced or missing library names the library, and what to install."""

import sys
import tomllib
from importlib.metadata import Distribution, requires
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from kruntimes_core import __version__
from kruntimes_core.cli import main as entry
from kruntimes_core.cli.own_requirements import unmet_requirements
from kruntimes_core.framework.plugin_registry import LoadError
from kruntimes_core.model.messages import InputError

PROJECT = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
REQUIREMENTS = [Requirement(line) for line in PROJECT["dependencies"]]
NEEDS = f"kruntimes-core {__version__} needs"
ADVICE = "where the scheduler is installed, and use only plugins that accept"
CLICK = next(wanted for wanted in requires("kruntimes-core") if wanted.startswith("click"))
OLD_CLICK = f"{NEEDS} {CLICK}, but click 8.3.0 is used: install '{CLICK}' {ADVICE} it"
CAUSE = "; that may be the cause of this error:"


def declare(site, *requirements, of="kruntimes-core"):
    """Put metadata of a distribution with these requirements before the real one."""
    site.claim(of, [])
    with (site.root / f"{of.replace('-', '_')}-1.0.dist-info" / "METADATA").open("a") as file:
        file.writelines(f"Requires-Dist: {line}\n" for line in requirements)


@pytest.fixture
def fail(monkeypatch, capsys):
    """Let the command raise an error. Returns what it prints."""
    monkeypatch.delenv("KRUNTIMES_DEBUG", raising=False)

    def run(error):
        def broken(*_):
            raise error

        monkeypatch.setattr(entry, "_invoke", broken)
        assert entry.main([]) == 2
        return capsys.readouterr().err

    return run


@pytest.mark.parametrize(
    "requirement",
    [wanted for wanted in REQUIREMENTS if wanted.marker is None or wanted.marker.evaluate()],
    ids=lambda requirement: requirement.name,
)
def test_each_requirement_is_named_with_its_version(requirement, here, fail):
    here.claim(requirement.name, [], version="0.0.1")
    wanted = f"{requirement.name}{requirement.specifier}"
    problem = f"{NEEDS} {wanted}, but {requirement.name} 0.0.1 is used"
    error = "unexpected TypeError: odd (set KRUNTIMES_DEBUG=1 to see where)"
    line = f"error: {problem}: install '{wanted}' {ADVICE} it{CAUSE} {error}\n"
    assert fail(TypeError("odd")).lower() == line.lower()


def test_several_libraries_are_named_in_one_line(here):
    declare(here, "lib>=2", "gone<3; python_version >= '3'")
    here.claim("lib", [])
    problems = "lib>=2, but lib 1.0 is used, and it needs gone<3, which is not installed"
    assert unmet_requirements() == f"{NEEDS} {problems}: install 'lib>=2' 'gone<3' {ADVICE} them"


def test_a_library_that_our_libraries_need_is_named_once(here):
    declare(here, "first", "second")
    declare(here, "deep-lib>=2", "second", of="first")
    declare(here, "deep_lib>=3", "first", of="second")
    here.claim("deep-lib", [])
    problem = "deep-lib>=2, but deep-lib 1.0 is used"
    assert unmet_requirements() == f"{NEEDS} {problem}: install 'deep-lib>=2' {ADVICE} it"


@pytest.mark.parametrize(
    "requirement", ["gone; extra == 'testing'", "gone; python_version < '3'", "early>=1", "odd>=1", "odd>dev"]
)
def test_a_library_is_not_blamed_without_a_reason(requirement, here):
    declare(here, requirement)
    here.claim("early", [], version="2.0rc1")
    here.claim("odd", [], version="unknown")
    assert unmet_requirements() is None


def test_a_checkout_without_metadata_has_no_requirements(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "path", [])
        assert unmet_requirements() is None


def test_packaging_is_named_although_it_cannot_be_imported(here, monkeypatch):
    here.claim("packaging", [], version="14.0")
    monkeypatch.setitem(sys.modules, "packaging.requirements", None)
    assert unmet_requirements().startswith(f"{NEEDS} packaging>=24, but packaging 14.0 is used: install ")


def test_the_library_comes_before_the_error_of_a_late_import(here, fail):
    error = InputError("the package cannot be imported")
    error.__cause__ = InputError("no login")
    error.__cause__.__cause__ = ImportError()
    assert fail(error) == f"error: {error}\n"
    here.claim("click", [], version="8.3.0")
    assert fail(error) == f"error: {OLD_CLICK}{CAUSE} {error}\n"


def test_the_library_comes_before_the_error_of_a_plugin(here, fail):
    error = LoadError("Budget", "acme 1.0", "cannot be imported")
    assert fail(error) == f"error: {error}\n"
    here.claim("click", [], version="8.3.0")
    assert fail(error) == f"error: {OLD_CLICK}; that may be the cause of this error: {error}\n"


def test_bad_input_is_not_blamed_on_a_library(here, fail):
    here.claim("click", [], version="8.3.0")
    assert fail(InputError("x.yaml is empty")) == "error: x.yaml is empty\n"


def test_a_healthy_start_reads_no_metadata(monkeypatch, kruntimes):
    searches = []
    monkeypatch.setattr(Distribution, "discover", lambda **query: searches.append(query) or iter(()))
    assert kruntimes("version").returncode == 0
    assert searches == []


def test_the_library_is_named_if_the_command_cannot_even_be_imported(site):
    (site.root / "click.py").write_text("raise ImportError('too\\nold')")
    site.claim("click", [], version="8.3.0")
    shown = site.run("version")
    assert (shown.returncode, shown.stderr) == (2, f"error: {OLD_CLICK}{CAUSE} ImportError: too old\n")


@pytest.mark.heavy
def test_an_import_that_fails_for_another_reason_keeps_its_traceback(site):
    (site.root / "click.py").write_text("raise KeyError('shadowed')\n")
    assert site.run("version").stderr.endswith("KeyError: 'shadowed'\n")
