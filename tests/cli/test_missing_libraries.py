"""A command that fails at an import advises `pip check`."""

import pytest

from kruntimes_core.model.messages import PIP_CHECK
from tests.cli.plugin_folder import PluginFolder


def test_a_command_that_cannot_even_be_imported_ends_with_one_line(tmp_path):
    (tmp_path / "click.py").write_text("raise ImportError('too\\nold')")
    shown = PluginFolder(tmp_path).run("version")
    assert (shown.returncode, shown.stderr) == (2, f"error: ImportError: too old: {PIP_CHECK}\n")


@pytest.mark.heavy
def test_a_plugin_file_that_lacks_a_library_gets_the_advice(tmp_path):
    (tmp_path / "rule.py").write_text("import absent_library")
    shown = PluginFolder(tmp_path / "site").run("config", "show", "--plugin", tmp_path / "rule.py")
    assert (shown.returncode, shown.stderr.count(PIP_CHECK)) == (2, 1)


@pytest.mark.heavy
def test_the_demo_runs_with_a_pyyaml_that_was_built_without_libyaml(tmp_path):
    (tmp_path / "sitecustomize.py").write_text("import sys\nsys.modules['yaml._yaml'] = None")
    shown = PluginFolder(tmp_path).run(
        "dev", "--demo", "--runs", "3", "--duration", "50ms", "--exit-when-done"
    )
    assert shown.returncode == 0, shown.stderr
