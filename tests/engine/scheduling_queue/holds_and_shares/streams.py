"""Streams of Runs on the real engine, in virtual time."""

from collections import Counter
from dataclasses import replace

from kruntimes_core import LabelSet, Request
from kruntimes_core.engine.engine import Engine, Settings
from kruntimes_core.engine.events import PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.engine.plugin_work import PlanWork
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from tests.engine.scheduling_queue.holds_and_shares.schedulers import with_plugins


def runs(tenant, times, duration, timeout=None, /, **request):
    template = RunTemplate(labels=LabelSet({"tenant": tenant}), request=Request({"runs": 1, **request}))
    return [Arrival(at, duration, f"{tenant}-{n}", template, timeout) for n, at in enumerate(times)]


class Competition(Simulator):
    def __init__(self, plugins, arrivals, pods=1, **capacity):
        equal = equal_pods(("default", "py"), pods, {"runs": 100, **capacity})
        workload = Workload(pods=equal, arrivals=sorted(arrivals, key=lambda arrival: arrival.at))
        super().__init__(workload, with_plugins(*plugins), Configuration())
        self.plans = 0
        self._begin()

    def finish(self, work):
        result = super().finish(work)
        self.plans += isinstance(work, PlanWork)
        return result

    def fail_over(self):
        seen = list(self.engine.dump(self.now).observations())
        settings = replace(Settings(), heartbeat_staleness=10**20, message_delay=10**20)
        self.engine = Engine(self.engine.profiles, settings, self.now)
        self.tell(RunsListed(observations=tuple(one for one in seen if isinstance(one, RunObservation))))
        self.tell(PodsListed(observations=tuple(one for one in seen if isinstance(one, PodObservation))))
        self.tell(WorkspacesListed(observations=()))
        self.engine.lead(self.now)

    def slots(self, since=0):
        """The mean number of slots that each tenant has used."""
        used = Counter()
        for run in self.runs:
            if run.start is not None:
                seconds = min(run.end, self.seconds) - max(run.start, since)
                used[run.arrival.template.labels["tenant"]] += max(seconds, 0) / (self.seconds - since)
        return used

    def wait_of(self, name):
        run = next(run for run in self.runs if run.arrival.name == name)
        return None if run.start is None else run.start - run.arrived

    def waits(self, tenant):
        """Of each Run of a tenant that has arrived: how long it waited, or has waited so far."""
        own = [run for run in self.runs if run.arrival.template.labels["tenant"] == tenant]
        return [(self.seconds if run.start is None else run.start) - run.arrived for run in own]

    def share(self, tenant, since=0):
        """The fraction of all used slot time that a tenant got."""
        used = self.slots(since)
        return used[tenant] / used.total()


def steady(tenant, slots, duration, since, until, /, **request):
    """Enough Runs to keep so many slots busy. Their durations differ, so that they do not end together."""
    batch = runs(tenant, [since] * int(slots * (until - since) / duration), duration, **request)
    return [run._replace(duration=duration * (0.8 + 0.04 * (7 * n % 11))) for n, run in enumerate(batch)]


def played(seconds, plugins, *streams, pods=1, **capacity):
    competition = Competition(plugins, [run for stream in streams for run in stream], pods, **capacity)
    competition.advance(seconds)
    return competition
