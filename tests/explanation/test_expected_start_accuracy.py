"""How often the expected start of a new Run is within a factor of two of its wait, in virtual time.

With `-s`, the test prints its figures.
"""

from statistics import median

import pytest

from kruntimes_core.explanation.question import BasisSource, Questions
from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.simulation.scenario_reader import read_scenario
from kruntimes_core.simulation.simulator import Simulator

LONG_WAIT = 5
AIM = 0.6

PODS = """
apiVersion: kruntimes.io/scenario/v1
fleet: [{pods: 4, capacity: {runs: 4, cpu: 8}}]
streams:
"""
STEADY = """
- {name: job, poisson: {perSecond: 1.8}, until: 10m, duration: {exponential: 10s}}
"""
BURSTS = """
- {name: batch, bursts: {runs: 100, every: 2m}, until: 12m, duration: 5s-20s}
- {name: single, poisson: {perSecond: 0.2}, until: 12m, duration: {exponential: 5s}}
"""
TENANTS = """
- {name: web, poisson: {perSecond: 0.8}, until: 12m, labels: {tenant: web}, requests: {cpu: 1},
   duration: {exponential: 6s}, timeout: 60s}
- {name: ci, bursts: {runs: 50, every: 90s}, until: 12m, labels: {tenant: ci}, requests: {cpu: 2},
   duration: 5s-20s, timeout: 30s}
- {name: training, poisson: {perSecond: 0.08}, until: 12m, labels: {tenant: ml}, requests: {cpu: 6},
   duration: 15s-35s, timeout: 60s}
"""
SHARING = """
apiVersion: kruntimes.io/config/v1
kind: SchedulerConfiguration
plugins: {enabled: [{name: FairShare}, {name: Backfill}]}
"""
WORKLOADS = {"steady overload": (STEADY, ""), "bursts": (BURSTS, ""), "three tenants": (TENANTS, SHARING)}


class Asking(Simulator):
    """Asks for the expected start of each Run, as `why` does, as soon as the Run has been tried once."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.estimates = []

    def go_to(self, moment):
        super().go_to(moment)
        for run in self.runs[len(self.estimates) :]:
            namespace, name = run.arrival.template.namespace, run.arrival.name
            question = Questions(self.engine).about(namespace, name, self.now, BasisSource.HOST)
            self.estimates.append(question.expected_start_seconds)


def long_waits(folder, name, seed=0):
    """Return the estimate and the real wait of each Run that waited longer than `LONG_WAIT`."""
    streams, configuration = WORKLOADS[name]
    scenario = folder / "scenario.yaml"
    scenario.write_text(PODS + streams)
    loaded = load_configuration(configuration, "test")
    workload = read_scenario(str(scenario), print).of(seed)
    simulator = Asking(workload, build_profiles(loaded, PluginRegistry()), loaded)
    list(simulator.steps())
    assert len({run.arrival.name for run in simulator.runs}) == len(simulator.runs)
    waits = [run.start - run.arrived for run in simulator.runs]
    return [pair for pair in zip(simulator.estimates, waits, strict=True) if pair[1] > LONG_WAIT]


@pytest.mark.heavy
@pytest.mark.parametrize("name", WORKLOADS)
def test_most_estimates_are_within_a_factor_of_two(name, tmp_path):
    waits = long_waits(tmp_path, name)
    ratios = [estimate / wait for estimate, wait in waits if estimate is not None]
    close = sum(0.5 <= ratio <= 2 for ratio in ratios) / len(waits)
    print(  # noqa: T201 - the figures are for the manual
        f"\n{name}: {len(waits)} Runs waited longer than {LONG_WAIT}s, {len(waits) - len(ratios)} had no "
        f"estimate, {close:.0%} of all were within a factor of two, median ratio {median(ratios):.2f}"
    )
    assert len(waits) > 300
    assert close >= AIM
