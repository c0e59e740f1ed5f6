"""The options that `kruntimes scheduler` and `kruntimes guard` share."""

from __future__ import annotations

from collections.abc import Callable

import click

from kruntimes_core.cli.options import NAMESPACE, Command, Count, with_default
from kruntimes_core.model.times import parse_duration

LOG_FORMAT = click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="text",
    help="Format of the log lines. Default: text.",
)


class GoDuration(click.ParamType[float]):
    """A duration as Go writes it (`15s`, `1m30s`), in seconds."""

    name = "duration"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Parse a duration into seconds, or raise a usage error."""
        if isinstance(value, float):
            return value
        seconds = parse_duration(value)
        if seconds is None:
            self.fail(f"{value!r} is not a valid duration: write 15s or 1m30s", param, ctx)
        return seconds


def _namespace_names(ctx: click.Context, param: click.Parameter, values: tuple[str, ...]) -> tuple[str, ...]:
    """Parse repeated or comma-separated namespaces. Refuse an empty name, which does not mean all."""
    names = [name.strip() for value in values for name in value.split(",")]
    if not all(names):
        raise click.BadParameter("a name is empty: leave the option out for all namespaces")
    return tuple(dict.fromkeys(NAMESPACE.convert(name, param, ctx) for name in names))


def namespaces_option(about: str) -> Callable[[Command], Command]:
    """Create `--namespaces`, with `about` as the first sentence of its help."""
    return click.option(
        "--namespaces",
        metavar="NAMES",
        multiple=True,
        callback=_namespace_names,
        help=f"{about} Separated by commas, or given many times. Default: all namespaces.",
    )


def verbosity_option(levels: str) -> Callable[[Command], Command]:
    """Create `-v`, with the help `levels`, which says what each level logs."""
    return click.option(
        "-v", "--v", "verbosity", metavar="LEVEL", type=Count(0), default=0, help=f"{levels} Default: 0."
    )


def duration_option(name: str, default: str, about: str) -> Callable[[Command], Command]:
    """Return an option whose value is a duration in seconds."""
    return click.option(
        name, type=GoDuration(), metavar="DURATION", default=default, help=with_default(about, default)
    )


def address_option(name: str, default: str, about: str) -> Callable[[Command], Command]:
    """Return an option whose value is an address to listen on."""
    return click.option(name, metavar="ADDRESS", default=default, help=with_default(about, default))


def probe_options(command: Command) -> Command:
    """Add the addresses of the metrics and of the probes."""
    metrics = address_option("--metrics-bind-address", ":8080", "Where to serve /metrics; 0 switches it off.")
    probes = address_option(
        "--health-probe-bind-address",
        ":8081",
        "Where to serve /healthz, /livez and /readyz; 0 switches them off. May be the same address as that of"
        " the metrics.",
    )
    return metrics(probes(command))


def connection_options(command: Command) -> Command:
    """Add the options that say how to reach the cluster."""
    kubeconfig = click.option(
        "--kubeconfig",
        metavar="FILE",
        help="How to reach the cluster. Default: $KUBECONFIG, else in-cluster config, else ~/.kube/config.",
    )
    context = click.option(
        "--context", metavar="NAME", help="The context of the kubeconfig. Default: the current one."
    )
    return kubeconfig(context(command))
