"""Runs `kubectl port-forward` to the leader's debug port, for as long as a command needs it."""

import io
import re
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager

from kruntimes_core.cluster.client.child_process import child_process
from kruntimes_core.cluster.leader_election.leader_lookup import LeaderPod, SchedulerUnreachableError

START_SECONDS = 15.0
_LISTENING = re.compile(r"Forwarding from (127\.0\.0\.1:[0-9]+) ")
_JOIN_SECONDS = 1.0


@contextmanager
def port_forward(
    pod: LeaderPod, options: Sequence[str], environment: Mapping[str, str], local_port: int = 0
) -> Iterator[str]:
    """Forward a loopback port to the Pod's debug port, and yield the local `HOST:PORT`.

    options: additional options for kubectl.
    environment: the environment in which kubectl runs.
    local_port: the port to listen on, or 0 for any free port.
    Raises: `SchedulerUnreachableError` if kubectl cannot be started or does not begin to listen.
    """
    target = [f"--namespace={pod.namespace}", f"pod/{pod.name}", f"{local_port or ''}:{pod.debug_port}"]
    with ExitStack() as stack:
        running = stack.enter_context(ExitStack())
        try:
            process = running.enter_context(
                child_process(
                    ["kubectl", "port-forward", *options, "--address=127.0.0.1", *target],
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    env=environment,
                    errors="replace",
                )
            )
        except OSError as error:
            why = (
                "is not on the PATH" if isinstance(error, FileNotFoundError) else f"fails ({error.strerror})"
            )
            raise SchedulerUnreachableError(f"kubectl {why}: install it to reach the leader {pod}") from error
        output = _KubectlOutput(process)
        stack.callback(output.join, _JOIN_SECONDS)
        stack.callback(running.close)  # This runs before the join, so that the output ends.
        output.settled.wait(START_SECONDS)
        if not output.address:
            raise SchedulerUnreachableError(f"kubectl cannot forward to the leader {pod}: {output.problem}")
        yield output.address


class _KubectlOutput(threading.Thread):
    """A thread that finds the local address, or the error, in kubectl's output.

    It reads to the end, because kubectl prints a line for each connection and would block on a full pipe.
    """

    def __init__(self, process: subprocess.Popen[str]) -> None:
        super().__init__(name="kubectl port-forward", daemon=True)
        self._process = process
        self.settled = threading.Event()
        """Set when kubectl listens, or has ended."""
        self.address = ""
        self.problem = "it does not respond"
        self.start()

    def run(self) -> None:
        with self._process.stdout or io.StringIO() as lines:
            for line in lines:
                if listening := _LISTENING.match(line):
                    self.address = listening[1]
                    self.settled.set()
                self.problem = line.strip().removeprefix("error: ") or self.problem
        self.settled.set()
