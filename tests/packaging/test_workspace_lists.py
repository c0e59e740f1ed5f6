"""Every distribution of the workspace is checked by every tool, however late it was added."""

import re
import tomllib
from configparser import ConfigParser
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MEMBERS = [*sorted((ROOT / "plugins").iterdir()), ROOT / "docs" / "examples" / "zone-spread"]
PROJECTS = [
    (member, tomllib.loads((member / "pyproject.toml").read_text())["project"])
    for member in MEMBERS
    if (member / "pyproject.toml").exists()
]


@pytest.fixture(params=PROJECTS, ids=[project["name"] for _, project in PROJECTS])
def member(request: pytest.FixtureRequest) -> tuple[Path, str]:
    folder, project = request.param
    return folder, project["name"]


def settings(file: str) -> ConfigParser:
    parser = ConfigParser(interpolation=None)
    parser.read_string((ROOT / file).read_text())
    return parser


def test_tox_lists_each_distribution_as_one_of_ours(member: tuple[Path, str]) -> None:
    assert member[1] in settings("tox.ini")["ours"]["names"].replace("\\", "").split()


def test_mutation_testing_covers_each_distribution(member: tuple[Path, str]) -> None:
    patterns = re.findall(r"\w+/[\w/*-]+", settings("tox.ini")["testenv:mutants"]["commands_pre"])
    assert any(member[0] in ROOT.glob(pattern) for pattern in patterns)


def test_mypy_finds_the_sources_of_each_distribution(member: tuple[Path, str]) -> None:
    paths = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["mypy"]["mypy_path"]
    assert f"$MYPY_CONFIG_FILE_DIR/{member[0].relative_to(ROOT)}/src" in paths


def test_import_linter_checks_each_distribution(member: tuple[Path, str]) -> None:
    package, rules = member[1].replace("-", "_"), settings(".importlinter")
    assert package in rules["importlinter"]["root_packages"].split()
    assert package in rules["importlinter:contract:host"]["forbidden_modules"].split()
    assert package in rules["importlinter:contract:plugins"]["source_modules"].split()


def test_each_distribution_has_a_readme_py_typed_and_tests(member: tuple[Path, str]) -> None:
    package = member[1].replace("-", "_")
    assert (member[0] / "README.md").exists()
    assert (member[0] / "src" / package / "py.typed").exists()
    assert list((member[0] / "tests").glob("test_*.py"))


def test_ci_runs_the_line_of_the_readme_and_then_the_second_line() -> None:
    lines = (ROOT / ".ci" / "run").read_text().splitlines()
    first, second = (line.removesuffix(" || exit") for line in lines if ".venv/bin/tox" in line)
    assert first in (ROOT / "README.md").read_text().splitlines()
    assert second in (ROOT / "CONTRIBUTING.md").read_text().splitlines()
