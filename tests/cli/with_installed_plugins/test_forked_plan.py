"""To a plugin, the forked plan that these tests use looks the same as the installed command."""

from kruntimes_core.testing import pod_object, run_object
from tests.cli.conftest import Write
from tests.cli.plugin_folder import PluginFolder


def test_a_fork_has_imported_nothing_that_the_command_imports_only_after_its_plugins(
    site: PluginFolder, manifests: Write
) -> None:
    """Otherwise a fork would hide what a plugin can do to a later import."""
    site.install_acting("Looker", "at_import", "import os, sys; os.write(2, ' '.join(sys.modules).encode())")
    arguments = ("-f", manifests(pod_object(), run_object("r1")), "-o", "name")
    started, forked = site.run("plan", *arguments), site.plan(*arguments)
    assert (forked.returncode, forked.stdout) == (started.returncode, started.stdout)
    assert "kruntimes_core.cli.plan" in forked.stderr.split()
    assert set(forked.stderr.split()) - set(started.stderr.split()) == set()
