"""The Standard Workload Format of the Parallel Workloads Archive: a job on each line, as 18 numbers."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from kruntimes_core.lab.simulation.traces.trace import Trace, from_zero
from kruntimes_core.lab.simulation.traces.trace_file import TraceFile
from kruntimes_core.lab.simulation.workload import LONGEST_SECONDS, TENANT_LABEL, Arrival, Pool, RunTemplate
from kruntimes_core.model.messages import InputError, counted, quoted
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet

_FIELDS = 18
_NUMBER = re.compile(r"-?[0-9]+(?:\.[0-9]*)?")
_JOB = re.compile(rf"(?:\s*{_NUMBER.pattern}(?!\S)){{{_FIELDS}}}\s*")
# The fields are numbered from 1, as in the format's definition.
_SUBMIT_TIME, _RUN_TIME, _ALLOCATED, _REQUESTED, _REQUESTED_TIME, _USER = 2, 4, 5, 8, 9, 12


class _Job(NamedTuple):
    submitted: float
    duration: float
    size: float
    timeout: float


def is_swf(file: TraceFile) -> bool:
    """By the name of the file, or by its first line that is no comment."""
    if file.name.lower().removesuffix(".gz").endswith(".swf"):
        return True
    first = next((line for line in file.head if line.strip()[:1] not in ("", ";")), "")
    return _JOB.fullmatch(first) is not None


def read_swf(file: TraceFile, pool: Pool) -> Trace:
    """The jobs whose submit time, size, run time and requested time are known. Raises `InputError`."""

    @cache
    def template(size: float, user: str) -> RunTemplate:
        labels = LabelSet({} if user.startswith("-") else {TENANT_LABEL: user})
        request = Request({"runs": 1, "cpu": int(size)})
        return RunTemplate(namespace=pool[0], runtime=pool[1], request=request, labels=labels)

    rows: list[Arrival] = []
    unknown: list[int] = []
    for number, line in enumerate(file.lines(), 1):
        fields = line.partition(";")[0].split()
        if not fields:
            continue
        try:
            at, duration, size, timeout = _job(fields)
        except ValueError as error:
            raise InputError(f"{file.name}:{number}: {error}") from error
        if at < 0 or duration <= 0 or size <= 0 or timeout <= 0:
            unknown.append(number)
        else:
            rows.append(Arrival(at, duration, fields[0], template(size, fields[_USER - 1]), timeout))
    file.check_rows(len(rows))
    what = "submit time, size, run time or requested time is unknown or 0"
    if not rows:
        why = f"in every row the {what}" if unknown else "name a trace with at least one job"
        raise InputError(f"{file.name} has no job to simulate: {why}")
    if unknown:
        file.note(f"left out {counted(len(unknown), 'job')} whose {what} (first on line {unknown[0]})")
    times = from_zero([row.at for row in rows])
    if times[0] != rows[0].at:
        rows = [Arrival(at, *row[1:]) for at, row in zip(times, rows, strict=True)]
    return Trace(rows, file.notes)


def _job(fields: Sequence[str]) -> _Job:
    if len(fields) != _FIELDS:
        raise ValueError(f"a job has {_FIELDS} fields, not {len(fields)}: write -1 for what is unknown")
    size = _number(fields, _REQUESTED)
    if size <= 0:
        size = _number(fields, _ALLOCATED)
    if not size.is_integer():
        raise ValueError(f"field {_REQUESTED} or {_ALLOCATED}: {size} is not a whole number of processors")
    return _Job(
        _number(fields, _SUBMIT_TIME), _number(fields, _RUN_TIME), size, _number(fields, _REQUESTED_TIME)
    )


def _number(fields: Sequence[str], field: int) -> float:
    text = fields[field - 1]
    if _NUMBER.fullmatch(text) and (number := float(text)) <= LONGEST_SECONDS:
        return number
    raise ValueError(
        f"field {field}: {quoted(text)} is not a number up to {LONGEST_SECONDS}: write -1 if it is unknown"
    )
