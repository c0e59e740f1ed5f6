"""`kruntimes queue` shows the waiting Runs by cause. It asks the leader, or plans on live objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.options import (
    LIVE,
    LIVE_CONFIG,
    NAMESPACE,
    PLUGIN,
    ClusterOptions,
    Count,
    check_namespace_options,
    cluster_options,
    examples,
    output_option,
)
from kruntimes_core.cli.plugin_command import PluginCommand

if TYPE_CHECKING:
    from kruntimes_core.framework.plugin_registry import PluginFile

_EXAMPLES = examples("kruntimes queue -A", "kruntimes queue -n team-a -o wide", "kruntimes queue --watch")


@click.command(cls=PluginCommand, epilog=_EXAMPLES)
@click.option(
    "-n", "--namespace", type=NAMESPACE, metavar="NAME", help="Show this namespace. Default: the context's."
)
@click.option("-A", "--all-namespaces", is_flag=True, help="Show all namespaces. Not together with -n.")
@click.option("-w", "--watch", is_flag=True, help="Show the queue again whenever it changes, until Ctrl-C.")
@output_option(
    ("table", "wide", "json", "yaml"), "How to show the queue. All but table list the Runs in order."
)
@click.option(
    "--max-runs",
    type=Count(0),
    default=1000,
    metavar="N",
    help="List only the first N Runs. Default: 1000.",
)
@LIVE
@LIVE_CONFIG
@PLUGIN
@cluster_options
def queue(
    *,
    namespace: str | None,
    all_namespaces: bool,
    watch: bool,
    form: str,
    max_runs: int,
    live: bool,
    config: str | None,
    plugin_files: tuple[PluginFile, ...],
    cluster: ClusterOptions,
) -> Exit:
    """Show which Runs wait, and for what.

    There is a row for each Runtime and reason, and -o wide splits it by what the Runs need. Rows that need an
    operator come first. FITS is "never" if the Runs are larger than every Pod or than a limit. AGE is how
    long the OLDEST Run has been Pending. ALL START IN is an estimate for the row's last Run. NEXT TRY is when
    a timer retries the oldest Run, or "on change" if the Run waits for a change in the cluster.

    The command asks the leading scheduler through a port-forward. If it cannot, it plans on live objects. It
    never writes to the cluster.

    Exit codes: 0 the queue was shown, whether Runs wait or not, 2 bad input, or the cluster cannot be read.
    """
    check_namespace_options(namespace, all_namespaces=all_namespaces)
    # Imported late: help needs neither the API client nor the engine.
    from kruntimes_core.cli.cluster_access import ClusterAccess
    from kruntimes_core.cli.live_planner import LivePlanner
    from kruntimes_core.cli.queue.cluster_queue import ClusterQueue, changes
    from kruntimes_core.cli.queue.output import show_queue

    with ClusterAccess(cluster) as access:
        namespace = None if all_namespaces else namespace or access.namespace
        access.ask_about(namespace)
        source = ClusterQueue(
            access, LivePlanner(config, plugin_files), namespace, 0 if form == "table" else max_runs
        )
        read = source.by_plan if live or config or plugin_files else source.by_scheduler
        documents = changes(read) if watch else [read()]
        for document in documents:
            show_queue(document, form, namespace, access.reached, watching=watch)
    return Exit.DONE
