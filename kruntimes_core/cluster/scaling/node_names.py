"""Refuses a mistyped name of a node, which would otherwise look like a node without Runs."""

from collections.abc import Callable, Collection, Sequence
from difflib import get_close_matches

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind
from kruntimes_core.cluster.scaling.runtime_api import RuntimeApi
from kruntimes_core.model.messages import InputError


async def check_nodes(api: RuntimeApi, names: Sequence[str], say: Callable[[str], None]) -> None:
    """Raise `InputError` unless each name is that of a Runtime Pod's node, or of a Node."""
    in_use = {pod.node for pod in await api.pods() if pod.node} if names else set()
    empty = [name for name in names if name not in in_use]
    for name in empty:
        try:
            exists = await api.has_node(name)
        except ApiFailure as failure:
            if failure.kind is not FailureKind.FORBIDDEN:
                raise
            raise InputError(
                f"no Runtime Pod is on the node {name}, and drain needs the permission to get nodes to tell"
                f" whether it exists: {_hint(name, in_use)}"
            ) from failure
        if not exists:
            raise InputError(f"there is no Node {name}: {_hint(name, in_use)}")
    # A node without Runtime Pods is not an error, because a script may drain every node in turn.
    for name in empty:
        say(f"no Runtime Pod is on the node {name}")


def _hint(name: str, in_use: Collection[str]) -> str:
    nearest = get_close_matches(name, in_use, n=1, cutoff=0)
    return f"the nearest name with a Runtime Pod is {nearest[0]}" if nearest else "check the name"
