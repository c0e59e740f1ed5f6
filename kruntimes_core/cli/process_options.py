"""The options that `kruntimes scheduler` and `kruntimes guard` share."""

from collections.abc import Callable
from typing import Any

import click

from kruntimes_core.cli.options import (
    CONTEXT,
    NAMESPACE,
    Count,
    Decorator,
    in_order,
    number_option,
    with_default,
)
from kruntimes_core.model.times import parse_duration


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


def duration_option(name: str, default: str, about: str) -> Decorator:
    """Return an option whose value is a duration in seconds."""
    return click.option(
        name, type=GoDuration(), metavar="DURATION", default=default, help=with_default(about, default)
    )


def address_option(name: str, default: str, about: str) -> Decorator:
    """Return an option whose value is an address to listen on."""
    return click.option(name, metavar="ADDRESS", default=default, help=with_default(about, default))


def probe_options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the addresses of the metrics and of the probes."""
    metrics = address_option("--metrics-bind-address", ":8080", "Where to serve /metrics; 0 switches it off.")
    probes = address_option(
        "--health-probe-bind-address",
        ":8081",
        "Where to serve /healthz, /livez and /readyz; 0 switches them off. May be the same address as that of"
        " the metrics.",
    )
    return metrics(probes(command))


def connection_and_log_options(*, about_namespaces: str, about_levels: str) -> Decorator:
    """Create the options that say how to reach the cluster, which namespaces to serve, and what to log."""
    kubeconfig = click.option(
        "--kubeconfig",
        metavar="FILE",
        help="How to reach the cluster. Default: $KUBECONFIG, else in-cluster config, else ~/.kube/config.",
    )
    namespaces = click.option(
        "--namespaces",
        metavar="NAMES",
        multiple=True,
        callback=_namespace_names,
        help=f"{about_namespaces} Separated by commas, or given many times. Default: all namespaces.",
    )
    verbosity = number_option(
        "-v", "--v", "verbosity", kind=Count(0), default=0, unit="LEVEL", about=about_levels
    )
    log_format = click.option(
        "--log-format",
        type=click.Choice(["text", "json"]),
        default="text",
        help="Format of the log lines. Default: text.",
    )
    return in_order(kubeconfig, CONTEXT, namespaces, verbosity, log_format)
