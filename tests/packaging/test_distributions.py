"""The sdist and the wheel have the whole package, and nothing that only a checkout needs."""

from pathlib import Path

import pytest

from tests.packaging.fresh import HOST, ROOT, SOURCES, built, contents, unpacked


def files_below(folder: Path, prefix: str) -> set[str]:
    found = (path for path in folder.rglob("*") if path.is_file() and path.suffix != ".pyc")
    return {f"{prefix}/{path.relative_to(folder).as_posix()}" for path in found}


@pytest.mark.parametrize("name", SOURCES)
def test_the_wheel_from_the_sdist_has_the_whole_package_and_nothing_else(name: str, tmp_path: Path) -> None:
    package = name.replace("-", "_")
    files = files_below(ROOT / package if name == HOST else SOURCES[name] / "src" / package, package)
    if name == HOST:
        for plugin in SOURCES.keys() - {HOST}:
            there = f"kruntimes_core.bundled/{plugin}"
            files |= {f"{there}/pyproject.toml", *files_below(SOURCES[plugin] / "src", f"{there}/src")}
    tree = unpacked(built(SOURCES[name], "sdist", tmp_path / "sdist"), tmp_path / "tree")
    held = contents(built(tree, "wheel", tmp_path / "wheel"))
    assert {path for path in held if ".dist-info/" not in path} == files
    assert f"{package}/py.typed" in files
    if name == HOST:
        assert held == contents(built(ROOT, "wheel", tmp_path / "direct"))
        others = {"README.md", "LICENSE", "pyproject.toml", "PKG-INFO", ".gitignore"}
        assert {path.name for path in tree.iterdir()} == {package, "plugins", *others}
