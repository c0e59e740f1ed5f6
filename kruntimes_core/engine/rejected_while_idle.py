"""Finds the waiting Runs that a mistake in a plugin probably keeps from idle Pods.

A Run is *stalled* if a plugin other than the default ones rejects it while a Pod of its Runtime is idle, and
neither a `retry_at` nor other Runs can explain that. This is read from the Run's last plan, so no plugin is
called for it. Only a gauge shows the result, and no decision depends on it.
"""

from typing import NamedTuple

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.decisions import Cause
from kruntimes_core.engine.scheduling_queue import BucketMember
from kruntimes_core.framework.competing_hookspecs import USAGE_ARGUMENTS
from kruntimes_core.framework.configuration import SUPPLIED
from kruntimes_core.framework.profile import ActivePlugin, Profile
from kruntimes_core.framework.runtime.admission import takes_cluster_usage
from kruntimes_core.model.pod import is_paused, node_of, offers_capacity

_REJECTING_HOOKS = ("prefilter", "admit", "filter", "reserve")
"""The hooks that can reject, and `prefilter`, whose result they get."""
_PARAMETERS_WITH_RUNS = frozenset({*USAGE_ARGUMENTS, "targets", "snapshot", "pods"})


class StallCheck(NamedTuple):
    """Tells which waiting Runs of one Runtime are stalled, with its Pods as they are at one moment."""

    suspects: frozenset[str]
    """The plugins whose rejections can be a stall now."""
    usable_pods: int = 0
    idle_pods: int = 0
    """How many of the usable Pods have no Run."""

    @classmethod
    def of(cls, namespace: str, runtime: str, profile: Profile, cache: Cache) -> StallCheck:
        """Return the check for a Runtime, whose Runs this profile places."""
        suspects = [plugin for plugin in profile.plugins if plugin.name not in SUPPLIED]
        if not suspects:
            return cls(frozenset())
        usable = [pod for pod in cache.pods_of(namespace, runtime).values() if offers_capacity(pod)]
        idle = [pod for pod in usable if not pod.usage]
        # A paused Pod is idle because of its pause, which says nothing about the plugins.
        if all(map(is_paused, idle)):
            return cls(frozenset())
        if cache.targets(namespace):
            suspects = [plugin for plugin in suspects if not _sees_runs_of_other_pods(plugin)]
        if any(node_of(pod).targets for pod in idle):
            suspects = [plugin for plugin in suspects if not plugin.takes_node]
        if cache.allocations:
            suspects = [plugin for plugin in suspects if not takes_cluster_usage(plugin)]
        return cls(frozenset(plugin.name for plugin in suspects), len(usable), len(idle))

    def is_stalled(self, member: BucketMember, cause: Cause) -> bool:
        """Return whether the Runs in this member's bucket, which wait for `cause`, are stalled."""
        if cause.plugin not in self.suspects:
            return False
        waiting = member.bucket.key.blocked_by
        if isinstance(waiting, Cause):
            return self._is_stalled_by_reserve(member, cause)
        if waiting.message.expires:
            return False
        if waiting.message.limit is not None:  # `admit` has rejected the Run, whatever the Pods are.
            return True
        return self._rules_out_busy_pods(waiting.rejections.get((cause.plugin, cause.reason), 0))

    def _is_stalled_by_reserve(self, member: BucketMember, cause: Cause) -> bool:
        """Judge a Run in backoff. It has no class, so only its decision has the rejections."""
        decision = member.entry.decision
        if decision is None:  # The Run has stopped waiting since the rows were counted.
            return False
        if decision.refusal is not None:
            return decision.refusal.reject.retry_at is None
        rejects = [rejection.reject for rejection in decision.turned_down.values()]
        if any(reject.retry_at for reject in rejects):
            return False
        return self._rules_out_busy_pods(sum(reject.reason == cause.reason for reject in rejects))

    def _rules_out_busy_pods(self, rejected_pods: int) -> bool:
        """Return whether no Pod is busy, or the busy Pods are rejected for the same reason as the idle ones.

        Otherwise the Run may just wait for a busy Pod, as it does in a full pool beside an idle one.
        """
        return self.idle_pods == self.usable_pods or rejected_pods >= self.usable_pods


def _sees_runs_of_other_pods(plugin: ActivePlugin) -> bool:
    """Return whether the plugin can reject an idle Pod because of a Run elsewhere, as a quota does."""
    if any(watch.resource == "runs.kruntimes.io" for watch in plugin.watches.values()):
        return True
    hooks = [plugin.hooks[name] for name in _REJECTING_HOOKS if name in plugin.hooks]
    return any(_PARAMETERS_WITH_RUNS.intersection(hook.names) for hook in hooks)
