"""A site whose user asks the real `kruntimes why`, and pastes the commands that it prints into a shell."""

import asyncio
import os
import re
import shlex
import signal
import time
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from itertools import count, pairwise, takewhile
from pathlib import Path
from typing import Any, NamedTuple

from changes.guard_site import GuardedSite
from changes.site import Command
from changes.standin import DEPLOYMENTS, LONG
from embedded.bodies import run_body
from realcluster.assets import KUBECTL, require
from realcluster.client import RUNS, RUNTIMES, Client, Object
from realcluster.scheduler import COMMAND

PROGRAMS = ("kruntimes", "kubectl")
SANDBOX = f"{LONG}box"
_PLACES = {"--kubeconfig", "--context", "--debug-address", "--config"}
"""These options only say where to look, so they make no other kind of command."""
_DECIDED = {"assignedPod", "message"}
_POLL_SECONDS = 0.3
_PATIENCE_SECONDS = 150


def kind_of(words: list[str]) -> str:
    """Return a command's program and subcommand, and its options without their values."""
    own = list(takewhile("--".__ne__, words))
    # The second word of these subcommands says as much as the first. Otherwise it is the name of an object.
    length = 3 if own[0] == "kubectl" or own[1] == "config" else 2
    options = {word.partition("=")[0] for word in own if word.startswith("--")}
    return " ".join([*own[:length], *sorted(options - _PLACES)])


def kinds_in(line: str) -> list[str]:
    """Return the kind of a command, and that of the command after its `--` if it has one."""
    return [kind_of(shlex.split(part)) for part in line.split(" -- ")]


class Installation(NamedTuple):
    """What an operator knows about the scheduler."""

    debug_address: str
    config: Path
    plugins: Path
    """The folder in which its own plugins are installed."""


class AdvisedSite(GuardedSite):
    """Fails its sequence as soon as a Run is ended or `spec.replicas` falls. The guard need not run."""

    def __init__(self, scheduler: Installation, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.scheduler = scheduler
        self.has_quota = False
        """Whether `fill_quota` does anything."""
        self.carried_out: set[str] = set()
        """The kinds of the commands that were pasted."""
        self.quoted: list[str] = []
        """The commands that stand within the sentences of the last `why`."""
        self._sizes: dict[str, dict[int, int]] = {}
        self.spawn(self._follow_sizes())

    async def _follow_sizes(self) -> None:
        async for _, runtime in self.api.events(RUNTIMES):
            self._check_size(runtime)

    def _check_size(self, runtime: Object) -> None:
        """Compare in the order of the generations, because the watch can lag behind a read."""
        sizes = self._sizes.setdefault(runtime["metadata"]["name"], {})
        sizes[runtime["metadata"]["generation"]] = runtime["spec"]["replicas"]
        for (_, before), (_, after) in pairwise(sorted(sizes.items())):
            assert after >= before, f"spec.replicas fell from {before} to {after}"

    # What users and the cluster do

    async def submit(self, name: str, labels: Object | None = None, **spec: Any) -> None:
        await self.api.create(RUNS, run_body(name, spec=spec, labels=labels or {}))

    async def submit_until_one_waits(self, prefix: str) -> str:
        """Return a Run that waits. Earlier ones start if the scheduler has not yet seen a Pod's change."""
        numbers = count()
        while True:
            await self.submit(name := f"{prefix}-{next(numbers)}")
            while not (status := (await self.api.get(RUNS, name)).get("status", {})).keys() & _DECIDED:
                await asyncio.sleep(_POLL_SECONDS)
            if not status.get("assignedPod"):
                return name

    async def until_started(self, run: str) -> None:
        await self.until(lambda: run in {*self.platform.running, *self.platform.succeeded}, f"{run} to start")

    async def open_function(self, slots: int = 1) -> None:
        """Start a sandbox that is a function without a timeout. `close_sandbox("box", ...)` ends it."""
        mode, resources = {"function": {"handler": "m.serve"}}, {"requests": {"runs": str(slots)}}
        await self.submit(SANDBOX, {"sandbox": "box"}, mode=mode, resources=resources)
        await self.until_started(SANDBOX)

    async def fill_quota(self) -> None:
        """Allow no further Pod, if this site is to have a quota."""
        if self.has_quota:
            await self.set_quota(len(self.platform.pods))

    async def until_quota_refuses(self, runtime: str = "py") -> None:
        while "exceeded quota" not in str(await self.api.get(DEPLOYMENTS, f"runtime-{runtime}")):
            await asyncio.sleep(_POLL_SECONDS)

    async def raise_quota(self) -> None:
        """Wait until the quota has refused a Pod, and then make room. Without a quota, do nothing."""
        if self.has_quota:
            await self.until_quota_refuses()
            await self.set_quota(20)
            self.spawn(self._keep_retrying())

    async def _keep_retrying(self) -> None:
        while True:
            await self._wake_replica_sets()
            await asyncio.sleep(1)

    # The advice

    async def _until_summary_has(self, run: str, sign: str) -> None:
        """Read the scheduler's page, which costs far less than starting `why` again and again."""
        scheduler = Client(f"http://{self.scheduler.debug_address}")
        ask = partial(
            scheduler.request, "GET", "/answer", query={"namespace": self.api.namespace, "run": run}
        )
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while (page := await asyncio.to_thread(ask)).status != 200 or sign not in page.body["summary"]:
            assert time.monotonic() < deadline, f"waited in vain for {sign!r} in {page.body}"
            await asyncio.sleep(_POLL_SECONDS)

    async def why(self, run: str, sign: str, *options: str, with_plugins: bool = True) -> list[str]:
        """Return the commands that `why` prints, once the scheduler's summary of the Run contains `sign`."""
        await self._until_summary_has(run, sign)
        cluster = [
            f"--kubeconfig={self.cluster.kubeconfig}",
            f"--debug-address={self.scheduler.debug_address}",
        ]
        line = shlex.join(["kruntimes", "why", run, "-n", self.api.namespace, *cluster, *options])
        command = await self._shell(line if with_plugins else f"PYTHONPATH= {line}")
        assert command.code == 1
        self.quoted = re.findall(r"`(kubectl [^`]+)`", " ".join(command.output.split()))
        # A sentence that was wrapped can also begin with the name of a program, but it is indented less.
        return [
            one.strip() for one in command.lines if one.startswith(6 * " ") and one.split()[0] in PROGRAMS
        ]

    async def paste(
        self, line: str, meanwhile: Callable[[Command], Awaitable[None]] | None = None
    ) -> Command:
        """Carry out a command, and return when the controllers have seen what it did."""
        self.carried_out |= {*kinds_in(line)}
        command = await self._shell(line, meanwhile)
        self._check_size(await self.api.get(RUNTIMES, "py"))
        await self.until_deployed()
        return command

    async def _shell(
        self, line: str, meanwhile: Callable[[Command], Awaitable[None]] | None = None
    ) -> Command:
        """The server refuses the user of the default kubeconfig, so a command without the option fails."""
        self.note(f"$ {line}")
        path = [str(Path(COMMAND).parent), str(require(KUBECTL).parent), os.environ["PATH"]]
        variables = {
            "PATH": os.pathsep.join(path),
            "PYTHONPATH": str(self.scheduler.plugins),
            "KUBECONFIG": str(self.cluster.kubeconfig_of("unknown", self.folder)),
            "KUBECACHEDIR": str(self.folder.parent / "kubectl"),
        }
        process = await asyncio.create_subprocess_shell(
            line,
            env=os.environ | variables,
            stdin=DEVNULL,
            stdout=PIPE,
            stderr=STDOUT,
            start_new_session=True,
        )
        command = Command(process, None, {*self.platform.pods})
        if meanwhile:
            self.spawn(meanwhile(command))
        await self._follow(command)
        assert "Traceback" not in command.output
        return command

    def send(self, command: Command, number: signal.Signals) -> None:
        """Signal the shell together with the programs that it has started."""
        with suppress(ProcessLookupError):
            os.killpg(command.process.pid, number)
