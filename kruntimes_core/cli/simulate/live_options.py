"""`--live`, and the options that say which cluster it reads and where it saves its input."""

from collections.abc import Callable
from functools import wraps
from typing import Any, NamedTuple

import click

from kruntimes_core.cli.options import ClusterOptions, cluster_options, namespace_options


class LiveOptions(NamedTuple):
    """The values of the options that go with `--live`."""

    cluster: ClusterOptions
    namespace: str | None
    all_namespaces: bool
    save: str | None


def live_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--live` and its options to a command, which gets them as `live: LiveOptions | None`."""

    @click.option(
        "--live",
        is_flag=True,
        help="Take the Runs, the Pods and what plugins watch from the cluster, and the configuration from"
        " its scheduler.",
    )
    @namespace_options(
        "With --live: the namespace to simulate. Default: the context's.",
        "With --live: simulate all namespaces.",
    )
    @click.option(
        "--save",
        metavar="FOLDER",
        help="With --live: save the input in this new folder, and print the command that repeats the result.",
    )
    @cluster_options
    @wraps(command)
    def with_live(*, live: bool, **options: Any) -> Any:
        given = LiveOptions(*(options.pop(name) for name in LiveOptions._fields))
        if not live:
            option = _first_given(given)
            if option:
                raise click.UsageError(f"{option} is for --live: add that, or leave {option} out")
        return command(live=given if live else None, **options)

    return with_live


def _first_given(given: LiveOptions) -> str | None:
    values = {"-n": given.namespace, "-A": given.all_namespaces or None, "--save": given.save}
    values |= {f"--{name.replace('_', '-')}": value for name, value in given.cluster._asdict().items()}
    return next((option for option, value in values.items() if value is not None), None)
