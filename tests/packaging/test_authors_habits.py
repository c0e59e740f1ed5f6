"""What authors of plugins do in an environment that has only what the README installs.

The environment of the other tests has the supplied plugins as distributions, so it can always import them.
"""

import json
import shlex
import shutil
import sys

import pytest

from tests.packaging.fresh import ROOT, FreshEnvironment, built, checkout

PIP = f"{shlex.quote(sys.executable)} -m pip --python bin/python install --no-compile"
GROUP = '[project.entry-points."kruntimes.plugins"]'
TEAM_LOAD = """\
from kruntimes_core import hookimpl
from kruntimes_least_loaded import LeastLoaded

class TeamLoad(LeastLoaded):
    @hookimpl
    def prefilter(self, request):
        return request
"""
AUTHORS_TEST = """\
from team_load import TeamLoad
from kruntimes_core.testing import Cluster

cluster = Cluster()
cluster.enable(TeamLoad)
cluster.pods("py-0", runs=4)
print(cluster.place("a").pod)
"""
PLAN = "kruntimes plan -f first-plan.yaml --config without-base.yaml -o json"


def package(folder, files, entry=""):
    """Write the source of a distribution that has the folder's name."""
    project = (
        '[build-system]\nrequires = ["hatchling"]\nbuild-backend = "hatchling.build"\n'
        f'[project]\nname = "{folder.name}"\nversion = "1"\n{GROUP}\n{entry}\n'
        '[tool.hatch.build.targets.wheel]\ninclude = ["*.py"]\n'
    )
    for name, text in {"pyproject.toml": project, **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def install(fresh, *sources):
    wheels = [str(built(source, "wheel", source / "dist")) for source in sources]
    fresh.set_up(f"{PIP} {shlex.join(wheels)}")


def active_plugins(planned):
    assert (planned.returncode, planned.stderr) == (1, "")
    return {plugin["name"] for plugin in json.loads(planned.stdout)["plugins"]}


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return built(ROOT, "wheel", tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def fresh(tmp_path, wheelhouse, wheel):
    made = FreshEnvironment(tmp_path / "environment", wheelhouse)
    made.install(wheel)
    return made


@pytest.fixture
def folder(tmp_path):
    """The source of TeamLoad, with the input of a plan."""
    made = package(tmp_path / "team-load", {"team_load.py": TEAM_LOAD}, 'TeamLoad = "team_load:TeamLoad"')
    shutil.copy(ROOT / "docs" / "examples" / "first-plan.yaml", made)
    (made / "without-base.yaml").write_text("plugins: {disabled: [LeastLoaded]}")
    return made


def test_a_subclass_of_a_supplied_plugin_loads_as_a_file_and_as_a_package(fresh, folder):
    assert "TeamLoad" in active_plugins(fresh.run(f"{PLAN} --plugin team_load.py", folder))
    for line in ("plugins check team_load.py --strict", "plugins info ."):
        done = fresh.run(f"kruntimes {line}", folder)
        assert done.returncode == 0, done.stdout + done.stderr
    tested = fresh.run(f"python -c {shlex.quote(AUTHORS_TEST)}", folder)
    assert (tested.stdout, tested.stderr) == ("py-0\n", "")

    install(fresh, folder)
    assert active_plugins(fresh.run(PLAN, folder)) & {"TeamLoad", "LeastLoaded"} == {"TeamLoad"}


def test_a_subclass_gets_the_installed_copy_of_its_base(fresh, folder, tmp_path):
    base = checkout(tmp_path / "checkout") / "plugins" / "kruntimes-least-loaded"
    with (base / "src" / "kruntimes_least_loaded" / "__init__.py").open("a") as file:
        file.write("LeastLoaded.copy = 'installed'\n")
    install(fresh, base)
    shown = fresh.run("python -c 'import team_load; print(team_load.TeamLoad.copy)'", folder)
    assert shown.stdout == "installed\n", shown.stderr


def test_distributions_may_share_a_package_but_not_the_file_of_a_plugin(fresh, folder, tmp_path):
    idle = "acme/providers/idle.py"
    core = package(tmp_path / "acme-core", {"acme/__init__.py": ""})
    plugin = package(tmp_path / "acme-idle", {idle: TEAM_LOAD}, 'Idle = "acme.providers.idle:TeamLoad"')
    install(fresh, core, plugin)
    assert "Idle" in active_plugins(fresh.run(PLAN, folder))

    install(fresh, package(tmp_path / "acme-other", {idle: TEAM_LOAD + "# another rule"}))
    refused = fresh.run(PLAN, folder)
    assert refused.returncode == 2
    assert "is shipped by acme-idle and by acme-other 1" in refused.stderr


def test_check_shows_the_quotes_that_the_group_lacks(fresh, folder):
    project = folder / "pyproject.toml"
    project.write_text(project.read_text().replace(GROUP, GROUP.replace('"', "")))
    refused = fresh.run("kruntimes plugins check .", folder)
    assert (refused.returncode, refused.stderr.count("\n")) == (2, 1)
    assert refused.stderr.endswith(f"write {GROUP}\n")
