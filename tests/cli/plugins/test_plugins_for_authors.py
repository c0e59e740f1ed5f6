"""`kruntimes plugins check`, `info` and `new`."""

import json
import os
import subprocess
import sys
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder

from kruntimes_core.cli.main import main
from kruntimes_core.cli.plugins.new import HOOKS
from kruntimes_core.framework.plugin_registry import HOST_API, PluginFile, PluginRegistry
from kruntimes_core.output.screen import Screen
from kruntimes_core.testing import Cluster

RULE = '''\
import time
from pydantic import BaseModel, Field, SecretStr
from kruntimes_core import hookimpl

class Limit(BaseModel):
    most: int | None = 3

class Rule:
    """Reads the clock if its arguments say so."""

    class Arguments(BaseModel):
        use_clock: bool = Field(alias="useClock", description="Whether to do it wrong.")
        token: SecretStr = "hunter2"
        limits: list[Limit] = Field(default_factory=list)

    reasons = {"Late": "the morning"}

    def __init__(self, arguments):
        self.use_clock = arguments.use_clock

    @hookimpl
    def score(self, pod, run):
        print("scoring", run.name)
        return int(time.time()) % 100 if self.use_clock else 0
'''
Plugins = Callable[..., tuple[int, str, str]]


@pytest.fixture
def plugins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Plugins:
    """Runs a command in a folder with `rule.py`; gives its exit code, its output and its errors."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    Path("rule.py").write_text(RULE)
    for value in ("true", "false"):
        Path(f"{value}.yaml").write_text(
            f"plugins: {{enabled: [{{name: Rule, arguments: {{useClock: {value}}}}}]}}"
        )
    return lambda *words: (main(["plugins", *words]), *capsys.readouterr())


@pytest.mark.slow
def test_check_takes_arguments_from_the_configuration_and_hides_prints(plugins: Plugins) -> None:
    code, out, errors = plugins("check", "rule.py", "--config", "false.yaml")
    assert (code, errors) == (0, "")
    assert "scoring" not in out
    code, out, _ = plugins("check", "rule.py:Rule", "--config", "true.yaml", "-o", "json")
    (report,) = json.loads(out)["plugins"]
    assert (code, report["passed"]) == (1, False)
    assert [(one["check"], one["place"]) for one in report["findings"]] == [("purity", "rule.py:24")]


@pytest.mark.slow
def test_check_of_all_goes_on_after_a_broken_plugin_and_one_without_arguments(plugins: Plugins) -> None:
    entries = 'Broken = "nowhere:X"\nNeedy = "needy_rule:Rule"\nWorks = "kruntimes_fair_queue:FairQueue"'
    Path("rule.py").rename("needy_rule.py")
    Path("pyproject.toml").write_text(f'[project.entry-points."kruntimes.plugins"]\n{entries}')
    code, out, errors = plugins("check", ".", "-o", "json")
    assert {one["name"]: one["passed"] for one in json.loads(out)["plugins"]} == {
        "Broken": False,
        "Works": True,
    }
    assert (code, errors.partition(":")[0]) == (1, "Needy is not checked")


@pytest.mark.slow
def test_check_needs_neither_pytest_nor_hypothesis() -> None:
    program = (
        "import sys; sys.modules.update(pytest=None, hypothesis=None, aiohttp=None, kubernetes=None);"
        "from kruntimes_core.cli.start import start; start()"
    )
    out = subprocess.check_output(
        [sys.executable, "-P", "-c", program, "plugins", "check", "RunAffinity"], text=True
    )
    assert "two instances work side by side" in out


@pytest.mark.parametrize("words", ["check rule.py --config true.yaml", "info rule.py", "info RunAffinity"])
def test_the_output_fits_80_columns(plugins: Plugins, words: str, monkeypatch: pytest.MonkeyPatch) -> None:
    module = "output.documents" if words.startswith("info") else "cli.plugins.check"
    monkeypatch.setattr(f"kruntimes_core.{module}.standard_output", lambda: Screen(columns=80))
    assert max(map(len, plugins(*words.split())[1].splitlines())) <= 80


def test_info_shows_hooks_reasons_and_arguments_but_no_secret(plugins: Plugins) -> None:
    _, out, _ = plugins("info", "rule.py", "-o", "json")
    document = json.loads(out)
    assert document["summary"] == "Reads the clock if its arguments say so."
    assert document["hooks"] == [
        {"hook": "score", "dependsOn": ["pod", "run"], "called": "for each Run, for each Pod"}
    ]
    assert document["reasons"] == [{"reason": "Late", "text": "the morning"}]
    assert [tuple(one.values()) for one in document["arguments"] if one["name"] != "token"] == [
        ("useClock", "bool", True, None, "Whether to do it wrong."),
        ("limits", "list[Limit]", False, [], None),
        ("limits[].most", "int | null", False, 3, None),
    ]
    assert "hunter2" not in out


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("check LeastLoded", "did you mean LeastLoaded?"),
        ("info least-loaded", "write LeastLoaded"),
        ("info Elsewhere", f"is installed in the Python environment {sys.prefix}: "),
        ("check Elsewhere", f"is installed in the Python environment {sys.prefix}: "),
        ("check none.py", "none.py: no such file"),
        ("check .", "pyproject.toml: no such file"),
        ("check rule.py", "Rule is not checked: arguments.useClock: is required"),
        ("info rule.py:Other", "the file defines no Other"),
        ("new ../up", "not a valid plugin name"),
        ("new 9lives", "not a valid plugin name"),
        ("new reject", "Reject is a name of"),
        ("new none", "None is a name of"),
        ("new core", "kruntimes_core is installed"),
        ("new LeastLoaded", "is installed"),
        (f"new {'n' * 300}", "file name too long"),
    ],
    ids=lambda text: text[:30],
)
def test_bad_input_gives_a_one_line_error(plugins: Plugins, words: str, said: str) -> None:
    code, out, errors = plugins(*words.split())
    assert (code, out, errors.count("\n")) == (2, "", 1)
    assert said in errors


@pytest.mark.parametrize(
    ("given", "name"), [("gpu-last", "GpuLast"), ("GPULast", "GPULast"), ("kruntimes_gpu_last", "GpuLast")]
)
def test_new_takes_any_spelling_and_overwrites_nothing(plugins: Plugins, given: str, name: str) -> None:
    assert f"Created the plugin {name} in kruntimes-gpu-last:" in plugins("new", given)[1]
    assert "already exists" in plugins("new", "GpuLast", "--hook", "score")[2]
    assert "def filter" in Path("kruntimes-gpu-last/src/kruntimes_gpu_last/__init__.py").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("hook", HOOKS)
def test_the_only_finding_in_a_new_package_is_the_template_marker(plugins: Plugins, hook: str) -> None:
    plugins("new", f"marked-{hook}", "--hook", hook)
    code, out, errors = plugins("check", *map(str, Path().glob("kruntimes-*")), "--strict", "-o", "json")
    assert errors.startswith("note: MarkedWatch watches nodes") if hook == "watch" else not errors
    assert (code, [one["check"] for one in json.loads(out)["plugins"][0]["findings"]]) == (1, ["template"])


@pytest.mark.heavy
def test_notes_go_to_standard_error_and_do_not_fail_strict(plugins: Plugins) -> None:
    Path("noted.py").write_text(
        "from kruntimes_core import Reject, hookimpl\n"
        "reasons = {'No': 'a spot pod'}\n"
        "@hookimpl\n"
        "def filter(pod): return None if 'spot' in pod.labels and pod.free('runs') else Reject('No')\n"
    )
    code, out, errors = plugins("check", "noted.py", "--strict", "-o", "json")
    assert (code, json.loads(out)["plugins"][0]["findings"]) == (0, [])
    (about_label,) = errors.splitlines()
    assert about_label.startswith("note: Noted depends on the label spot of a Pod")


def test_a_new_package_requires_the_host_api_of_this_release(plugins: Plugins) -> None:
    plugins("new", "least-filter", "--hook", "filter")
    shown = json.loads(plugins("info", "kruntimes-least-filter", "-o", "json")[1])
    assert shown["hostAPI"] == f">={HOST_API},<2"
    assert shown["hooks"] == [
        {"hook": "filter", "dependsOn": ["pod", "labels"], "called": "when what it reads is new"}
    ]


def test_one_point_of_a_new_scorer_outweighs_the_load(plugins: Plugins) -> None:
    plugins("new", "slight", "--hook", "score")
    template = Path("kruntimes-slight/src/kruntimes_slight/__init__.py").read_text()
    Path("slight.py").write_text(template.replace("return 100 if", "return 1 if"))
    registry = PluginRegistry((), [PluginFile.read("slight.py")])
    cluster = Cluster()
    cluster.enable(registry.load("Slight").value)
    cluster.pods("py-0", "py-1", runs=4)
    cluster.running("first", on="py-1", labels={"dataset": "sales"})
    run = cluster.place("a", labels={"dataset": "sales"})
    assert (run.scores["Slight"], run.pod) == ({"py-0": 0, "py-1": 1}, "py-1")


def test_a_new_queue_key_says_that_keys_do_not_age(plugins: Plugins) -> None:
    plugins("new", "aging", "--hook", "queue_key")
    assert "key is computed once" in Path("kruntimes-aging/src/kruntimes_aging/__init__.py").read_text()


def test_info_shows_what_a_plugin_watches(plugins: Plugins) -> None:
    plugins("new", "shown-watch", "--hook", "watch")
    assert json.loads(plugins("info", "kruntimes-shown-watch", "-o", "json")[1])["watches"] == [
        {"name": "gpus", "resource": "nodes", "version": "v1", "namespace": None, "selector": ""}
    ]
    assert "gpus nodes v1" in " ".join(plugins("info", "kruntimes-shown-watch")[1].split())
    assert "Watches:" not in plugins("info", "rule.py")[1]
    Path("later.py").write_text(RULE.replace("pod, run", "pod, watched"))
    assert "what its constructor sets" in plugins("info", "later.py")[1]


@pytest.mark.slow
def test_the_tests_of_new_packages_pass_inside_another_project(plugins: Plugins, tmp_path: Path) -> None:
    Path("conftest.py").write_text("raise SystemExit('the conftest.py of the parent')")
    Path("pyproject.toml").write_text("[tool.pytest.ini_options]\naddopts = '--of-the-parent'")
    for hook in HOOKS:
        plugins("new", f"my-{hook}", "--hook", hook)
    # The filter's tests must pass after its author has changed the limit.
    rule = Path("kruntimes-my-filter/src/kruntimes_my_filter/__init__.py")
    rule.write_text(rule.read_text().replace("MAX_RUNS_PER_POD = 1", "MAX_RUNS_PER_POD = 3"))
    first, *others = sorted(tmp_path.glob("kruntimes-*"))
    for package in (first, *others):
        (wheel,) = WheelBuilder(str(package)).build(directory=str(tmp_path / "dist"), versions=["standard"])
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall("site")
    # One start of pytest for all: the packages have the same settings.
    for test in (test for package in others for test in package.glob("tests/*.py")):
        test.rename(first / "tests" / test.name)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-v", "-W", "error"],
        cwd=first,
        env={**os.environ, "PYTHONPATH": str(tmp_path / "site"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "= 166 passed in " in done.stdout, done.stdout + done.stderr
    assert done.stdout.partition("::")[2].startswith("test_the_host_lists_it PASSED")


@pytest.mark.parametrize(
    ("name", "folder"),
    [
        ("K8sZone", "k8s-zone"),
        ("SpareGPUs", "spare-gpus"),
        ("IPv6Only", "ipv6-only"),
        ("GPULast", "gpu-last"),
    ],
)
def test_new_keeps_an_abbreviation_in_one_piece(plugins: Plugins, name: str, folder: str) -> None:
    _, out, _ = plugins("new", name)
    assert f"the plugin {name} in kruntimes-{folder}:" in out


@pytest.mark.parametrize(
    ("files", "on_path", "has_pip", "steps"),
    [
        ("env/bin/pip", "env/bin", True, "pip install|python|kruntimes"),
        ("other/pip", "other", True, "{bin}/python -m pip install|{bin}/python|{bin}/kruntimes"),
        ("other/pip", "other", False, "pip --python {bin}/python install|{bin}/python|{bin}/kruntimes"),
        ("links/uv", "links", False, "uv pip install --python {bin}/python|{bin}/python|kruntimes"),
        ("env/pipx_metadata.json", "links", False, "pipx runpip env install|{bin}/python|kruntimes"),
    ],
    ids=["activated", "not activated", "without pip", "uv tool", "pipx"],
)
def test_new_prints_steps_that_reach_its_own_environment(
    plugins, tmp_path, monkeypatch, files, on_path, has_pip, steps
) -> None:
    for name in ("env/bin/python", "env/bin/kruntimes", "links/python", files):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch(0o755)
    (tmp_path / "links/kruntimes").symlink_to(tmp_path / "env/bin/kruntimes")
    monkeypatch.setenv("PATH", str(tmp_path / on_path))
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "env"))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "env/bin/python"))
    monkeypatch.setitem(sys.modules, "pip", pytest if has_pip else None)
    install, python, kruntimes = steps.format(bin=tmp_path / "env/bin").split("|")
    out = plugins("new", "reached", "--hook", "watch")[1]
    assert f"  {install} -e '.[test]'\n  {python} -m pytest\n  {kruntimes} plugins check .\n" in out
    assert out.endswith(f"  {kruntimes} config rbac\n")
    assert str(tmp_path) not in Path("kruntimes-reached/README.md").read_text()


@pytest.mark.heavy
def test_new_and_check_name_the_permission_of_a_watch_and_their_command_prints_it(plugins, capsys) -> None:
    def said(*words):
        assert main(list(words)) == 0
        return "".join(capsys.readouterr())

    assert "config rbac" not in said("plugins", "new", "plain") + said("plugins", "check", "kruntimes-plain")
    assert "kruntimes config rbac" in said("plugins", "new", "gpu-node", "--hook", "watch")
    assert "kruntimes config rbac" in Path("kruntimes-gpu-node/README.md").read_text()
    note = said("plugins", "check", "kruntimes-gpu-node/src/kruntimes_gpu_node/__init__.py")
    assert "GpuNode watches nodes" in note
    command = note.split("`kruntimes ")[-1].partition("`")[0]
    assert "resource: nodes" in said(*command.split())
