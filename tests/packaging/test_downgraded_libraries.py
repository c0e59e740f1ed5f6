"""Real old releases of our libraries, as the installation of a plugin may leave them behind.

The old releases come from the package index.
"""

import json
import re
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
    assert error.startswith("error: kruntimes-core ")
    return error


@pytest.mark.parametrize(
    ("name", "version", "lines"),
    [
        ("click", "8.3.0", (*PROGRAMS, GUARD)),
        ("pydantic", "1.10.22", PROGRAMS),
        ("prometheus-client", "0.15.0", (SCHEDULER, GUARD)),
    ],
)
def test_an_old_library_is_named_and_the_advice_helps(environment, tmp_path, name, version, lines):
    pip(tmp_path, "install", f"{name}=={version}")
    (error,) = {only_error(environment, line, tmp_path).partition("; that may be")[0] for line in lines}
    assert f"but {name} {version} is used: install '{name}" in error
    pip(tmp_path, "install", error.split("'")[1])
    shown = environment.run("kruntimes plugins list -o=json", tmp_path)
    assert (shown.returncode, shown.stderr) == (0, "")
    assert json.loads(shown.stdout)


@pytest.mark.parametrize(("name", "lines"), [("packaging", PROGRAMS), ("aiohttp", (SCHEDULER, GUARD))])
def test_a_removed_library_is_named(environment, tmp_path, name, lines):
    pip(tmp_path, "uninstall", name)
    for line in lines:
        assert f"which is not installed: install '{name}" in only_error(environment, line, tmp_path)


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
    assert re.match(r"error: kruntimes-core .*: install 'kubernetes>=", shown.stderr.splitlines()[-1])


def test_a_removed_library_is_named_before_the_plugin_that_imports_it(environment, tmp_path):
    pip(tmp_path, "uninstall", "jinja2")
    (tmp_path / "rule.py").write_text("import jinja2\n")
    shown = environment.run("kruntimes config show --plugin rule.py", tmp_path)
    error = shown.stderr.splitlines()[-1]
    assert shown.returncode == 2
    assert error.index("install 'jinja2>=") < error.index("cannot load plugin")
