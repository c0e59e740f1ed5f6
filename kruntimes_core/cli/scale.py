"""`kruntimes scale`: change the number of a Runtime's Pods without ending a Run."""

from __future__ import annotations

import contextlib
import signal
from typing import TYPE_CHECKING

import click

from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.options import NAMESPACE, ClusterOptions, Count, examples, kubeconfig_options
from kruntimes_core.model.fields import is_label_value, is_subdomain
from kruntimes_core.model.times import parse_duration
from kruntimes_core.output.text import printable

if TYPE_CHECKING:
    from kruntimes_core.cluster.client.transport import Transport

_EXAMPLES = examples(
    "kruntimes scale py --replicas 8",
    "kruntimes scale py --replicas 2 --dry-run",
    "kruntimes scale py --replicas 3 --pod py-1 --timeout 1h",
)


def _runtime_name(ctx: click.Context, param: click.Parameter, name: str) -> str:
    if not ctx.resilient_parsing and not (is_subdomain(name) and is_label_value(name)):
        raise click.BadParameter(f"{name!r} is not a valid name of a Runtime")
    return name


def _seconds(ctx: click.Context, param: click.Parameter, given: str) -> float:
    seconds = parse_duration(given)
    if seconds is None or seconds <= 0:
        raise click.BadParameter(f"{given!r} is not a valid duration: write 90s, 10m or 1h")
    return seconds


@click.command(epilog=_EXAMPLES)
@click.argument("runtime", callback=_runtime_name)
@click.option(
    "--replicas",
    type=Count(1),
    required=True,
    metavar="N",
    help="How many Pods the Runtime should have. The platform needs at least 1.",
)
@click.option(
    "-n", "--namespace", type=NAMESPACE, metavar="NAME", help="Its namespace. Default: the context's."
)
@click.option(
    "--pod",
    "pods",
    metavar="NAME",
    multiple=True,
    help="Remove this Pod, even if it has a function or a workspace. May be given many times."
    " Default: the emptiest Pods.",
)
@click.option(
    "--timeout",
    "timeout_seconds",
    metavar="DURATION",
    default="10m",
    callback=_seconds,
    help="Give up after this time, and reopen the drained Pods. Even idle Pods take about 10 s."
    " Default: 10m.",
)
@click.option("--dry-run", is_flag=True, help="Show which Pods would be drained, and change nothing.")
@kubeconfig_options
def scale(
    *,
    runtime: str,
    replicas: int,
    namespace: str | None,
    pods: tuple[str, ...],
    timeout_seconds: float,
    dry_run: bool,
    cluster: ClusterOptions,
) -> Exit:
    """Change the number of a Runtime's Pods without ending a Run.

    To scale down, the command drains Pods, waits until their Runs have ended, and has Kubernetes delete just
    these Pods. After Ctrl-C or the timeout it reopens them. After a crash, run it again. It writes to the
    Runtime and its Pods with your credentials.

    Exit codes: 0 the Runtime has the size, 1 the command timed out or stopped to protect Runs, 2 bad input, a
    missing permission, or the cluster cannot be reached, 130 interrupted by Ctrl-C.
    """
    # Imported late: help needs no API client.
    import asyncio

    from kruntimes_core.cli.cluster_access import ClusterAccess
    from kruntimes_core.cluster.clock import SystemClock
    from kruntimes_core.cluster.scaling.choice import StoppedError
    from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
    from kruntimes_core.cluster.scaling.scaler import Scaler

    async def work(transport: Transport, namespace: str) -> None:
        scaler = Scaler(RuntimeApi(transport, SystemClock(), namespace, runtime), replicas, pods, _say)
        task = asyncio.ensure_future(scaler.describe() if dry_run else scaler.scale(timeout_seconds))
        # Kubernetes ends a Job with SIGTERM, which must reopen the Pods as Ctrl-C does.
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
        await task

    with ClusterAccess(cluster) as access:
        chosen = namespace or access.namespace
        try:
            access.call(lambda transport: work(transport, chosen), may_write=not dry_run)
        except StoppedError as error:
            click.echo(f"stopped: {printable(str(error))}", err=True)
            return Exit.NEGATIVE_RESULT
        except asyncio.CancelledError:
            return Exit.INTERRUPTED
    return Exit.DONE


def _say(line: str) -> None:
    # A reader that has gone must not interrupt the reopening of Pods.
    with contextlib.suppress(BrokenPipeError):
        click.echo(printable(line))
