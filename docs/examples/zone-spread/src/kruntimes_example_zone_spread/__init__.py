"""ZoneSpread, an example: prefer the zones with the fewest Runs of the same application and Runtime."""

import logging
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, ClassVar

from pydantic import BaseModel, ConfigDict, Field

from kruntimes_core import (
    FrozenMap,
    LabelSelector,
    LabelSet,
    Operator,
    Requirement,
    RuntimePod,
    Snapshot,
    Watch,
    hookimpl,
)

ZONE = "topology.kubernetes.io/zone"

Watched = Mapping[str, Mapping[str, Any]]


def zone_of_node(node: Mapping[str, Any]) -> Any:
    """Return the zone of a Node, or None. The watch keeps nothing else of the Node."""
    return node["metadata"].get("labels", {}).get(ZONE)


def zone_of(pod: RuntimePod, watched: Watched) -> str:
    """Return the zone of the Pod's Node, or else the Pod's own label, or else an empty string."""
    return watched["zones"].get(pod.node or "") or pod.labels.get(ZONE) or ""


@cache
def warn_of_missing_zones(namespace: str, runtime: str) -> None:
    """Log that Pods have no zone. The cache makes this happen only once for each Runtime."""
    message = (
        "Pods of the Runtime %s/%s have no zone, so they count as one zone: give their Nodes the label %s"
    )
    logging.getLogger(__name__).warning(message, namespace, runtime, ZONE)


def runs_by_zone(snapshot: Snapshot, selector: LabelSelector, watched: Watched) -> FrozenMap[str, int]:
    """Count the targets that match `selector` in each zone."""
    counts: Counter[str] = Counter()
    for pod in snapshot.pods.values():
        zone = zone_of(pod, watched)
        if not zone and pod.available:  # a Pod that is still starting may have no Node yet
            warn_of_missing_zones(pod.namespace, pod.runtime)
        counts[zone] += pod.targets.count(selector)
    return FrozenMap(counts)


class ZoneSpread:
    """A scorer. It has to be named in a configuration, and needs the permission to list and watch Nodes."""

    class Arguments(BaseModel):
        """What a configuration may say under `arguments`."""

        model_config = ConfigDict(extra="forbid", frozen=True)

        label: str = Field(default="app", min_length=1)
        """The Run label whose value names an application."""

    on_by_default: ClassVar[bool] = False
    normalize_keeps_best: ClassVar[bool] = True
    host_api: ClassVar[str] = ">=1.7,<2"
    watches: ClassVar[Mapping[str, Watch]] = {"zones": Watch("nodes", keep=zone_of_node)}

    def __init__(self, arguments: Arguments) -> None:
        self.label = arguments.label

    @hookimpl
    def prefilter(self, labels: LabelSet, snapshot: Snapshot, watched: Watched) -> FrozenMap[str, int] | None:
        """Count the Runs of the same application in each zone. Return None if the Run lacks the label."""
        application = labels.get(self.label)
        if application is None:
            return None
        same = Requirement(self.label, Operator.IN, frozenset({application}))
        return runs_by_zone(snapshot, LabelSelector(frozenset({same})), watched)

    @hookimpl
    def score(self, pod: RuntimePod, state: FrozenMap[str, int] | None, watched: Watched) -> int:
        """Return the negated count of the Pod's zone, because the highest score wins."""
        return -state.get(zone_of(pod, watched), 0) if state else 0

    @hookimpl
    def normalize(self, scores: Sequence[int]) -> list[int]:
        """Scale the scores from 0 for the fullest zone to 100 for the emptiest, or give 0 if all tie."""
        fullest = min(scores)
        spread = max(scores) - fullest
        return [(score - fullest) * 100 // spread if spread else 0 for score in scores]
