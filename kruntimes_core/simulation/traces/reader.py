"""Reads a trace in whichever format it has."""

from collections.abc import Mapping

from kruntimes_core.model.messages import InputError
from kruntimes_core.plugin_execution.gc_pause import no_garbage_collection
from kruntimes_core.simulation.traces.delimited import read_delimited
from kruntimes_core.simulation.traces.swf import is_swf, read_swf
from kruntimes_core.simulation.traces.trace import Trace
from kruntimes_core.simulation.traces.trace_file import TraceFile
from kruntimes_core.simulation.workload import Pool


def read_trace(path: str, *, columns: Mapping[str, str], pool: Pool) -> Trace:
    """Read the trace in a file, or in standard input if the path is `-`.

    columns: maps our name of a column to its header in the file.
    pool: the namespace and Runtime for the rows that specify none.
    Raises: `InputError` if the file cannot be read as a trace.
    """
    file = TraceFile(path)
    swf = is_swf(file)
    if swf and columns:
        raise InputError(f"{file.name} is in the Standard Workload Format, without headers: remove --column")
    # The collector would walk through millions of new rows again and again, and find nothing.
    with no_garbage_collection():
        return read_swf(file, pool) if swf else read_delimited(file, columns, pool)
