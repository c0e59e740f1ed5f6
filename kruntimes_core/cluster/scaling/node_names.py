"""Finds the nodes that a user means. Scripts often have a host's name with more or less of its domain."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi


async def meant_nodes(api: RuntimeApi, names: Sequence[str], say: Callable[[str], None]) -> list[str]:
    """Return the names, and the nodes that an unknown name may mean. Warn of each name without Runtime Pods.

    Call this only once in a command. Later, a node that has become empty could look like an unknown name.
    """
    in_use = {pod.node for pod in await api.pods()} if names else set()
    # An unknown name stays selected too, because it may be that of a Node that the user cannot read.
    meant = list(names)
    for name in names:
        if name in in_use:
            continue
        # A node without Runtime Pods is not an error, because a script may drain every node in turn.
        warning = f"warning: no Runtime Pod is on the node {name}"
        similar = sorted(node for node in in_use if _differ_in_domain(name, node))
        if similar and not _looks_like_an_address(name) and not await api.shows_node(name):
            warning += f"; also selecting {', '.join(similar)}, because only the domain differs"
            meant += similar
        say(warning)
    return list(dict.fromkeys(meant))


def _looks_like_an_address(name: str) -> bool:
    """Return whether a name has only digits and dots. What follows `10` in `10.0.0.5` is no domain."""
    return name.replace(".", "").isdecimal()


def _differ_in_domain(one: str, other: str) -> bool:
    return one.startswith(f"{other}.") or other.startswith(f"{one}.")
