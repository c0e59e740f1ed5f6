"""Threads and processes that a plugin leaves running are reported, and delay the exit only briefly."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.testing import pod_object, run_object
from realcluster.scheduler import SchedulerProcess
from tests.cli.plugin_folder import Completed, PluginFolder, run_together

PRELUDE = """
import atexit, multiprocessing, os, signal, threading
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

never = threading.Event()
fork = multiprocessing.get_context("fork")

def work():
    never.wait()

def thread(target, **options):
    threading.Thread(target=target, **{"daemon": False, "name": "worker"} | options).start()

def end_a_worker(number):
    worker = fork.Process(target=never.wait, args=(2,))
    worker.start()
    os.kill(worker.pid, number)
    worker.join()
    assert worker.exitcode == -number

def deaf():
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    never.wait(60)

"""


@dataclass(frozen=True)
class Kind:
    """Where a plugin starts background work, the statement that starts it, and how it is reported."""

    place: str
    statement: str
    named: str


LEFT = {
    "a thread": Kind("at_import", "thread(work)", "thread worker"),
    "a pool": Kind("in_constructor", "ThreadPoolExecutor(2, 'pool').submit(work)", "thread pool_0"),
    "a process": Kind("in_hook", "fork.Process(target=work).start()", r"process \d+ \(ForkProcess-1\)"),
    "a deaf process": Kind("in_hook", "fork.Process(target=deaf).start()", r"process \d+ \(ForkProcess-1\)"),
    "a pool of processes": Kind(
        "in_constructor",
        "ProcessPoolExecutor(1, fork).submit(work)",
        r"process \d+ \(ForkProcess-1\)",
    ),
    "an exit handler": Kind("at_import", "atexit.register(work)", ""),
    "a queue between processes": Kind(
        "in_constructor", "fork.Queue().put(bytes(10 ** 7))", "thread QueueFeederThread"
    ),
}
HARMLESS = {
    "a daemon thread": Kind("in_constructor", "thread(work, daemon=True)", ""),
    "an idle pool": Kind("in_constructor", "ThreadPoolExecutor().submit(int).result()", ""),
    "a pool that ends soon": Kind("in_hook", "ThreadPoolExecutor().submit(never.wait, 0.2)", ""),
    "an exit handler that does its work": Kind(
        "at_import", "atexit.register(lambda: open(__file__ + '.done', 'w').close())", ""
    ),
}
COMMANDS = {
    "dev": ("dev", "--runs=1", "--duration=10ms", "--exit-when-done"),
    "plugins list": ("plugins", "list"),
}
SAID = r"exiting without waiting any longer: plugins must stop what they start(?: \(still running: (.+)\))?"


def install(folder: Path, kind: Kind) -> PluginFolder:
    site = PluginFolder(folder / "site")
    site.install_acting("Leaver", kind.place, kind.statement, PRELUDE)
    return site


def cluster_file(folder: Path, *more: dict[str, object]) -> Path:
    file = folder / "cluster.yaml"
    file.write_text(yaml.safe_dump_all([pod_object(), run_object("r1"), *more]))
    return file


def sites_of(folder: Path, kinds: Iterable[str], table: Mapping[str, Kind]) -> dict[str, PluginFolder]:
    return {name: install(_made(folder / name.replace(" ", "_")), table[name]) for name in kinds}


def _made(folder: Path) -> Path:
    folder.mkdir()
    return folder


@pytest.fixture(scope="module")
def planned(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Completed]:
    """The result of a plan for each kind of work that a plugin leaves running."""
    folder = tmp_path_factory.mktemp("left")
    return run_together(sites_of(folder, LEFT, LEFT), "plan", "-f", cluster_file(folder), "-o", "name")


@pytest.mark.parametrize("kind", LEFT)
def test_plan_exits_normally_and_reports_what_a_plugin_left_running(
    planned: dict[str, Completed], kind: str
) -> None:
    ended = planned[kind]
    assert (ended.returncode, ended.stdout) == (0, "run.kruntimes.io/r1 -n team-a\n")
    (line,) = ended.stderr.splitlines()
    said = re.fullmatch(SAID, line)
    assert said is not None, line
    assert any(re.fullmatch(LEFT[kind].named, one) for one in (said[1] or "").split("; ")), line


@pytest.mark.parametrize("command", ["dev", "plugins list"])
def test_dev_and_plugins_list_exit_and_report_what_a_plugin_left_running(
    tmp_path: Path, command: str
) -> None:
    kinds = ["a thread", "a pool", "an exit handler"]
    for kind, ended in run_together(sites_of(tmp_path, kinds, LEFT), *COMMANDS[command]).items():
        assert ended.returncode == 0, (kind, ended)
        assert "1 Succeeded" in ended.stdout or "Leaver" in ended.stdout
        assert any(re.fullmatch(f"{SAID}", line) for line in ended.stderr.splitlines()), (kind, ended)


def test_leftover_work_does_not_change_exit_code_1(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, run_object("r2", runtime="none"))
    for ended in run_together(
        sites_of(tmp_path, ["a thread", "a process"], LEFT), "plan", "-f", cluster
    ).values():
        assert ended.returncode == 1
        assert re.fullmatch(SAID, ended.stderr.splitlines()[-1])


def test_background_work_that_ends_by_itself_causes_no_warning(tmp_path: Path) -> None:
    sites = sites_of(tmp_path, HARMLESS, HARMLESS)
    for kind, ended in run_together(sites, "plan", "-f", cluster_file(tmp_path)).items():
        assert (ended.returncode, ended.stderr.splitlines()) == (0, ["1 Run: 1 Scheduled"]), kind
    done = [
        path for path in sites["an exit handler that does its work"].root.iterdir() if path.suffix == ".done"
    ]
    assert len(done) == 1


def test_a_hang_in_interpreter_shutdown_ends_with_a_traceback_and_exit_code_1(tmp_path: Path) -> None:
    sooner = "from kruntimes_core.plugin_execution import process_end; process_end.LAST_RESORT_SECONDS = 3; "
    finalizer = "import signal, sys; sys.x = type('X', (), {'__del__': lambda _, f=signal.pause: f()})()"
    lock = "import re; atexit.register(lambda: re.match('(a+)+b', 'a' * 99))"
    kinds = {name: Kind("at_import", sooner + one, "") for name, one in (("del", finalizer), ("lock", lock))}
    plan = ("plan", "-f", cluster_file(tmp_path), "-o", "name")
    for kind, ended in run_together(sites_of(tmp_path, kinds, kinds), *plan).items():
        assert (ended.returncode, ended.stdout) == (1, "run.kruntimes.io/r1 -n team-a\n"), kind
        assert re.search(r'/site/\w+\.py", line \d+ in <lambda>', ended.stderr), ended.stderr


def test_a_signal_for_a_worker_ends_the_worker_and_not_the_scheduler(tmp_path: Path) -> None:
    statement = "end_a_worker(signal.SIGTERM); end_a_worker(signal.SIGHUP); fork.Pool(2).terminate()"
    site = install(tmp_path, Kind("in_hook", statement, ""))
    (ended,) = run_together({"": site}, *COMMANDS["dev"], "--pods=1").values()
    assert (ended.returncode, ended.stderr) == (0, "")


# The scheduler


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with embedded_place() as place:
        yield place.kubeconfig_of(ADMINISTRATOR, tmp_path_factory.mktemp("cluster"))


@pytest.mark.parametrize("kind", ["a thread", "a pool", "a process", "an exit handler"])
def test_a_scheduler_ends_after_sigterm(
    tmp_path: Path, kubeconfig: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    # A process is started by a constructor here: there is no Run.
    left = Kind("in_constructor", LEFT[kind].statement, LEFT[kind].named)
    monkeypatch.setenv("PYTHONPATH", str(install(tmp_path, left).root))
    addresses = ("--metrics-bind-address=0", "--health-probe-bind-address=0")
    scheduler = SchedulerProcess([f"--kubeconfig={kubeconfig}", *addresses])
    try:
        scheduler.says("deciding")
        assert scheduler.stop() == 0
        *_, stopped, last = scheduler.all_lines()
        assert (stopped["message"], last["level"]) == ("stopped", "warning")
        assert re.fullmatch(left.named, last.get("left", ""))
    finally:
        scheduler.kill()
