"""Stores thousands of Runs in seconds, such as the ended ones that pile up in a cluster over time."""

import json
import secrets
import uuid
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from copy import deepcopy

from embedded.bodies import run_body
from realcluster.client import RUNS, Client, KeptClient, Object
from realcluster.servers import Cluster
from realcluster.workload import now_text

_SCRIPT = "".join(f'print("step {step}:", sum(range({step} * 1000)))\n' for step in range(20))
_SECONDS = 120


def store_ended_runs(cluster: Cluster, namespace: str, count: int) -> None:
    """Add Runs of about 3 kB that have succeeded, and wait until the API server's cache has them."""
    store_copies(cluster, _ended_run(cluster.client(), namespace, f"ended-{secrets.token_hex(4)}"), count - 1)


def store_copies(
    cluster: Cluster,
    original: Object,
    count: int,
    vary: Callable[[Object, int], None] = lambda run, number: None,
) -> None:
    """Add copies of a stored Run, and wait until the API server's cache has them.

    Requests to the API server are slow, so the copies are put into etcd, each with a revision of its own.

    vary: gets each copy and its number, and may change the copy.
    """
    client, run = cluster.client(), deepcopy(original)
    namespace, first = run["metadata"]["namespace"], run["metadata"]["name"]
    names = [first, *(f"{first}-{number:06}" for number in range(count))]
    del run["metadata"]["resourceVersion"]
    with closing(KeptClient(Client(cluster.etcd_url))) as etcd:
        for number, name in enumerate(names[1:]):
            vary(run, number)
            run["metadata"] |= {"name": name, "uid": str(uuid.uuid4())}
            key = f"/registry/{RUNS.group}/{RUNS.plural}/{namespace}/{name}"
            answer = etcd.request(
                "POST", "/v3/kv/put", {"key": _base64(key), "value": _base64(json.dumps(run))}
            )
            assert answer.status == 200, answer

    def is_cached() -> bool:
        return (
            client.request("GET", RUNS.path(namespace, names[-1]), query={"resourceVersion": 0}).status == 200
        )

    cluster.server.wait_until(is_cached, _SECONDS, f"Run {names[-1]} in its cache")


def _ended_run(client: Client, namespace: str, name: str) -> Object:
    spec = {
        "source": {"inline": _SCRIPT},
        "env": [{"name": f"SETTING_{number}", "value": f"value-{number}"} for number in range(4)],
        "timeout": "10m",
    }
    made = client.create(RUNS, run_body(name, spec=spec, labels={"app": "report"}), namespace)
    assert made.status == 201, made
    now = now_text()
    conditions = [
        {"type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": now}
        for kind, status, reason in [
            ("Scheduled", "True", "Assigned"),
            ("Running", "False", "Completed"),
            ("Completed", "True", "Completed"),
        ]
    ]
    status = {
        "phase": "Succeeded",
        "assignedPod": "py-gone",
        "assignedPodUID": str(uuid.uuid4()),
        "attempt": 1,
        "startTime": now,
        "completionTime": now,
        "conditions": conditions,
    }
    ended = client.patch(RUNS, name, {"status": status}, namespace, "status")
    assert ended.status == 200, ended
    run: Object = ended.body
    return run


def _base64(text: str) -> str:
    return b64encode(text.encode()).decode()
