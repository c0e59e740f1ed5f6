"""Each reload logs one line, which never claims a change that needs a restart."""

import json
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Thread

import pytest

from kruntimes_core.framework.configuration import Configuration, Profiles
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.server import reloading as module
from tests.server.reloader import Reloader

PLUGIN = """
from pydantic import BaseModel
from kruntimes_core import hookimpl

class Arguments(BaseModel):
    number: int = 0

class {name}:
    Arguments = Arguments

    def __init__(self, arguments):
        {constructor}

    @hookimpl
    def score(self, pod):
        return {score}
"""
OFF = "    on_by_default = False\n    def __init__"


class Packages:
    """Plugins that are installed, upgraded and removed while a scheduler runs."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def install(
        self, name: str, version: str = "1.0", *, score: int = 1, constructor: str = "pass", off: bool = False
    ) -> None:
        self.remove(name)
        source = PLUGIN.format(name=name, score=score, constructor=constructor)
        self._module(name).write_text(source.replace("    def __init__", OFF) if off else source)
        info = self._root / f"acme_{name.lower()}-{version}.dist-info"
        info.mkdir()
        (info / "METADATA").write_text(
            f"Metadata-Version: 2.1\nName: acme-{name.lower()}\nVersion: {version}\n"
        )
        entry = f"{name} = {self._module(name).stem}:{name}"
        (info / "entry_points.txt").write_text(f"[kruntimes.plugins]\n{entry}\n")

    def remove(self, name: str) -> None:
        self._module(name).unlink(missing_ok=True)
        for info in self._root.glob(f"acme_{name.lower()}-*.dist-info"):
            shutil.rmtree(info)

    def write(self, name: str, source: str) -> None:
        """Put other source in the place of a plugin's module."""
        self._module(name).write_text(source)

    def forget(self) -> None:
        for path in self._root.glob("acme_*.py"):
            sys.modules.pop(path.stem, None)

    def _module(self, name: str) -> Path:
        return self._root / f"acme_{self._root.name}_{name.lower()}.py".replace("-", "_")


@pytest.fixture
def packages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Packages]:
    root = tmp_path / f"site_{tmp_path.name}"
    root.mkdir()
    monkeypatch.syspath_prepend(root)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.setattr(module, "_PAUSE_SECONDS", 0.0)
    installed = Packages(root)
    yield installed
    installed.forget()


# What a reload meets


def directory(path: Path) -> None:
    path.mkdir()


def loop(path: Path) -> None:
    path.symlink_to(path)


def text(content: str | bytes) -> Callable[[Path], None]:
    def write(path: Path) -> None:
        path.write_bytes(content if isinstance(content, bytes) else content.encode())

    return write


OTHERS = ["Broken", "Exits", "Interrupts", "Unbuilt"]


def enabling(entry: str) -> Callable[[Path], None]:
    disabled = ", ".join(name for name in OTHERS if name != entry)
    return text(f"plugins: {{enabled: [{entry}], disabled: [{disabled}]}}")


MET: dict[str, tuple[Callable[[Path], None], str]] = {
    "missing": (lambda path: None, "no such file"),
    "a directory": (directory, "is a directory"),
    "a loop of links": (loop, "symbolic links"),
    "bad YAML": (text("plugins: ["), "config.yaml:1"),
    "bytes": (text(b"\xff\xfe\x00\x01\x02"), "config.yaml"),
    "two documents": (text("{}\n---\n{}\n"), "a second document"),
    "deep": (text("[" * 5_000), "config.yaml"),
    "another kind": (text("plugins: 7"), "write a mapping"),
    "arguments": (enabling("{name: Alpha, arguments: {number: many}}"), "number"),
    "no such plugin": (enabling("Omega"), "Omega"),
    "an import that fails": (enabling("Broken"), "ZeroDivisionError"),
    "an import that exits": (enabling("Exits"), "SystemExit"),
    "an interrupt": (enabling("Interrupts"), "KeyboardInterrupt"),
    "a constructor": (enabling("Unbuilt"), "RuntimeError: not today"),
}


@pytest.mark.slow
@pytest.mark.parametrize("met", MET)
def test_a_failed_reload_logs_one_line_and_keeps_the_last_good_configuration(
    met: str, packages: Packages, tmp_path: Path
) -> None:
    make, why = MET[met]
    packages.install("Alpha")
    for name, source in (
        ("Broken", "1 / 0"),
        ("Exits", "raise SystemExit(3)"),
        ("Interrupts", "raise KeyboardInterrupt"),
    ):
        packages.install(name)
        packages.write(name, source)
    packages.install("Unbuilt", constructor="raise RuntimeError('not today')")
    path = tmp_path / "config.yaml"
    started_with = Configuration.model_validate({"plugins": {"disabled": OTHERS}})
    scheduler = Reloader(path, started_with=started_with)
    before, in_force = scheduler.profiles, scheduler.reloading.in_force
    make(path)
    line = scheduler.reload()
    assert " WARNING the configuration was not reloaded why=" in line
    assert why in line
    assert scheduler.profiles is before
    assert scheduler.reloading.in_force is in_force
    if path.is_dir():
        path.rmdir()
    path.unlink(missing_ok=True)
    path.write_text(f"plugins: {{disabled: {OTHERS}}}")
    assert " INFO    the configuration was reloaded profiles=1 " in scheduler.reload()
    assert scheduler.profiles is not before


def test_a_file_name_that_is_too_long_is_reported(packages: Packages, tmp_path: Path) -> None:
    """To ask whether such a file exists raises, as does a folder that may not be searched."""
    line = Reloader(tmp_path / ("x" * 300)).reload()
    assert "not reloaded why=" in line
    assert "file name too long" in line


@pytest.mark.parametrize("error", [RuntimeError("a defect"), RecursionError("too deep"), MemoryError("full")])
def test_an_unexpected_exception_is_logged_with_its_source_location(
    error: BaseException, packages: Packages, tmp_path: Path
) -> None:
    def fail(configuration: Configuration, registry: PluginRegistry) -> Profiles:
        raise error

    path = tmp_path / "config.yaml"
    path.write_text("")
    line = Reloader(path, fail).reload()
    assert f'not reloaded why="{type(error).__name__}: {error} (at {json.dumps(__file__)[1:-1]}:' in line


def test_a_reload_that_cannot_start_a_thread_is_reported_and_the_next_one_works(
    packages: Packages, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def start(thread: Thread) -> None:
        raise RuntimeError("can't start new thread")

    (tmp_path / "config.yaml").write_text("")
    scheduler = Reloader(tmp_path / "config.yaml")
    with monkeypatch.context() as patched:
        patched.setattr(Thread, "start", start)
        assert "not reloaded why=\"RuntimeError: can't start new thread (at " in scheduler.reload()
    assert " INFO " in scheduler.reload()


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("first", "then"),
    [
        ("", "plugins: {disabled: [LeastLoaded]}"),
        ("plugins: {disabled: [LeastLoaded]}", "plugins: {disabled: [LeastLoaded, RunAffinity]}"),
        ("plugins: {disabled: [LeastLoaded]}", ""),
    ],
    ids=["emptied first", "half of it first", "emptied then"],
)
def test_a_file_that_changes_while_it_is_read_is_not_taken(
    first: str, then: str, packages: Packages, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "config.yaml"
    path.write_text(first)
    scheduler = Reloader(path)
    before = scheduler.profiles
    with monkeypatch.context() as patched:
        patched.setattr(module, "sleep", lambda seconds: path.write_text(then))
        line = scheduler.reload()
    assert "it changed while being read: send SIGHUP once it is complete" in line
    assert scheduler.profiles is before
    assert "INFO    the configuration was reloaded" in scheduler.reload()


# Packages that change on the disk

NEED = 'note="new code needs a restart"'


@pytest.fixture
def running(packages: Packages, tmp_path: Path) -> Reloader:
    """A scheduler with the plugin `Alpha` 1.0, and with `Spare` 1.0, which is off."""
    packages.install("Alpha")
    packages.install("Spare", off=True)
    (tmp_path / "config.yaml").write_text("")
    return Reloader(tmp_path / "config.yaml")


def test_an_upgraded_package_is_not_said_to_be_reloaded(running: Reloader, packages: Packages) -> None:
    assert " INFO " in running.reload()
    packages.install("Alpha", "1.1", score=2)
    line = running.reload()
    assert NEED in line
    alpha = running.plugin("Alpha")
    assert alpha is not None
    assert (alpha.version, running.score("Alpha")) == ("1.0", 1)


def test_a_package_that_was_removed_decides_until_a_restart(running: Reloader, packages: Packages) -> None:
    packages.remove("Alpha")
    line = running.reload()
    assert NEED in line
    assert running.score("Alpha") == 1


def test_a_package_that_is_new_decides_from_the_next_start(
    running: Reloader, packages: Packages, tmp_path: Path
) -> None:
    packages.install("Beta", "2.0")
    line = running.reload()
    assert NEED in line
    assert running.plugin("Beta") is None
    (tmp_path / "config.yaml").write_text("plugins: {enabled: [Beta]}")
    line = running.reload()
    assert "not reloaded why=" in line
    assert running.score("Alpha") == 1


@pytest.mark.heavy
@pytest.mark.parametrize("version", ["1.1", None])
def test_a_plugin_that_was_not_loaded_is_not_loaded_from_another_version(
    version: str | None, running: Reloader, packages: Packages, tmp_path: Path
) -> None:
    """It was looked at, because it might be on by default; another one, which was disabled, was not."""
    (tmp_path / "config.yaml").write_text("plugins: {disabled: [Alpha]}")
    fresh = Reloader(
        tmp_path / "config.yaml",
        started_with=Configuration.model_validate({"plugins": {"disabled": ["Alpha"]}}),
    )
    packages.forget()
    if version is None:
        packages.remove("Alpha")
    else:
        packages.install("Alpha", version, score=2)
    assert NEED in fresh.reload()
    (tmp_path / "config.yaml").write_text("plugins: {enabled: [Alpha]}")
    line = fresh.reload()
    assert "not reloaded why=" in line
    assert "acme-alpha changed since the start: restart to load it" in line
    assert fresh.plugin("Alpha") is None


def test_a_plugin_that_was_loaded_at_a_reload_stays_when_it_is_upgraded(
    packages: Packages, tmp_path: Path
) -> None:
    packages.install("Alpha")
    path = tmp_path / "config.yaml"
    scheduler = Reloader(
        path, started_with=Configuration.model_validate({"plugins": {"disabled": ["Alpha"]}})
    )
    path.write_text("")
    assert " INFO " in scheduler.reload()
    packages.install("Alpha", "1.1", score=2)
    assert NEED in scheduler.reload()
    assert scheduler.score("Alpha") == 1


@pytest.mark.slow
def test_a_plugin_that_failed_is_tried_again_unless_its_package_changed(
    running: Reloader, packages: Packages, tmp_path: Path
) -> None:
    packages.install("Gamma", constructor="pass", off=True)
    packages.write("Gamma", "1 / 0")
    path = tmp_path / "config.yaml"
    scheduler = Reloader(
        path, started_with=Configuration.model_validate({"plugins": {"disabled": ["Gamma"]}})
    )
    path.write_text("plugins: {enabled: [Gamma]}")
    assert "ZeroDivisionError" in scheduler.reload()
    packages.write("Gamma", PLUGIN.format(name="Gamma", score=3, constructor="pass"))
    assert " INFO " in scheduler.reload()
    assert scheduler.score("Gamma") == 3


@pytest.mark.heavy
@pytest.mark.parametrize("name", ["Rule", "LeastLoaded"])
@pytest.mark.parametrize(
    "saved", [PLUGIN.replace("{score}", "2"), "def (", None], ids=["edited", "bad", "gone"]
)
def test_a_reload_keeps_the_code_of_a_plugin_file(packages, tmp_path, name, saved):
    rule, config = tmp_path / "rule.py", tmp_path / "config.yaml"
    rule.write_text(PLUGIN.format(name=name, score=1, constructor="pass"))
    config.touch()
    file = PluginFile.read(str(rule))
    scheduler = Reloader(config, files=(file,))
    if saved is None:
        rule.unlink()
    else:
        rule.write_text(saved.format(name=name, constructor="pass"))
    line = scheduler.reload()
    assert NEED in line
    assert scheduler.score(name) == 1
