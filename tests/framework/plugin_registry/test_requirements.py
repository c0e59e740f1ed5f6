"""A plugin whose requirements are not met loads, and each such requirement is reported with its remedy."""

import pytest

from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry, requirements


@pytest.fixture
def put(environment):
    """Leave the metadata of a library, or add requirements to that of a plugin."""

    def leave(name, *required, version="1.0", folder=""):
        info = environment.root / folder / f"{name.replace('-', '_')}-{version}.dist-info"
        info.mkdir(parents=True, exist_ok=True)
        lines = [f"Name: {name}", f"Version: {version}", *(f"Requires-Dist: {one}" for one in required)]
        (info / "METADATA").write_text("\n".join(lines) + "\n")
        return info

    return leave


def unmet(environment):
    return [f"{one.problem}: {one.advice}" for one in environment.registry().omissions("Budget")]


@pytest.fixture(autouse=True)
def budget(environment):
    return environment.install("Budget", distribution="acme")


def test_an_indirect_requirement_is_reported_until_it_is_installed(environment, put):
    put("acme", "Web.Client>=1")
    put("web-client", "wire==1.*")
    assert unmet(environment) == [
        "acme 1.0 needs web-client 1.0, which needs wire==1.*, which is not installed:"
        " install 'wire==1.*' where the plugin is installed"
    ]
    put("wire", version="1.4rc1")
    assert unmet(environment) == []


@pytest.mark.parametrize(
    ("required", "of_library", "missing"),
    [
        ("lib", "gone; extra == 'fast'", False),
        ("lib[Fast_Mode]", "gone; extra == 'fast-mode'", True),
        ("lib[slow]", "gone; extra == 'fast'", False),
        ("lib", "gone; python_version < '3'", False),
        ("lib", "gone; python_version >= '3'", True),
        ("gone; extra == 'test'", "acme", False),
        ("lib", "acme", False),
        ("lib[a]", "lib[a,b]; extra == 'a'", False),
        ("lib", "gone>dev", True),
        ("lib", "gone>dev; extra == 'test'", False),
        ("lib", "gone; no marker", False),
        ("lib", "!!", False),
    ],
)
def test_the_requirement_check_handles_extras_markers_cycles_and_odd_lines(
    environment, put, required, of_library, missing
):
    put("acme", required)
    put("lib", of_library)
    expected = (
        "acme 1.0 needs lib 1.0, which needs gone, which is not installed:"
        " install gone where the plugin is installed"
    )
    assert unmet(environment) == [expected] * missing


@pytest.mark.parametrize(
    ("required", "of_library"),
    [
        ("lib", "gone @ https://user:secret@example.com/gone.whl"),
        ("lib", "gone[fast] @ git+https://secret@example.com/gone ; python_version >= '3'"),
        ("lib", "gone @ https://example.com/not valid.whl?token=secret"),
        ("gone>=1", "gone @ https://example.com/secret/gone.whl"),
    ],
)
def test_nobody_is_sent_to_an_index_for_a_package_that_has_a_url(environment, put, required, of_library):
    put("acme", required, "lib")
    put("lib", of_library)
    [line] = unmet(environment)
    assert "which is not installed: install it from the URL in the dependencies of lib 1.0," in line
    assert "secret" not in line


def test_an_extra_of_the_entry_point_counts(environment, put, budget):
    info = put("acme", "gone; extra == 'http'")
    (info / "entry_points.txt").write_text(f"[kruntimes.plugins]\nBudget = {budget}:Budget [http]\n")
    [line] = unmet(environment)
    assert line.startswith("acme 1.0 needs gone, which is not installed")


def test_a_package_that_several_need_is_reported_once(environment, put):
    put("acme", "lib", "gone")
    put("lib", "gone")
    assert len(unmet(environment)) == 1


def test_the_version_that_comes_first_on_the_path_is_compared(environment, put, monkeypatch):
    put("acme", "lib>=2")
    put("lib", version="2.0")
    put("lib", version="1.0", folder="first")
    monkeypatch.syspath_prepend(environment.root / "first")
    assert unmet(environment) == [
        "acme 1.0 needs lib>=2, but lib 1.0 is used: install 'lib>=2' where the plugin is installed,"
        " or install a version of acme that accepts 1.0"
    ]


@pytest.mark.heavy
@pytest.mark.parametrize("name", ["pydantic", "pydantic-core", "kruntimes-core"])
def test_nobody_is_told_to_replace_a_package_of_the_scheduler(environment, put, name):
    put("acme", f"{name}<0.1")
    [line] = unmet(environment)
    assert line.endswith(f"because the scheduler itself uses {name}")
    assert "where the plugin is installed" not in line


def test_nobody_is_told_to_install_a_package_named_kruntimes(environment, put):
    put("acme", "kruntimes")
    [line] = unmet(environment)
    assert "remove it from the dependencies of acme 1.0" in line


def test_broken_metadata_matters_only_if_it_is_required(environment, put):
    (put("lib") / "METADATA").write_bytes(b"Name: lib\nSummary: caf\xe9\n")
    put("acme", "pluggy")
    assert unmet(environment) == []
    put("acme", "lib")
    [line] = unmet(environment)
    assert line.startswith("acme 1.0 needs lib, which cannot be checked: its METADATA is not UTF-8")


def test_an_import_that_fails_reports_the_requirement(environment, put):
    environment.install("Needy", "import gone_module", distribution="needy")
    put("needy", "gone")
    assert environment.registry().error("Needy").cause.endswith("install gone where the plugin is installed")


def test_the_supplied_plugins_and_the_tree_of_the_scheduler_are_not_read(environment, put, monkeypatch):
    asked, find = [], requirements.distributions
    monkeypatch.setattr(requirements, "distributions", lambda **by: asked.append(by["name"]) or find(**by))
    registry = PluginRegistry()
    assert (registry.omissions("WorkspacePlacement"), asked) == ([], [])
    put("acme", "pydantic>=2", "kruntimes-core")
    assert unmet(environment) == []
    assert set(asked) == {"kruntimes-core", "pydantic"}


@pytest.mark.parametrize(
    ("text", "warnings"),
    [
        ("{}", 1),
        ("profiles: [{name: one, runtimes: [a]}, {name: two, runtimes: [b]}]", 1),
        ("plugins: {disabled: [Budget]}", 0),
    ],
)
def test_an_active_plugin_is_built_and_logged_once(environment, put, caplog, text, warnings):
    environment.supplied()
    put("acme", "gone")
    profiles = build_profiles(load_configuration(text, "c.yaml"), environment.registry())
    assert [(one.name, one.levelname) for one in caplog.records] == [("Budget", "WARNING")] * warnings
    assert [one.name for one in profiles.all[0].plugins].count("Budget") == warnings


def test_the_unmet_requirements_of_the_scheduler_are_logged(environment, put, caplog, monkeypatch):
    put("kruntimes-core", "pluggy", "lib>=2", "gone", "tests; extra == 'testing'", folder="first")
    put("lib", "not-read")
    monkeypatch.syspath_prepend(environment.root / "first")
    build_profiles(load_configuration("plugins: {disabled: [Budget]}", "c.yaml"), PluginRegistry())
    advice = "where the scheduler is installed, and use only plugins that accept it"
    assert caplog.messages == [
        f"kruntimes-core 1.0 needs lib>=2, but lib 1.0 is used: install 'lib>=2' {advice}",
        f"kruntimes-core 1.0 needs gone, which is not installed: install gone {advice}",
    ]


def test_a_plugin_is_not_taken_for_the_scheduler_because_of_its_name(environment, put):
    put("acme", "gone")
    (entry_point,) = (one for found in environment.distributions() for one in found.entry_points)
    (omission,) = requirements.Requirements([]).unmet(entry_point, "kruntimes-core extras 1.0")
    assert omission.advice == "install gone where the plugin is installed"
