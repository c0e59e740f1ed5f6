"""A plugin that changes process-wide state does not change what the scheduler does."""

import signal
import stat
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
import yaml

from devcluster import running
from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.testing import pod_object, run_object
from realcluster.scheduler import SchedulerProcess
from tests.cli.plugin_folder import PLACES, PluginFolder, run_command, run_together

PLUGIN = """
import asyncio, decimal, faulthandler, locale, os, resource, signal, sys, tempfile, time, warnings

def set_policy():
    with warnings.catch_warnings(action="ignore"):  # policies are deprecated, but libraries still set them
        class Policy(asyncio.DefaultEventLoopPolicy):
            def new_event_loop(self):
                raise RuntimeError("no loop")

        asyncio.set_event_loop_policy(Policy())

def new_folder():
    os.chmod(folder := tempfile.mkdtemp(), 0o700)  # under the strict umask, only root could use it
    return folder

def vendor(*modules):
    folder = new_folder()
    for module in modules:
        with open(folder + "/" + module + ".py", "w") as file:
            file.write("raise ImportError('of another version')")
    sys.path.insert(0, folder)

def change():
    {change}

{at_import}

class {{name}}:
    on_by_default = True
    reasons = {{"Full": "a slot"}}

    def __init__(self):
        {in_constructor}

    @hookimpl
    def filter(self, pod):
        {in_hook}
        if pod.name == "py-1":
            return Reject("Full")
"""
CHANGES = {
    "the working directory": "os.chdir('/')",
    "a working directory that is gone": "os.chdir(new_folder()); os.rmdir(os.getcwd())",
    "no environment": "os.environ.clear()",
    "another environment": (
        "os.environ.update(dict.fromkeys(['HOME', 'KUBECONFIG', 'TMPDIR', 'SSL_CERT_FILE', 'SSL_CERT_DIR',"
        " 'XDG_CACHE_HOME', 'XDG_RUNTIME_DIR', 'SSLKEYLOGFILE'], '/none/of/ours'),"
        " HTTP_PROXY='http://127.0.0.1:9', http_proxy='http://127.0.0.1:9', NO_PROXY='', POD_NAMESPACE='?',"
        " KUBERNETES_SERVICE_HOST='127.0.0.1', KUBERNETES_SERVICE_PORT='9')"
    ),
    "the time zone": "os.environ['TZ'] = 'UTC-5:45'; time.tzset()",
    "the locale": "locale.setlocale(locale.LC_ALL, 'C')",
    "no umask": "os.umask(0)",
    "a strict umask": "os.umask(0o777)",
    "the recursion limit": "sys.setrecursionlimit(10 ** 6)",
    "the search path": "vendor('aiohttp', 'jinja2', 'kubernetes', 'rich', 'yaml')",
    "no search path": "sys.path.clear()",
    "the filters of warnings": "warnings.simplefilter('error')",
    "the precision of decimals": "decimal.DefaultContext.prec = decimal.getcontext().prec = 1",
    "the kind of event loop": "set_policy()",
    "what a signal does": "faulthandler.register(signal.SIGTERM, os.open('/dev/null', 1), chain=False)",
    "nothing": "pass",
}
OF_FOLDERS = ("the working directory", "a working directory that is gone")
OF_VARIABLES = ("no environment", "another environment")
OF_SCHEDULERS = (
    *OF_FOLDERS,
    *OF_VARIABLES,
    "the locale",
    "the search path",
    "the filters of warnings",
    "the kind of event loop",
    "what a signal does",
)
ALL = "; ".join(change for name, change in CHANGES.items() if name != "what a signal does")


def install(folder: Path, place: str, change: str) -> PluginFolder:
    site = PluginFolder(folder / "site")
    places = dict.fromkeys(PLACES, "pass") | {place: "change()"}
    site.install("acme", {"Changer": PLUGIN.format(change=change, **places)})
    return site


@pytest.fixture(autouse=True)
def _in_a_folder_with_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """All paths are relative."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "cluster.yaml").write_text(
        yaml.safe_dump_all([pod_object("py-0"), pod_object("py-1"), run_object("r-ü"), run_object("r2")])
    )
    (tmp_path / "config.yaml").write_text("backoff: {initialSeconds: 2}\n")


# A plan


@pytest.mark.parametrize(
    ("place", "form", "names"),
    [
        ("in_constructor", "json", list(CHANGES)),
        # Each change alone in one place, and all of them together in the others.
        ("in_constructor", "table", []),
        ("at_import", "json", []),
        ("in_hook", "json", []),
    ],
)
def test_a_plan_is_the_same_whatever_process_state_a_plugin_changes(
    tmp_path: Path, place: str, form: str, names: Sequence[str]
) -> None:
    sites = {}
    changes = {name: CHANGES[name] for name in names}
    for name, change in {**changes, "all of that": ALL, "nothing": "pass"}.items():
        (folder := tmp_path / name.replace(" ", "_")).mkdir()
        sites[name] = install(folder, place, change)
    options = ("--config=config.yaml", "--explain", "-o", form)
    plans = run_together(sites, "plan", "-f", "cluster.yaml", *options)
    shown = {name: (plan.returncode, plan.stdout, plan.stderr) for name, plan in plans.items()}
    expected = shown["nothing"]
    assert (expected[0], "py-0" in expected[1]) == (0, True)
    assert {name: one for name, one in shown.items() if one != expected} == {}


@pytest.mark.parametrize("place", ["at_import", "in_constructor"])
def test_a_deeply_nested_manifest_gives_an_error_even_if_a_plugin_raises_the_recursion_limit(
    tmp_path: Path, place: str
) -> None:
    """Manifests are read with Python's default recursion limit. A higher one would crash the interpreter."""
    site = install(tmp_path, place, CHANGES["the recursion limit"])
    (tmp_path / "deep.json").write_text("[" * 200_000)
    shown = site.plan("-f", "deep.json")
    assert (shown.returncode, shown.stdout) == (2, "")
    assert shown.stderr == "error: deep.json: this is not valid JSON: nested too deeply\n"


WARNER = """
class {name}:
    def __init__(self):
        import warnings
        warnings.warn("old", DeprecationWarning)

    @hookimpl
    def filter(self, pod):
        return None
"""


@pytest.mark.parametrize("place", ["at_import", "in_constructor"])
@pytest.mark.parametrize(
    "filters", ["simplefilter('error')", "filterwarnings('error', '', DeprecationWarning)"]
)
def test_a_plugin_that_turns_warnings_into_errors_does_not_break_other_plugins(
    tmp_path: Path, place: str, filters: str
) -> None:
    site = install(tmp_path, place, f"warnings.{filters}")
    site.install("later", {"Warner": WARNER})
    shown = site.plan("-f", "cluster.yaml", "-o", "name")
    assert (shown.returncode, len(shown.stdout.splitlines())) == (0, 2)


# A development cluster


@pytest.mark.parametrize(
    ("change", "given"),
    [
        # A relative path depends on the working directory, and the default one on the environment.
        *((change, True) for change in (*OF_FOLDERS, "no umask", "the kind of event loop", "all")),
        *((change, False) for change in (*OF_VARIABLES, "a strict umask", "what a signal does", "all")),
    ],
)
def test_the_kubeconfig_of_dev_keeps_its_path_and_private_mode_whatever_a_plugin_changes(
    tmp_path: Path, change: str, given: bool
) -> None:
    site = install(tmp_path, "in_constructor", CHANGES.get(change, ALL))
    home = tmp_path / "home"
    home.mkdir()
    arguments = ["--kubeconfig-out=made/here/config"] if given else []
    with running(home, *arguments, PYTHONPATH=str(site.root)) as dev:
        dev.url()
        (file,) = (path for path in [*tmp_path.glob("made/here/*"), *home.rglob("*")] if path.is_file())
        assert file.parent == (tmp_path / "made/here" if given else home / "kruntimes")
        modes = [stat.S_IMODE(path.stat().st_mode) for path in (file, file.parent)]
        assert modes == [0o600, 0o700]
        assert dev.end(signal.SIGTERM) == 0
        assert dev.errors.whole() == ""
    assert not file.exists()


# A scheduler


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with embedded_place() as place:
        yield place.kubeconfig_of(ADMINISTRATOR, tmp_path_factory.mktemp("cluster"))


@pytest.mark.parametrize("change", [*OF_SCHEDULERS, "all"])
def test_a_scheduler_works_reloads_and_ends(
    tmp_path: Path, kubeconfig: Path, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    site = install(tmp_path, "in_constructor", CHANGES.get(change, ALL))
    (tmp_path / "kubeconfig").write_text(kubeconfig.read_text())
    monkeypatch.setenv("PYTHONPATH", str(site.root))
    monkeypatch.setenv("KUBECONFIG", "kubeconfig")
    monkeypatch.setenv("POD_NAMESPACE", "default")
    addresses = ("--metrics-bind-address=0", "--health-probe-bind-address=0")
    scheduler = SchedulerProcess(["--leader-elect", "--config=config.yaml", *addresses])
    try:
        scheduler.says("deciding")
        (tmp_path / "config.yaml").write_text("plugins: {disabled: [LeastLoaded]}\n")
        scheduler.send(signal.SIGHUP)
        scheduler.says("the configuration was reloaded")
        assert scheduler.stop() == 0
        lines = scheduler.all_lines()
    finally:
        scheduler.kill()
    assert [line for line in lines if line.get("level") != "info"] == []
    assert all(line["time"].endswith("Z") for line in lines)


# Greenlets, which the scheduler cannot undo


GEVENT = "import gevent.monkey; gevent.monkey.patch_all()"
GREENLETS = "Python's threads were replaced by greenlets"


def green_plugin(at_import: str = GEVENT, in_hook: str = "pass") -> str:
    """Write a plugin file that replaces the threads, and return the option that loads it."""
    hook = f"from kruntimes_core import hookimpl\n@hookimpl\ndef filter(pod):\n    {in_hook}\n"
    Path("green.py").write_text(f"{at_import}\n{hook}")
    return "--plugin=green.py"


def test_only_the_plugin_that_replaces_threads_is_refused(tmp_path: Path) -> None:
    site = PluginFolder(tmp_path / "site")
    innocent = PLUGIN.format(change="pass", **dict.fromkeys(PLACES, "pass"))
    site.install("acme", {"Earlier": innocent, "Later": innocent})
    plan = site.run("plan", "-f", "cluster.yaml", green_plugin())
    assert plan.returncode == 2
    assert "cannot load plugin Green" in plan.stderr
    assert plan.stderr.count(GREENLETS) == 1


def test_an_import_that_fails_after_replacing_threads_names_that_cause(tmp_path: Path) -> None:
    plan = install(tmp_path, "at_import", f"{GEVENT}; 1 / 0").run("plan", "-f", "cluster.yaml")
    assert plan.returncode == 2
    assert GREENLETS in plan.stderr


def test_a_broken_plugin_that_is_off_by_default_stops_nothing_although_it_patches_threads(
    tmp_path: Path,
) -> None:
    # The real gevent would break the import itself, before the class can be read.
    source = """
    import _thread, functools
    _thread.get_ident = functools.partial(_thread.get_ident)

    class Unused:
        on_by_default = False

        @hookimpl
        def filter(self, no_such_parameter): ...
    """
    site = PluginFolder(tmp_path / "site")
    site.install("acme", {"Unused": source})
    assert site.run("plan", "-f", "cluster.yaml").returncode == 0


def test_after_a_timeout_beside_greenlets_the_scheduler_exits_instead_of_freezing() -> None:
    spinning = green_plugin("", f"{GEVENT}\n    while True: pass")
    ended = run_command("dev", "--runs=1", "--no-table", "--kubeconfig-out=kubeconfig", spinning)
    assert ended.returncode == 2
    assert f"error: {GREENLETS}" in ended.stderr
