"""What plugins print, log and warn never gets into the output of a command, and says who it is from."""

import json
import os
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

import needs
from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.testing import pod_object, run_object
from realcluster.scheduler import SchedulerProcess
from tests.cli.plugin_folder import COMMAND, Completed, PluginFolder, run_together

PRELUDE = """
import ctypes, io, logging, os, subprocess, sys, threading, warnings

log = logging.getLogger("acme")

def elsewhere():
    helper = threading.Thread(target=print, args=("said",))
    helper.start()
    helper.join()

class Silent(Exception):
    def __str__(self):
        raise ValueError("no text")

"""


@dataclass(frozen=True)
class Kind:
    """What a plugin does, where, and the line on standard error."""

    place: str
    statement: str
    line: str


FROM = "info from {module}.{function} (plugin Speaker of acme 1.0): said"
SPEAKING = {
    "print at import": Kind("at_import", "print('said')", FROM.replace("{function}", "<module>")),
    "print in the constructor": Kind(
        "in_constructor", "print('said')", FROM.replace("{function}", "Speaker.__init__")
    ),
    "print in a hook": Kind("in_hook", "print('said')", FROM.replace("{function}", "Speaker.filter")),
    "print without a line feed": Kind("in_constructor", "print('said', end='')", "said"),
    "print on a thread": Kind("in_hook", "elsewhere()", "said"),
    "print bytes": Kind("in_hook", "sys.stdout.buffer.write(b'said\\n'); sys.stdout.buffer.flush()", "said"),
    "the stream of the start": Kind(
        "at_import", "sys.__stdout__.write('said\\n'); sys.__stdout__.flush()", "said"
    ),
    "another stream": Kind(
        "at_import", "sys.stdout = open(1, 'w', closefd=False); print('said', flush=True)", "said"
    ),
    "a stream that fails": Kind("at_import", "sys.stdout = None; os.write(2, b'said\\n')", "said"),
    "a closed stream": Kind("at_import", "sys.stdout.close(); os.write(2, b'said\\n')", "said"),
    "print to standard error": Kind(
        "in_constructor", "print('said', file=sys.stderr)", FROM.replace("{function}", "Speaker.__init__")
    ),
    "a reconfigured stream": Kind(
        "at_import",
        "sys.stdout.reconfigure(line_buffering=True); print('said')",
        FROM.replace("{function}", "<module>"),
    ),
    "the descriptor": Kind("in_hook", "os.write(1, b'said\\n')", "said"),
    "a library in C": Kind(
        "in_constructor", "libc = ctypes.CDLL(None); libc.puts(b'said'); libc.fflush(None)", "said"
    ),
    "a child": Kind("in_constructor", "subprocess.run(['echo', 'said'], check=True)", "said"),
    "a record": Kind("in_hook", "log.warning('%s', 'said')", "warning from acme: said"),
    "a record with a fault": Kind(
        "in_constructor", "log.error('said %d', 'x')", "error from acme: said %d (TypeError in its arguments)"
    ),
    "an error in a record": Kind(
        "in_constructor",
        "log.error('said', exc_info=ValueError('no'))",
        "error from acme: said (ValueError: no)",
    ),
    "a record that is no text": Kind(
        "in_hook", "log.warning(Silent())", "warning from acme: a record (ValueError in its arguments)"
    ),
    "an error that has no text": Kind(
        "in_constructor",
        "log.error('said', exc_info=Silent())",
        "error from acme: said (Silent: its message cannot be read)",
    ),
    "a record of the root": Kind("at_import", "logging.critical('said')", "critical from root: said"),
    "a warning": Kind(
        "in_constructor",
        "warnings.warn_explicit('said', UserWarning, 'acme.py', 7)",
        "warning from py.warnings: acme.py:7: UserWarning: said",
    ),
}
COMMANDS = {
    "plan -o json": ("plan", "-f", "{cluster}", "-o", "json"),
    "plugins list -o json": ("plugins", "list", "-o", "json"),
    "config show -o json": ("config", "show", "-o", "json"),
    "config schema": ("config", "schema"),
    "dev -o json": ("dev", "--runs=1", "--duration=10ms", "--exit-when-done", "-o", "json"),
}


def install(folder: Path, kind: Kind) -> tuple[PluginFolder, str]:
    folder.mkdir(exist_ok=True)
    site = PluginFolder(folder / "site")
    module = site.install_acting("Speaker", kind.place, kind.statement, PRELUDE)
    return site, kind.line.replace("{module}", module)


def all_of(kinds: Sequence[str], place: str) -> Kind:
    """One plugin that prints in several ways, which saves starting a process for each."""
    return Kind(place, "; ".join(SPEAKING[kind].statement for kind in kinds), "")


def cluster_file(folder: Path) -> Path:
    file = folder / "cluster.yaml"
    file.write_text(yaml.safe_dump_all([pod_object(), run_object("r1")]))
    return file


def folder_of(folder: Path, kind: str) -> Path:
    return folder / kind.replace(" ", "_")


@pytest.fixture(scope="module")
def planned(tmp_path_factory: pytest.TempPathFactory) -> tuple[Mapping[str, Completed], Mapping[str, str]]:
    """The result of a plan with each kind of plugin, and the line expected on standard error."""
    folder = tmp_path_factory.mktemp("said")
    installed = {name: install(folder_of(folder, name), kind) for name, kind in SPEAKING.items()}
    sites = {name: site for name, (site, _) in installed.items()}
    lines = {name: line for name, (_, line) in installed.items()}
    return run_together(sites, "plan", "-f", cluster_file(folder), "-o", "name"), lines


@pytest.mark.parametrize("kind", SPEAKING)
def test_plugin_output_goes_to_standard_error_and_not_into_the_commands_output(
    planned: tuple[Mapping[str, Completed], Mapping[str, str]], kind: str
) -> None:
    ended, line = planned[0][kind], planned[1][kind]
    assert (ended.returncode, ended.stdout) == (0, "run.kruntimes.io/r1 -n team-a\n")
    assert ended.stderr.splitlines() == [line]


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_writes_valid_json_while_a_plugin_prints(tmp_path: Path, command: str) -> None:
    arguments = [one.format(cluster=cluster_file(tmp_path)) for one in COMMANDS[command]]
    kinds = ("print at import", "the descriptor", "a child", "another stream")
    ended = install(tmp_path, all_of(kinds, "at_import"))[0].run(*arguments)
    assert ended.returncode == 0, ended
    assert json.loads(ended.stdout)
    assert ended.stderr.count("said") == len(kinds)


@pytest.mark.parametrize(
    "redirected", ["2>&-", pytest.param("2>/dev/full", marks=needs.DEV_FULL), "2>&- <&-", "2>/dev/null"]
)
def test_the_output_is_intact_if_standard_error_is_closed_or_full(tmp_path: Path, redirected: str) -> None:
    kinds = ["print in a hook", "a record"]
    if "full" not in redirected:  # where these fail by themselves
        kinds += ["the descriptor", "a child"]
    site, _ = install(tmp_path, all_of(kinds, "in_hook"))
    ended = subprocess.run(
        [
            "/bin/sh",
            "-c",
            f"{shlex.quote(str(COMMAND))} plan -f {cluster_file(tmp_path)} -o name {redirected}",
        ],
        env={**os.environ, "PYTHONPATH": str(site.root)},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
        timeout=50,
    )
    assert (ended.returncode, ended.stdout) == (0, "run.kruntimes.io/r1 -n team-a\n")


@pytest.mark.parametrize("redirected", [">&-", ">&- 2>&-", ">&- <&-"])
def test_plugin_output_does_not_reach_a_file_opened_while_standard_output_is_closed(
    tmp_path: Path, redirected: str
) -> None:
    opens = "opened = open(__file__ + '.opened', 'w'); os.write(1, b'said')"
    site, _ = install(tmp_path, Kind("at_import", opens, "said"))
    arguments = f"{shlex.quote(str(COMMAND))} plan -f {cluster_file(tmp_path)} {redirected}"
    environment = {**os.environ, "PYTHONPATH": str(site.root)}
    ended = subprocess.run(
        ["/bin/sh", "-c", arguments], env=environment, stderr=subprocess.PIPE, check=False, timeout=50
    )
    (opened,) = site.root.glob("*.opened")
    assert (ended.returncode, opened.read_text()) == (0, "")


BREAKING = {
    "closed": "sys.stderr.close(); sys.__stderr__.close()",
    "closed and used": "sys.stdout.close(); sys.stdout.isatty()",
    "opened again and closed": "os.fdopen(sys.stdout.fileno(), 'w').close()",
    "muted": "os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())",
    "replaced": "sys.stderr = None",
    "deleted": "del sys.stderr, sys.stdout",
    "wrapped and closed": "io.TextIOWrapper(sys.stdout.detach()).close(); sys.stderr.buffer.close()",
    "flooded": "threading.Thread(target=lambda: [print('x') for _ in iter(int, 1)], daemon=True).start()",
}


def test_a_plugin_that_breaks_the_standard_streams_does_not_affect_the_commands_output(
    tmp_path: Path,
) -> None:
    sites = {
        name: install(folder_of(tmp_path, name), Kind("in_hook", statement, ""))[0]
        for name, statement in BREAKING.items()
    }
    for name, ended in run_together(sites, "plan", "-f", cluster_file(tmp_path)).items():
        first_words = [line.split()[0] for line in ended.stdout.splitlines()]
        assert (ended.returncode, first_words) == (0, ["RUN", "r1"]), (name, ended.stderr[-500:])
        assert "1 Run: 1 Scheduled" in ended.stderr, name


def test_a_plugin_that_closes_all_descriptors_ends_the_command_with_one_line(tmp_path: Path) -> None:
    site, _ = install(tmp_path, Kind("in_hook", "os.closerange(3, 100)", ""))
    (ended,) = run_together({"": site}, "plan", "-f", cluster_file(tmp_path)).values()
    assert ended.returncode == 2
    assert ended.stderr == "error: cannot read input or write output: bad file descriptor\n"


def test_a_fork_does_not_keep_the_reader_of_the_output_waiting(tmp_path: Path) -> None:
    # The fork lives until its standard input ends, which is after the output was read to its end.
    site, _ = install(tmp_path, Kind("at_import", "os.fork() or (os.read(0, 1), os._exit(0))", ""))
    with subprocess.Popen(
        [COMMAND, "plan", "-f", cluster_file(tmp_path), "-o", "name"],
        env={**os.environ, "PYTHONPATH": str(site.root)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as command:
        assert command.stdout is not None
        assert command.stdout.read() == b"run.kruntimes.io/r1 -n team-a\n"


SILENCING = {
    "disable": "logging.disable(logging.CRITICAL)",
    "another configuration": "logging.basicConfig(force=True, level=60)",
    "no handlers": "logging.getLogger().handlers.clear()",
    "existing loggers disabled": "from logging import config; config.dictConfig({'version': 1})",
}
CONSTRUCTOR = "Speaker.__init__ (plugin Speaker of acme 1.0)"
# Statements of a constructor, with the level and the logger of what each says.
LOGGED = {
    "print('said')": ("info", CONSTRUCTOR),
    "print('said', file=sys.stderr)": ("info", CONSTRUCTOR),
    "log.info('said')": ("info", "acme"),
    "log.debug('never said'); log.error('said')": ("error", "acme"),
}


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with embedded_place() as place:
        yield place.kubeconfig_of(ADMINISTRATOR, tmp_path_factory.mktemp("cluster"))


def lines_of_a_scheduler(
    folder: Path, kubeconfig: Path, kind: Kind, patch: pytest.MonkeyPatch
) -> list[dict[str, Any]]:
    patch.setenv("PYTHONPATH", str(install(folder, kind)[0].root))
    addresses = ("--metrics-bind-address=0", "--health-probe-bind-address=0")
    scheduler = SchedulerProcess([f"--kubeconfig={kubeconfig}", *addresses])
    try:
        scheduler.says("deciding")
        assert scheduler.stop() == 0
        return scheduler.all_lines()
    finally:
        scheduler.kill()


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        (Kind("in_constructor", "; ".join(LOGGED), ""), list(LOGGED.values())),
        (SPEAKING["a record of the root"], [("error", "root")]),
    ],
    ids=["in the constructor", "at import"],
)
def test_the_schedulers_log_has_plugin_output_with_its_logger_and_level(
    tmp_path: Path,
    kubeconfig: Path,
    monkeypatch: pytest.MonkeyPatch,
    kind: Kind,
    expected: list[tuple[str, str]],
) -> None:
    lines = lines_of_a_scheduler(tmp_path, kubeconfig, kind, monkeypatch)
    assert [line for line in lines if "level" not in line] == [], "no JSON: said beside the log"
    said = [
        (line["level"], line["logger"].partition(".")[2] or line["logger"])
        for line in lines
        if line["message"] == "said"
    ]
    assert said == expected


def test_a_scheduler_loses_no_line_of_a_fork_a_failed_thread_or_a_talkative_logger(
    tmp_path: Path, kubeconfig: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    statements = (
        "os.waitpid(os.fork() or (log.error('of a fork'), os._exit(0)), 0)",
        "log.setLevel('DEBUG'); [log.debug('unsaid') for _ in range(1000)]",
        "helper = threading.Thread(target=lambda: dict()['x'], name='refresh')",
        "helper.start(); helper.join()",
    )
    kind = Kind("in_constructor", "; ".join(statements), "")
    lines = lines_of_a_scheduler(tmp_path, kubeconfig, kind, monkeypatch)
    said = [(line.get("level"), line.get("logger"), line["message"].strip()) for line in lines]
    assert (None, None, "error from acme: of a fork") in said
    assert ("error", "thread refresh", "KeyError: 'x'") in said


def test_a_plugin_that_silences_logging_silences_nothing_of_the_scheduler(
    tmp_path: Path, kubeconfig: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kind = Kind("in_constructor", "; ".join(SILENCING.values()), "")
    said = [line["message"] for line in lines_of_a_scheduler(tmp_path, kubeconfig, kind, monkeypatch)]
    assert {"started", "deciding", "stopped"} <= set(said)
