"""A cluster in which Runs wait for several causes, and some have waited long enough for an estimate."""

from random import Random

from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.objects import time_text
from virtual.scheduler_cluster import SchedulerCluster

_BUILD = {"namespace": "ci", "runtime": "py", "requests": {"cpu": 2, "memory": "4Gi"}}
_AGENT = {"namespace": "agents", "runtime": "sandbox", "requests": {"cpu": 1}}
_BESIDE_CACHE = affinity_object(required=[term_object({"app": "cache"})])
_ODD_RUNS = {
    8: ("train", 2, {"namespace": "ci", "runtime": "py", "requests": {"cpu": 32}}),
    70: ("report", 6, {"namespace": "data", "runtime": "sql", "affinity": _BESIDE_CACHE}),
    150: ("render", 3, {"namespace": "data", "runtime": "node"}),
}
"""By the second in which they arrive."""


async def busy_morning(site: SchedulerCluster) -> None:
    """Start the scheduler, and play 200 seconds in which more Runs arrive than two Runtimes can take."""
    for number in range(4):
        site.pod(f"py-{number}", namespace="ci", runs=4, capacity={"cpu": 8, "memory": "16Gi"})
    for number in range(2):
        site.pod(f"sandbox-{number}", namespace="agents", runtime="sandbox", runs=8, capacity={"cpu": 8})
    site.pod("sql-0", namespace="data", runtime="sql", runs=4)
    site.start()
    random, left = Random(1), {}
    for second in range(200):
        created = {"creationTimestamp": time_text(site.clock.now().wall)}
        for stem, fields, chance, seconds in (("build", _BUILD, 0.7, 50), ("agent", _AGENT, 0.9, 22)):
            if random.random() < chance:
                site.run(f"{stem}-{second}", metadata=created, **fields)
                left[f"{stem}-{second}", fields["namespace"]] = round(seconds * random.uniform(0.5, 1.5))
        if second in _ODD_RUNS:
            stem, count, fields = _ODD_RUNS[second]
            for number in range(count):
                site.run(f"{stem}-{number}", metadata=created, **fields)
        for run in [run for run in left if site.pod_of(*run)]:
            left[run] -= 1
            if not left[run]:
                del left[run]
                site.end(*run)
        await site.passes(1)
