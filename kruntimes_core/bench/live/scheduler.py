"""Builds the command of the measured scheduler, runs its process, and reads what the process uses."""

import asyncio
import errno
import json
import os
import re
import shlex
import shutil
import signal
import socket
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kruntimes_core.cluster.client.child_process import killed_if_we_die
from kruntimes_core.framework.configuration import (
    build_profiles,
    configuration_or_values_from,
    configuration_text,
)
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, load_documents, read_file
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls

PLACEHOLDERS: Mapping[str, str] = {
    "kubeconfig": "the path of a kubeconfig whose current context is the measured one",
    "namespaces": "the names of the bench's namespaces, with commas",
    "port": "a free port of 127.0.0.1; each time another one",
}
"""The placeholders that a command may contain in braces."""
_PLACEHOLDER = re.compile(r"\{([a-z_-]+)\}")
_STEADY_CONFIGURATION = "heartbeatStalenessSeconds: 3600\n"
_DEFAULT_KUBECONFIG = "~/.kube/config"
_KUBECONFIG_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_STOP_SECONDS = 15.0
_TAIL_LINES = 20
_TAIL_BYTES = 16_384
_PROC = Path("/proc")
_KIB = 1024
_CPUCLOCK_SCHED = 2
"""Linux derives a process's CPU clock from its ID (clock_getcpuclockid(3)). That clock is finer than the
ticks of /proc, and includes threads that have ended.
"""


# The command


def command_of(text: str, kubeconfig: str | None, namespaces: Sequence[str]) -> list[str]:
    """Split a command line as a shell would, and fill in its placeholders.

    Raise `InputError` if it cannot be split, or if a placeholder is unknown or has no value.

    kubeconfig: the path, or None for the connection of a Pod, which needs no file.
    """
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise InputError(f"--scheduler-cmd: {error}: write it as for a shell") from error
    if not words:
        raise InputError("--scheduler-cmd is empty: write a command")
    return [
        _PLACEHOLDER.sub(lambda match: _placeholder_value(match[1], kubeconfig, namespaces), word)
        for word in words
    ]


def check_command(text: str) -> None:
    """Raise `InputError` if a command line cannot be used, without starting it."""
    program = command_of(text, "kubeconfig", ["namespace"])[0]
    if shutil.which(program) is None:
        # Report the error that starting it would give.
        number = errno.EACCES if Path(program).exists() else errno.ENOENT
        raise InputError(f"cannot start {program}: {os.strerror(number)}: correct --scheduler-cmd")


def check_configuration(path: str) -> None:
    """Raise the `InputError` that `kruntimes scheduler` would give for this configuration, if any."""
    configuration = configuration_or_values_from(path, ())
    registry = PluginRegistry()
    with closing(AttendedCalls(registry.current)) as calls:
        calls.call(lambda: build_profiles(configuration, registry))


def our_command(
    kubeconfig: str | None, namespaces: Sequence[str], config: str | None, folder: Path, *, steady: bool
) -> list[str]:
    """Build the command that runs `kruntimes scheduler` with this Python, for the bench's namespaces only.

    config: the user's file with a configuration or with the chart's values, if any.
    steady: whether to trust heartbeats for an hour. It applies only without `config`.
    """
    path = folder / "scheduler.yaml"
    configuration = configuration_or_values_from(config, ())
    if configuration.origin.key:
        # The scheduler does not read values.
        path.write_text(str(configuration_text(configuration)))
        config = str(path)
    elif config is None and steady:
        path.write_text(_STEADY_CONFIGURATION)
        config = str(path)
    return [
        # -P: measure the installed scheduler, also in the folder of another checkout.
        *(sys.executable, "-P", "-m", "kruntimes_core.cli", "scheduler"),
        *([f"--kubeconfig={kubeconfig}"] if kubeconfig is not None else []),
        *([f"--config={config}"] if config is not None else []),
        f"--namespaces={','.join(namespaces)}",
        "--metrics-bind-address=127.0.0.1:0",
        "--health-probe-bind-address=127.0.0.1:0",
    ]


def kubeconfig_for(
    path: str | None, context: str | None, environment: Mapping[str, str], folder: Path
) -> str:
    """Return the path of the scheduler's kubeconfig. Raise `InputError` if it consists of several files.

    This is the user's file, unless a context is given. It is then a copy in `folder`, with that context as
    the current one.
    """
    chosen = path or environment.get("KUBECONFIG") or _DEFAULT_KUBECONFIG
    if ":" in chosen:
        raise InputError("$KUBECONFIG names several files: name one for the scheduler with --kubeconfig FILE")
    source = Path(os.path.expanduser(chosen)).absolute()
    return str(source if context is None else _copy_kubeconfig(source, context, folder / "kubeconfig"))


def _copy_kubeconfig(source: Path, context: str, target: Path) -> Path:
    """Copy a kubeconfig with another current context, and return `target`.

    Paths in a kubeconfig are relative to its folder, so the copy gets absolute ones.
    """
    _, document = next(load_documents(read_file(source, SETTINGS_BYTES), str(source)))
    # The bench already connected with this file, so it is a valid kubeconfig.
    config: dict[str, Any] = dict(document)  # type: ignore[call-overload]
    for kind in ("cluster", "user"):
        for item in config.get(f"{kind}s") or ():
            entry = item.get(kind) or {}
            entry.update(
                {key: str(source.parent / entry[key]) for key in _KUBECONFIG_PATHS if entry.get(key)}
            )
            command = (entry.get("exec") or {}).get("command", "")
            if "/" in command:
                entry["exec"]["command"] = str(source.parent / command)
            # An issuer may accept a refresh token only once, and the next one would be lost with the copy.
            provider = entry.get("auth-provider") or {}
            provider_config = provider.get("config") or {}
            provider_config.pop("refresh-token", None)
    target.touch(mode=0o600)
    target.write_text(json.dumps({**config, "current-context": context}, default=str))
    return target


def _placeholder_value(name: str, kubeconfig: str | None, namespaces: Sequence[str]) -> str:
    if name not in PLACEHOLDERS:
        known = ", ".join(f"{{{placeholder}}}" for placeholder in PLACEHOLDERS)
        raise InputError(f"--scheduler-cmd: no such placeholder {{{name}}}: there are {known}")
    if name == "port":
        with socket.create_server(("127.0.0.1", 0)) as listening:
            return str(listening.getsockname()[1])
    if name == "namespaces":
        return ",".join(namespaces)
    if kubeconfig is None:
        raise InputError("--scheduler-cmd: {kubeconfig} has no value in a Pod: give --kubeconfig FILE")
    return kubeconfig


# The process, which starts in a session of its own and is ended with its whole process group


class SchedulerEndedError(InputError):
    """The scheduler exited before it was told to. `lines` has the end of its output."""

    def __init__(self, message: str, lines: Sequence[str]) -> None:
        super().__init__(message)
        self.lines = lines


class Running:
    """A scheduler that was started."""

    def __init__(self, process: asyncio.subprocess.Process, output: Path) -> None:
        self._process = process
        self._output = output

    def usage(self) -> ProcessUsage | None:
        """Return what the scheduler and its children have used so far, or None if that is unknown."""
        return usage_of(self._process.pid)

    async def ended(self) -> None:
        """Wait until the scheduler exits, and then raise `SchedulerEndedError`."""
        code = await self._process.wait()
        with self._output.open("rb") as file:
            file.seek(max(self._output.stat().st_size - _TAIL_BYTES, 0))
            lines = file.read().decode(errors="replace").splitlines()[-_TAIL_LINES:]
        hint = "its last lines are above" if lines else "it said nothing"
        raise SchedulerEndedError(f"the scheduler ended with {code} before it was told to: {hint}", lines)

    async def stop(self) -> None:
        """Ask the scheduler and its children to stop, and kill those that remain after a while."""
        self._signal(signal.SIGTERM)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(_STOP_SECONDS):
                    await self._process.wait()
        finally:
            self._signal(signal.SIGKILL)
            await self._process.wait()

    def _signal(self, number: signal.Signals) -> None:
        # macOS reports EPERM if the group has only processes that have exited.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, number)


@asynccontextmanager
async def running(command: Sequence[str], kubeconfig: str | None, output: Path) -> AsyncIterator[Running]:
    """Run a scheduler during the block. Raise `InputError` if the command cannot be started.

    kubeconfig: the value for its $KUBECONFIG.
    output: the file that receives its standard output and standard error.
    """
    environment = dict(os.environ)
    if kubeconfig is not None:
        environment["KUBECONFIG"] = kubeconfig
    with output.open("wb") as file:
        try:
            process = await asyncio.create_subprocess_exec(
                *command,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                env=environment,
                # Ctrl-C in the terminal is for the bench, which then ends the scheduler.
                start_new_session=True,
            )
        except OSError as error:
            raise InputError(
                f"cannot start {command[0]}: {error.strerror}: correct --scheduler-cmd"
            ) from error
    scheduler = Running(process, output)
    with ExitStack() as stack:
        try:
            stack.enter_context(killed_if_we_die(-process.pid))
            yield scheduler
        finally:
            await scheduler.stop()


# The usage of the process and its children, which is known only on Linux


@dataclass(frozen=True, slots=True)
class ProcessUsage:
    """What a process and its children have used so far."""

    processor_seconds: float
    resident_bytes: int
    peak_bytes: int
    """The sum of the processes' peak memory."""


def check_process(pid: int) -> None:
    """Raise `InputError` if no process has this ID."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError as error:
        raise InputError(
            f"--scheduler-pid {pid}: no such process on this machine: name one that runs"
        ) from error
    except PermissionError:
        # The process exists, but belongs to another user.
        return


def usage_of(pid: int) -> ProcessUsage | None:
    """Add up the usage of a process and its descendants. Return None if it cannot be read."""
    if not sys.platform.startswith("linux") or not (_PROC / str(pid)).exists():
        return None
    seconds = 0.0
    resident = 0
    peak = 0
    for process in _process_tree(pid):
        # A child may end at any moment; what it used is then added to its parent's totals.
        with suppress(OSError):
            stat = _stat(process)
            status = (_PROC / str(process) / "status").read_text()
            ended_children = (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")
            seconds += time.clock_gettime((~process << 3) | _CPUCLOCK_SCHED) + ended_children
            sizes = {key: int(size) * _KIB for key, size in re.findall(r"(VmRSS|VmHWM):\s*(\d+)", status)}
            resident += sizes.get("VmRSS", 0)
            peak += sizes.get("VmHWM", 0)
    return ProcessUsage(seconds, resident, peak)


def _process_tree(pid: int) -> list[int]:
    """Return the ID of a process, followed by those of all its descendants."""
    children: dict[int, list[int]] = {}
    for folder in _PROC.iterdir():
        if folder.name.isdigit():
            with suppress(OSError):
                child = int(folder.name)
                parent = int(_stat(child)[1])
                children.setdefault(parent, []).append(child)
    tree = [pid]
    for process in tree:
        tree += children.get(process, [])
    return tree


def _stat(pid: int) -> list[str]:
    """Read the `stat` fields of proc(5) from the third on. The name before them may have any character."""
    return (_PROC / str(pid) / "stat").read_text().rpartition(")")[2].split()
