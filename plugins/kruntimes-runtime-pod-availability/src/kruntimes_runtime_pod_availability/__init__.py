"""RuntimePodAvailability: a Run goes only to a Pod that is available and has capacity for all its requests.

The rule (docs/concepts.md): the Pod runs, is ready, is not drained, its runtimed
has a fresh heartbeat, and usage + request <= capacity for every requested resource, exactly.
"""

from collections.abc import Mapping
from fractions import Fraction
from functools import lru_cache
from types import MappingProxyType
from typing import ClassVar

from kruntimes_core import Reject, Request, RuntimePod, Unavailability, hookimpl

# The base message, which is all that a Run shows when Pods are merely full.
_TEXT = 'available runtime pods for runtime "{runtime}"'
INSUFFICIENT_CAPACITY = "InsufficientCapacity"
POD_TOO_SMALL = "PodTooSmall"
POD_DRAINED = "PodDrained"

_UNSCHEDULABLE = "kruntimes.io/unschedulable"
_DRAINED = Reject(POD_DRAINED, f"it has the annotation {_UNSCHEDULABLE}")
_UNAVAILABLE = MappingProxyType({why: Reject(why.value) for why in Unavailability})


def fit(pod: RuntimePod, request: Request) -> Reject | None:
    """Return why `request` does not fit on `pod`, or None if it fits.

    The rejection reports the first resource that an idle Pod would lack too, or else the first that the Pod
    lacks now.
    """
    usage, capacity, full = pod.usage, pod.capacity, None
    for resource, asked in request.items():
        used, limit = usage.get(resource, 0), capacity.get(resource)
        if limit is None or used + asked > limit:
            if limit is None or asked > limit:
                return _too_small(resource, asked, limit)
            full = full or _full(resource, used, asked, limit)
    return full


# Rejections are remembered: a Runtime's Pods are alike, and formatting a message takes time.
@lru_cache(maxsize=1024)
def _full(resource: str, used: int, asked: int, limit: int | Fraction) -> Reject:
    return Reject(INSUFFICIENT_CAPACITY, f"{resource}: {used} in use + {asked} requested > {limit}")


@lru_cache(maxsize=1024)
def _too_small(resource: str, asked: int, limit: int | Fraction | None) -> Reject:
    if limit is None:
        return Reject(POD_TOO_SMALL, f"{resource} is not advertised")
    return Reject(POD_TOO_SMALL, f"{resource}: {asked} requested > {limit}")


class RuntimePodAvailability:
    """Rejects Pods that are full or unavailable. By default, the scheduler needs such a filter to start."""

    host_api: ClassVar[str] = ">=1,<2"
    provides: ClassVar[frozenset[str]] = frozenset({"capacity"})
    # The first of these that rejected a Pod becomes the Run's reason, so the last to be checked comes
    # first: a Pod that is merely full explains more than one that is being deleted.
    reasons: ClassVar[Mapping[str, str]] = MappingProxyType(
        {
            INSUFFICIENT_CAPACITY: _TEXT,
            Unavailability.HEARTBEAT_STALE.value: f"{_TEXT}: no fresh heartbeat",
            POD_DRAINED: f"{_TEXT}: the ready ones are drained",
            Unavailability.RUNTIMED_NOT_READY.value: f"{_TEXT}: none is ready",
            Unavailability.NOT_READY.value: f"{_TEXT}: none is ready",
            Unavailability.NOT_RUNNING.value: f"{_TEXT}: none is ready",
            Unavailability.TERMINATING.value: f"{_TEXT}: none is ready",
            POD_TOO_SMALL: f"{_TEXT}: larger than any of them",
        }
    )

    @hookimpl
    def prefilter(self, request: Request) -> Request:
        """The request itself is the state: Runs with equal requests share all results."""
        return request

    @hookimpl
    def filter(self, pod: RuntimePod, state: Request) -> Reject | None:
        """Reject a Pod that is too small, not ready, drained, without a fresh heartbeat, or full.

        If several of these apply, the first one is the reason.
        """
        shortage = fit(pod, state)
        # Size comes first: a Pod that is too small does not help the Run by becoming available.
        if shortage is not None and shortage.reason == POD_TOO_SMALL:
            return shortage
        why = pod.unavailable
        if pod.annotations.get(_UNSCHEDULABLE) == "true" and why in (None, Unavailability.HEARTBEAT_STALE):
            return _DRAINED
        return shortage if why is None else _UNAVAILABLE[why]
