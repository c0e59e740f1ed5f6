"""One thing to install, whichever installer takes it. None of them has an index to look a name up on."""

import json
import shlex
import shutil
import sys

import pytest

from tests.packaging.fresh import ROOT, SUPPLIED, FreshEnvironment, built, checkout, unpacked

PYTHON = shlex.quote(sys.executable)
PIP = f"{PYTHON} -m pip --python bin/python install --no-compile"
COMMIT = "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm all"
TOOLS = {
    "pipx": f"PIPX_HOME=pipx PIPX_BIN_DIR=bin {PYTHON} -m pipx install --backend uv",
    "uv": f"UV_TOOL_DIR=uv UV_TOOL_BIN_DIR=bin {PYTHON} -m uv tool install --no-index --python {PYTHON}",
}
PLAN = "kruntimes plan -f first-plan.yaml -o json"


@pytest.fixture
def fresh(tmp_path, wheelhouse):
    return FreshEnvironment(tmp_path / "environment", wheelhouse)


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "work").mkdir()
    shutil.copy(ROOT / "docs" / "examples" / "first-plan.yaml", tmp_path / "work")
    return tmp_path / "work"


def assert_plans_with_the_default_plugins(fresh, folder):
    planned = fresh.run(PLAN, folder)
    assert (planned.returncode, planned.stderr) == (1, "")
    plan = json.loads(planned.stdout)
    assert [plugin["name"] for plugin in plan["plugins"]] == list(SUPPLIED)
    assert {one["run"]: one["reason"] for one in plan["decisions"]}["report"] == "AffinityNotSatisfied"


@pytest.mark.parametrize("way", ["git", "sdist", *TOOLS])
def test_each_way_to_install_can_plan_and_run_the_demo(way, fresh, folder, tmp_path):
    source = checkout(tmp_path / "checkout")
    if way == "git":
        fresh.set_up(f"(cd {source} && {COMMIT}) && {PIP} git+file://{source}")
    elif way == "sdist":
        tree = unpacked(built(source, "sdist", tmp_path / "sdist"), source / "unpacked")
        fresh.set_up(f"{PIP} {built(tree, 'wheel', tmp_path / 'wheel')}")
    else:
        fresh.set_up(f"{TOOLS[way]} {source}")
    shutil.rmtree(source)
    assert_plans_with_the_default_plugins(fresh, folder)
    options = "--runs 9 --duration 50ms --failure-rate 0 --exit-when-done --kubeconfig-out k"
    demo = fresh.run(f"kruntimes dev --demo {options}", folder)
    assert demo.returncode == 0, demo.stderr


def test_an_editable_scheduler_has_the_plugins_of_its_checkout(fresh, folder, tmp_path):
    source = checkout(tmp_path / "checkout")
    fresh.set_up(f"{PYTHON} -m uv pip install --no-index --python bin/python --editable {source}")
    assert_plans_with_the_default_plugins(fresh, folder)
    shutil.rmtree(source / "plugins" / "kruntimes-run-affinity")
    refused = fresh.run(PLAN, folder)
    assert (refused.returncode, refused.stdout) == (2, "")
    assert "plugin RunAffinity is not installed" in refused.stderr


def test_a_plugin_is_installed_alone_and_then_decides(fresh, folder, tmp_path):
    source = checkout(tmp_path / "checkout")
    project = source / "plugins" / "kruntimes-run-affinity" / "pyproject.toml"
    fresh.install(built(source, "wheel", tmp_path / "host"))
    project.write_text(project.read_text().replace('\nversion = "', '\nversion = "9'))
    # Even so, pip has no reason to look for kruntimes-core.
    fresh.set_up(f"{PIP} --force-reinstall {built(project.parent, 'wheel', tmp_path / 'plugin')}")
    listed = json.loads(fresh.run("kruntimes plugins list -o json", folder).stdout)["plugins"]
    states = [(one["version"][0] == "9", one["state"]) for one in listed if one["name"] == "RunAffinity"]
    assert states == [(True, "active"), (False, "shadowed")]
    assert_plans_with_the_default_plugins(fresh, folder)
