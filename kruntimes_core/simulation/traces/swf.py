"""The Standard Workload Format of the Parallel Workloads Archive: a job on each line, as 18 numbers."""

import re
from collections.abc import Sequence
from datetime import timedelta
from functools import cache
from typing import NamedTuple

from kruntimes_core.model.messages import InputError, quoted
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.simulation.traces.trace import FirstArrival, Trace, from_zero
from kruntimes_core.simulation.traces.trace_file import TraceFile
from kruntimes_core.simulation.workload import LONGEST_SECONDS, TENANT_LABEL, Arrival, Pool, RunTemplate

_FIELDS = 18
_NUMBER = re.compile(r"-?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?")
_JOB = re.compile(rf"(?:\s*{_NUMBER.pattern}(?!\S)){{{_FIELDS}}}\s*")
_UNIX_START_TIME = re.compile(r"\s*;\s*UnixStartTime:\s*([1-9][0-9]{0,10})\s*", re.IGNORECASE)
# The fields are numbered from 1, as in the format's definition.
_SUBMIT_TIME = 2
_RUN_TIME = 4
_ALLOCATED = 5
_REQUESTED = 8
_REQUESTED_TIME = 9
_STATUS = 11
_USER = 12
_PARTIAL = frozenset({"2", "3", "4"})
"""The statuses of a line for one part of a job that was interrupted."""


class _Job(NamedTuple):
    """One line. A number that was not recorded is -1."""

    line: int
    name: str
    submitted: float
    duration: float
    size: int
    timeout: float
    partial: bool
    user: str


def is_swf(file: TraceFile) -> bool:
    """Return whether a file is SWF, judging by its name or by its first line that is not a comment."""
    if file.name.lower().removesuffix(".gz").endswith(".swf"):
        return True
    first = next((line for line in file.head if line.strip()[:1] not in ("", ";")), "")
    return _JOB.fullmatch(first) is not None


def read_swf(file: TraceFile, pool: Pool) -> Trace:
    """Read the jobs whose submit time, size and run time are known. Raise `InputError` for a bad file."""

    @cache
    def template(size: int, user: str) -> RunTemplate:
        labels = LabelSet({} if user.startswith("-") else {TENANT_LABEL: user})
        request = Request({"runs": 1, "cpu": size})
        return RunTemplate(namespace=pool[0], runtime=pool[1], request=request, labels=labels)

    known: list[_Job] = []
    unknown: list[int] = []
    for job in _jobs(file):
        if job.submitted >= 0 and job.duration > 0 and job.size > 0:
            known.append(job)
        else:
            unknown.append(job.line)
    file.check_rows(len(known))
    what = "submit time is unknown, or the size or run time is unknown or 0"
    if not known:
        why = f"in every row the {what}" if unknown else "name a trace with at least one job"
        raise InputError(f"{file.name} has no job to simulate: {why}")
    file.note_lines(f"left out {{}} for which the {what}", unknown, "job")
    overruns = [job.line for job in known if job.duration > job.timeout > 0]
    file.note_lines("shortened {} to the requested time", overruns, "job")
    rows = (
        Arrival(
            at, job.duration, job.name, template(job.size, job.user), job.timeout if job.timeout > 0 else None
        )
        for at, job in zip(from_zero([job.submitted for job in known]), known, strict=True)
    )
    return Trace(rows, file.notes, first_arrival=_first_arrival(file, min(job.submitted for job in known)))


def _first_arrival(file: TraceFile, submitted: float) -> FirstArrival | None:
    """Return the moment of a submit time, if the file's header says from when these times count."""
    for line in file.head:
        start = _UNIX_START_TIME.fullmatch(line)
        if start:
            return FirstArrival(timedelta(seconds=int(start[1]) + submitted))
    return None


def _jobs(file: TraceFile) -> list[_Job]:
    """Parse the file, and return each job once.

    An interrupted job has a line for each of its parts, and these may follow a line for the whole job.
    """
    jobs: list[_Job] = []
    parts: list[int] = []
    for number, line in enumerate(file.lines(), 1):
        fields = line.partition(";")[0].split()
        if not fields:
            continue
        try:
            job = _job(number, fields)
        except ValueError as error:
            raise InputError(f"{file.name}:{number}: {error}") from error
        if not (job.partial and jobs and jobs[-1].name == job.name):
            jobs.append(job)
            continue
        parts.append(number)
        if jobs[-1].partial:
            jobs[-1] = jobs[-1]._replace(duration=max(jobs[-1].duration, 0) + max(job.duration, 0))
    file.note_lines("read {} as part of the job above, which was interrupted", parts)
    return jobs


def _job(line: int, fields: Sequence[str]) -> _Job:
    if len(fields) != _FIELDS:
        raise ValueError(f"a job has {_FIELDS} fields, not {len(fields)}: write -1 for what is unknown")
    size = _number(fields, _REQUESTED)
    if size <= 0:
        size = _number(fields, _ALLOCATED)
    if not size.is_integer():
        raise ValueError(f"field {_REQUESTED} or {_ALLOCATED}: {size} is not a whole number of processors")
    return _Job(
        line,
        name=fields[0],
        submitted=_number(fields, _SUBMIT_TIME),
        duration=_number(fields, _RUN_TIME),
        size=int(size),
        timeout=_number(fields, _REQUESTED_TIME),
        partial=fields[_STATUS - 1] in _PARTIAL,
        user=fields[_USER - 1],
    )


def _number(fields: Sequence[str], field: int) -> float:
    text = fields[field - 1]
    if _NUMBER.fullmatch(text):
        number = float(text)
        if number <= LONGEST_SECONDS:
            return number
    raise ValueError(
        f"field {field}: {quoted(text)} is not a number up to {LONGEST_SECONDS}: write -1 if it is unknown"
    )
