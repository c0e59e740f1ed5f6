"""The start time in a scenario or in `--start-time`, which is read like the only arrival of a trace."""

from kruntimes_core.simulation.start_time import StartTime, start_time_at
from kruntimes_core.simulation.traces.numbers import DecimalMark
from kruntimes_core.simulation.traces.timestamps import read_times


def parse_start_time(value: object) -> StartTime | None:
    """Parse a start time that the user gave. Return None if a simulation cannot start then."""
    if not isinstance(value, str | int | float):
        return None
    try:
        cell = str(value).strip()
        first, _ = read_times([cell], lambda: [DecimalMark([[cell]], ",").seconds(cell, 1)])
    except ValueError:
        return None
    if first is None:
        return None
    moment = start_time_at(first.since_epoch)
    if moment is None:
        return None
    return StartTime(moment, first.assumptions)
