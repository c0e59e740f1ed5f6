"""Keeps a Run off a Pod whose Node a filter would judge without having seen it.

Pods and Nodes arrive through different watches, so a Pod can be known before its Node. To the filter, that
Node looks like one without labels or taints, and a rule that forbids some Nodes would accept the Pod.

So the result of a filter that depends on a watch of all Nodes counts only if that watch has seen the Pod's
Node. Otherwise it is replaced with a rejection. The test is recorded like the filter's own reads, so the
Node's arrival invalidates the cached rejection and wakes the Run.
"""

from collections.abc import Callable
from typing import Any

from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.framework.profile import NODE_NOT_SEEN, ActivePlugin
from kruntimes_core.framework.runtime import plugin_calls
from kruntimes_core.model.pod import RuntimePod


def pod_call(plugin: ActivePlugin, hook: str) -> Callable[..., Any]:
    """Return a function that calls a plugin's `filter` or `score` with `plugin_calls.FILTER`."""
    call = plugin_calls.positional(plugin.hooks[hook], plugin_calls.FILTER)
    names = plugin.node_watches
    if hook != "filter" or not names:
        return call
    # Nothing tells which Nodes a state describes, so the filter may depend on any of them.
    through_state = plugin.filter_gets_watched_state

    def call_filter(pod: RuntimePod, state: Any, run: Any, snapshot: Any, watched: Any) -> Any:
        node = pod.node
        if not node:
            return call(pod, state, run, snapshot, watched)
        watches = [watched[name] for name in names]
        for watch in watches:
            watch.was_read = through_state
        try:
            result = call(pod, state, run, snapshot, watched)
        except Exception:
            # A filter may take its Node for granted, as `watched["nodes"][pod.node]` does.
            if not _lacks(watches, node):
                raise
            return _rejection(node)
        return _rejection(node) if _lacks(watches, node) else result

    return call_filter


def _lacks(watches: list[Any], node: str) -> bool:
    """Return whether the last call depended on one of these watches that has not seen the Node."""
    return any(watch.was_read and not watch.has_seen(node) for watch in watches)


def _rejection(node: str) -> Reject:
    return Reject(NODE_NOT_SEEN, f"the watch has not seen the Node {node}")
