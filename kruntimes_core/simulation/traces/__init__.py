"""Traces: workloads in CSV, TSV or the Standard Workload Format (docs/reference/traces.md)."""

from kruntimes_core.simulation.traces.reader import read_trace
from kruntimes_core.simulation.traces.trace import Trace
from kruntimes_core.simulation.traces.writer import write_runs

__all__ = ["Trace", "read_trace", "write_runs"]
