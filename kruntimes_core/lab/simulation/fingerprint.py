"""Computes digests of a workload, which show whether two results come from the same workload."""

from __future__ import annotations

from hashlib import sha256
from struct import Struct

from kruntimes_core.lab.simulation.simulation_format import Fingerprint
from kruntimes_core.lab.simulation.workload import RunTemplate, Workload, WorkloadPod
from kruntimes_core.model.pod import offers_capacity

_LETTERS = 16
_TIMES = Struct("<dd")


def fingerprint(workload: Workload) -> Fingerprint:
    """Compute one digest of the Runs and one of the Pods. Their names do not affect the digests."""
    runs = sha256()
    templates: dict[int, bytes] = {}
    for arrival in workload.arrivals:
        template = arrival.template
        if (asked := templates.get(id(template))) is None:
            asked = templates[id(template)] = sha256(_template(template).encode()).digest()
        runs.update(_TIMES.pack(arrival.at, arrival.lasts) + asked)
    pods = sha256(ascii((float(workload.start_latency), sorted(map(_pod, workload.pods)))).encode())
    return {"runs": runs.hexdigest()[:_LETTERS], "pods": pods.hexdigest()[:_LETTERS]}


def _template(template: RunTemplate) -> str:
    affinity = template.affinity
    required = [
        [bytes(term.selector) for term in half] for half in (affinity.required, affinity.required_anti)
    ]
    preferred = [
        [(one.weight, bytes(one.term.selector)) for one in half]
        for half in (affinity.preferred, affinity.preferred_anti)
    ]
    request = sorted(template.request.items())
    labels = sorted(template.labels.items())
    return ascii((template.pool, request, labels, required, preferred))


def _pod(one: WorkloadPod) -> str:
    pod = one.pod
    times = float(one.joins), None if one.leaves is None else float(one.leaves)
    capacity = sorted(pod.capacity.items())
    labels = sorted(pod.labels.items())
    return ascii((pod.namespace, pod.runtime, capacity, labels, offers_capacity(pod), times))
