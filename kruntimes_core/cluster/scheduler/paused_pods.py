"""Reports each paused Pod with a log line and an Event (docs/design/scheduling.md).

The Pods are looked at periodically, and not when a pause begins. So a new leader also reports the pauses that
began while it was a standby, and an Event is renewed before the API server deletes it.
"""

import asyncio

from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.event_recorder.recorder import EventRecorder
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.cache.pauses import SHORTEST_REST
from kruntimes_core.engine.engine import Engine
from kruntimes_core.model.pod import failures_of


async def report_paused_pods(
    engine: Engine, clock: Clock, log: Log, recorder: EventRecorder | None, repeat: int
) -> None:
    """Report the paused Pods while this scheduler decides, until cancelled.

    recorder: None if no Events are written.
    repeat: the ticks before a Pod is reported again, however often its pause ends and begins meanwhile.
    """
    quiet_until: dict[str, int] = {}
    while True:
        await asyncio.sleep(SHORTEST_REST.total_seconds())
        now = clock.now().ticks
        quiet_until = {uid: until for uid, until in quiet_until.items() if until > now}
        for namespace, name in engine.cache.pauses.paused:
            pod = engine.cache.pods.get(namespace, name)
            if pod is None or pod.uid in quiet_until or not engine.decides_in(namespace):
                continue
            quiet_until[pod.uid] = now + repeat
            failures = failures_of(pod)
            log.warning(
                "a runtime pod is paused, because it fails its runs",
                pod=f"{namespace}/{name}",
                runtime=pod.runtime,
                failed_runs=failures.failed if failures else None,
            )
            if recorder is not None:
                recorder.sources.paused(pod)
