"""Real old releases of our libraries, as the installation of a plugin may leave them behind.

The old releases come from the package index.
"""

import json
import subprocess

import pytest
from uv import find_uv_bin

from realcluster.processes import free_ports
from tests.packaging.fresh import ROOT, FreshEnvironment, built

GUARD = "kruntimes guard --cert-dir . --path-secret-file secret"
SCHEDULER = "kruntimes-scheduler --kubeconfig kubeconfig"
PROGRAMS = ("kruntimes plugins list", "kubectl-kruntimes config show", SCHEDULER)


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return built(ROOT, "wheel", tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def environment(wheel, wheelhouse, tmp_path):
    made = FreshEnvironment(tmp_path / "venv", wheelhouse)
    made.install(wheel)
    return made


def pip(folder, action, library):
    command = [find_uv_bin(), "pip", action, "--python", folder / "venv" / "bin" / "python", library]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def only_error(environment, line, folder):
    shown = environment.run(line, folder)
    assert shown.returncode == 2, shown.stderr
    (error,) = shown.stderr.splitlines()
    assert "run `pip check`" in error
    return error


@pytest.mark.parametrize(("name", "version"), [("click", "8.3.0"), ("pydantic", "1.10.22")])
def test_an_old_library_leads_to_pip_check(environment, tmp_path, name, version):
    pip(tmp_path, "install", f"{name}=={version}")
    for line in PROGRAMS:
        only_error(environment, line, tmp_path)


@pytest.mark.parametrize(("name", "lines"), [("packaging", PROGRAMS), ("aiohttp", (SCHEDULER, GUARD))])
def test_a_removed_library_is_named(environment, tmp_path, name, lines):
    pip(tmp_path, "uninstall", name)
    for line in lines:
        assert f"No module named '{name}'" in only_error(environment, line, tmp_path)


def test_a_library_that_only_a_login_imports_is_named(environment, tmp_path):
    pip(tmp_path, "uninstall", "kubernetes")
    kubeconfig = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{free_ports(1)[0]}"}}],
        "users": [{"name": "u", "user": {"token": "t"}}],
    }
    (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
    shown = environment.run(SCHEDULER, tmp_path)
    assert shown.returncode == 2
    assert "run `pip check`" in shown.stderr.splitlines()[-1]


def test_a_removed_library_that_a_plugin_imports_leads_to_pip_check(environment, tmp_path):
    pip(tmp_path, "uninstall", "jinja2")
    (tmp_path / "rule.py").write_text("import jinja2\n")
    shown = environment.run("kruntimes config show --plugin rule.py", tmp_path)
    error = shown.stderr.splitlines()[-1]
    assert shown.returncode == 2
    assert error.index("cannot load plugin") < error.index("run `pip check`")
