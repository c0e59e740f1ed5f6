"""What test files share is in helper modules, so that a test file can change without breaking another."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
# An import statement, with all its lines if it has parentheses. Parsing every file would take seconds.
IMPORT = re.compile(r"^ *(?:from [\w.]+ )?import (?:\([^)]*\)|[^#\n]*)", re.MULTILINE)
SETUP = re.compile(r"^class (\w*(?:Cluster|Scheduler|Site|Scene|FailingRuntime)\w*)", re.MULTILINE)
ROW = re.compile(r"^\| `([A-Z]\w+)` \| `([\w.]+)` \|", re.MULTILINE)


def test_no_file_imports_a_test_file():
    files = [*ROOT.glob("tests/**/*.py"), *ROOT.glob("plugins/*/tests/**/*.py")]
    test_files = {file.stem for file in files if file.name.startswith("test_")}
    assert Path(__file__).stem in test_files
    found = [
        f"{file.relative_to(ROOT)}: {statement.strip()}"
        for file in files
        for statement in IMPORT.findall(file.read_text(encoding="utf-8"))
        if test_files.intersection(re.findall(r"\w+", statement))
    ]
    assert found == []


def test_the_readme_lists_each_shared_setup_with_its_module():
    found = []
    for file in ROOT.glob("tests/**/*.py"):
        if file.name.startswith(("test_", "check_")):
            continue
        module = ".".join(file.relative_to(ROOT).with_suffix("").parts).removeprefix("tests.support.")
        found += [(name, module) for name in SETUP.findall(file.read_text(encoding="utf-8"))]
    listed = ROW.findall((ROOT / "tests/README.md").read_text(encoding="utf-8"))
    assert sorted(listed) == sorted(found)
    assert len(dict(found)) == len(found), "two setups have the same name"
