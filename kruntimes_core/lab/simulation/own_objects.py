"""The Runs and Pods of a simulation as API objects, for the plugins that watch them."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

from kruntimes_core.engine.api_calls import Write
from kruntimes_core.engine.events import ObjectChanged
from kruntimes_core.lab.apiserver.patches import merge_patched
from kruntimes_core.lab.runtimes import run_life
from kruntimes_core.lab.simulation.workload import Arrival, Workload
from kruntimes_core.lab.virtual_time import VirtualTimeDriver
from kruntimes_core.lab.watch_feed import PODS, RUNS, WatchFeed
from kruntimes_core.model.encode import Object, encode_pod, encode_run
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.times import format_time
from kruntimes_core.model.watch import Watch, selects, source_of


class OwnRuns:
    """Takes each Run through the phases that it has in a cluster. An ended Run stays in the watches."""

    def __init__(self, driver: VirtualTimeDriver, feed: WatchFeed) -> None:
        self._driver = driver
        self._feed = feed
        self._open: dict[str, Object] = {}
        """The Runs that have not ended, by UID."""

    def arrived(self, seen: RunObservation) -> None:
        """Show a Pending Run."""
        run = self._open[seen.run.uid] = encode_run(seen, self._driver.now.wall)
        # An API server writes whole seconds, so plugins may compare times as text.
        run["metadata"]["creationTimestamp"] = format_time(self._driver.now.wall)
        run["spec"].setdefault("mode", {"task": {}})
        # The platform does not write the number of the first attempt until that attempt has ended.
        run["status"].pop("attempt", None)
        self._feed.changed(None, run)

    def written(self, write: Write) -> None:
        """Show what the scheduler wrote."""
        self._patch(write.uid, write.body["status"])

    def starts(self, uid: str, moment: int) -> None:
        """Show a Run as Running at a time in ticks."""
        if moment == self._driver.now.ticks:
            self._patch(uid, run_life.start(self._open[uid], self._driver.now.wall))
        else:
            self._driver.at(moment, partial(self.starts, uid, moment))

    def ended(self, uid: str, arrival: Arrival) -> None:
        """Show a Run as Succeeded, or as stopped at its timeout."""
        ending = run_life.time_out if arrival.lasts < arrival.duration else run_life.succeed
        self._patch(uid, ending(self._open[uid], self._driver.now.wall))
        del self._open[uid]

    def _patch(self, uid: str, status: Mapping[str, Any]) -> None:
        before = self._open[uid]
        after = self._open[uid] = merge_patched(before, {"status": status})
        self._feed.changed(before, after)


class OwnPods:
    """Shows the Pods that the simulation makes. Those of the input never change, so they stay as given."""

    def __init__(self, driver: VirtualTimeDriver, feed: WatchFeed, workload: Workload) -> None:
        self._driver = driver
        self._feed = feed
        self._input = workload.watched
        self._lacking = [one.watch for one in self._input.lacking(driver.engine.profiles)]

    def observed(self, seen: PodObservation) -> None:
        """Show a Pod that is new or has changed."""
        pod, key = encode_pod(seen, self._driver.now.wall), f"{seen.pod.namespace}/{seen.pod.name}"
        if self._input.simulated_pods.get(key) != seen.pod.uid:
            self._feed.changed(None, pod)
            return
        # A state dump has its Pods only for the watches that its scheduler had.
        for watch in self._lacking:
            if selects(watch, pod):
                own = encode_pod(seen, self._driver.now.wall)
                self._driver.tell(ObjectChanged(source_of(watch), key, own))

    def gone(self, seen: PodObservation) -> None:
        """Show that a Pod has left."""
        self._feed.changed(encode_pod(seen, self._driver.now.wall), None)


def supplies(workload: Workload, watch: Watch) -> bool:
    """Whether a simulation has objects of its own for a watch."""
    pods = (encode_pod(PodObservation(pod=one.pod), workload.began) for one in workload.pods)
    return watch.resource == RUNS or (watch.resource == PODS and any(selects(watch, pod) for pod in pods))


def remove_unsimulated(driver: VirtualTimeDriver, workload: Workload) -> None:
    """Take the Runs that came with the Pods out of the watches, and the Pods that others have replaced."""
    given, uids = workload.watched, {one.pod.uid for one in workload.pods}
    gone = {
        RUNS: given.left_out_runs,
        PODS: [k for k, uid in given.simulated_pods.items() if uid not in uids],
    }
    for source in driver.engine.watches.sources:
        for key in gone.get(source.resource, ()):
            driver.tell(ObjectChanged(source, key, None))
