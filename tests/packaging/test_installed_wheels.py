"""What is tested is what is installed: the wheels, and not the checkout that they were built from."""

from importlib.metadata import distribution, entry_points
from importlib.resources import files
from importlib.util import find_spec
from pathlib import Path

import pytest
from packaging.requirements import Requirement

import kruntimes_core
from kruntimes_core.framework.plugin_registry import PluginRegistry
from tests.packaging.fresh import SUPPLIED

PLUGINS = {
    **SUPPLIED,
    "Backfill": "kruntimes-backfill",
    "FairQueue": "kruntimes-fair-queue",
    "FairShare": "kruntimes-fair-share",
    "LabelFilter": "kruntimes-label-filter",
    "MostLoaded": "kruntimes-most-loaded",
    "PrioritySort": "kruntimes-priority-sort",
    "Quota": "kruntimes-quota",
    "ZoneSpread": "kruntimes-example-zone-spread",
}
PACKAGES = ["kruntimes_core", *(name.replace("-", "_") for name in PLUGINS.values())]


@pytest.mark.parametrize("package", PACKAGES)
def test_packages_lie_in_site_packages_and_are_typed(package: str) -> None:
    found = find_spec(package)
    assert found is not None
    assert found.origin is not None
    assert "site-packages" in Path(found.origin).parts
    assert files(package).joinpath("py.typed").is_file()


def test_the_distribution_and_the_package_have_the_same_version() -> None:
    assert distribution("kruntimes-core").version == kruntimes_core.__version__


def test_plugins_come_in_by_their_entry_points() -> None:
    found = {point.name: point.dist.name for point in entry_points(group="kruntimes.plugins") if point.dist}
    assert found == PLUGINS


@pytest.mark.parametrize("name", PLUGINS.values())
def test_a_plugin_needs_only_packages_that_the_scheduler_needs(name: str) -> None:
    # Nothing else is there for a bundled one. And none of our names is among them, for pip to look up.
    ours, hosts = (
        {Requirement(line).name for line in distribution(one).requires or [] if "extra ==" not in line}
        for one in (name, "kruntimes-core")
    )
    assert ours <= hosts


def test_the_scheduler_needs_no_plugin_and_brings_its_licence() -> None:
    host = distribution("kruntimes-core")
    assert not any("kruntimes" in Requirement(line).name for line in host.requires or [])
    assert host.metadata["License-Expression"] == "Apache-2.0"
    assert any(path.name == "LICENSE" for path in host.files or [])


@pytest.mark.parametrize("name", PLUGINS)
def test_the_scheduler_accepts_every_installed_plugin(name: str) -> None:
    installed = PluginRegistry().load(name)
    assert installed.distribution == PLUGINS[name]
    assert installed.hooks
    assert installed.declaration.on_by_default is (name in SUPPLIED)
